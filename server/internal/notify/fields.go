package notify

import (
	"bytes"
	"strconv"

	"github.com/raftkv/raftkv/fsm"
)

// maxExpiredFields limits the fields of one "hexpired" notification. The Machine removes a hash whose fields
// have all expired at once, and one message for all of them could exceed a subscriber's output limit.
const maxExpiredFields = 1024

// addFieldsLocked appends n's fields to the queue's last item, in the form of the messages: <length>:<field>,
// separated by commas.
func (s *Sender) addFieldsLocked(classes fsm.Class, n *fsm.Notification) {
	b, count := &s.queue, 0
	for name := range n.Fields {
		if count == maxExpiredFields && n.Event == "hexpired" {
			s.filterLastLocked()
			s.addLocked(classes, n)
			count = 0
		}
		start := len(b.keys)
		if count++; count > 1 {
			b.keys = append(b.keys, ',')
		}
		b.keys = appendCounted(b.keys, name)
		b.list[len(b.list)-1].fields += len(b.keys) - start
	}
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

// composeFields is the part of compose for the subkey channels, in Redis's order.
func (c *composer) composeFields(n *item, key, fields []byte, yield func(channel, message []byte)) {
	if n.classes&fsm.ByKeyFields != 0 {
		c.channelBuf = append(c.channel("__subkeyspace@", n.db), key...)
		c.messageBuf = append(append(append(c.messageBuf[:0], n.event...), '|'), fields...)
		yield(c.channelBuf, c.messageBuf)
	}
	if n.classes&fsm.ByEventFields != 0 {
		c.channelBuf = append(c.channel("__subkeyevent@", n.db), n.event...)
		c.messageBuf = append(append(appendCounted(c.messageBuf[:0], key), '|'), fields...)
		yield(c.channelBuf, c.messageBuf)
	}
	if n.classes&fsm.ByField != 0 && bytes.IndexByte(key, '\n') < 0 { // a newline would make the channel ambiguous
		c.channelBuf = append(append(c.channel("__subkeyspaceitem@", n.db), key...), '\n')
		for prefix, rest := len(c.channelBuf), fields; len(rest) > 0; {
			var name []byte
			name, rest = cutField(rest)
			c.channelBuf = append(c.channelBuf[:prefix], name...)
			yield(c.channelBuf, c.eventBuf)
		}
	}
	if n.classes&fsm.ByEventAndKey != 0 {
		c.channelBuf = append(append(append(c.channel("__subkeyspaceevent@", n.db), n.event...), '|'), key...)
		yield(c.channelBuf, fields)
	}
}
