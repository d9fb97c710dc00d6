package notify

import (
	"bytes"
	"strconv"

	"github.com/raftkv/raftkv/fsm"
)

// maxExpiredFields limits the fields of one "hexpired" notification. The Machine removes a hash whose fields
// have all expired at once, and one message for all of them could exceed a subscriber's output limit.
const maxExpiredFields = 1024

// addFields appends n's fields to the last item, in the form of the messages: <length>:<field>, separated by
// commas. It reports whether all of them fit in the queue.
func (b *batch) addFields(classes fsm.Class, n *fsm.Notification) (complete bool) {
	count := 0
	for name := range n.Fields {
		if b.size() > maxQueuedBytes {
			return false
		}
		if count == maxExpiredFields && n.Event == "hexpired" {
			b.add(classes, n)
			count = 0
		}
		start := len(b.keys)
		if count++; count > 1 {
			b.keys = append(b.keys, ',')
		}
		b.keys = appendCounted(b.keys, name)
		b.list[len(b.list)-1].fields += len(b.keys) - start
	}
	return true
}

func appendCounted(dst, name []byte) []byte {
	return append(append(strconv.AppendInt(dst, int64(len(name)), 10), ':'), name...)
}

// cutField splits a field list after its first field.
func cutField(list []byte) (name, rest []byte) {
	digits, list, _ := bytes.Cut(list, []byte(":"))
	n, _ := strconv.Atoi(string(digits))
	return list[:n], list[min(n+1, len(list)):]
}

// sendFields delivers a notification on the subkey channels, in Redis's order. It follows send, which fills
// eventBuf.
func (s *Sender) sendFields(n *item, key, fields []byte) {
	if n.classes&fsm.ByKeyFields != 0 {
		s.channelBuf = append(s.channel("__subkeyspace@", n.db), key...)
		s.messageBuf = append(append(append(s.messageBuf[:0], n.event...), '|'), fields...)
		s.Deliver(s.channelBuf, s.messageBuf, n.client)
	}
	if n.classes&fsm.ByEventFields != 0 {
		s.channelBuf = append(s.channel("__subkeyevent@", n.db), n.event...)
		s.messageBuf = append(append(appendCounted(s.messageBuf[:0], key), '|'), fields...)
		s.Deliver(s.channelBuf, s.messageBuf, n.client)
	}
	if n.classes&fsm.ByField != 0 && bytes.IndexByte(key, '\n') < 0 { // a newline would make the channel ambiguous
		s.channelBuf = append(append(s.channel("__subkeyspaceitem@", n.db), key...), '\n')
		for prefix, rest := len(s.channelBuf), fields; len(rest) > 0; {
			var name []byte
			name, rest = cutField(rest)
			s.channelBuf = append(s.channelBuf[:prefix], name...)
			s.Deliver(s.channelBuf, s.eventBuf, n.client)
		}
	}
	if n.classes&fsm.ByEventAndKey != 0 {
		s.channelBuf = append(append(append(s.channel("__subkeyspaceevent@", n.db), n.event...), '|'), key...)
		s.Deliver(s.channelBuf, fields, n.client)
	}
}
