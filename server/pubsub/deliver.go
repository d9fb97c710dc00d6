package pubsub

import (
	"github.com/raftkv/raftkv/fsm/glob"
	"github.com/raftkv/raftkv/resp"
)

// Deliver hands a message to this node's clients that listen to its channel, or to a pattern
// that matches it, and returns to how many; a client counts once for each. by is the client
// of this node whose command caused it, which gets its reply first, or 0. Deliver never waits
// for a client. All clients get all messages in the order of the calls.
func (t *Table) Deliver(channel, message []byte, by int64) (receivers int) {
	if t.Clients() == 0 || isEvent(channel) {
		return 0
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	receivers = t.sendLocked(t.topics[Channel][string(channel)].ordinary(), by, "message", channel, message)
	for _, one := range t.patterns {
		if glob.Match(one.name, channel) {
			receivers += t.sendLocked(one.ordinary(), by, "pmessage", []byte(one.name), channel, message)
		}
	}
	return receivers
}

// DeliverShard does the same for a message to a shard channel. There are no patterns for
// those.
func (t *Table) DeliverShard(channel, message []byte, by int64) (receivers int) {
	if t.Clients() == 0 {
		return 0
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.sendLocked(t.topics[Shard][string(channel)], by, "smessage", channel, message)
}

// Receivers returns to how many clients of this node a message to a channel would go.
func (t *Table) Receivers(shard bool, channel []byte) (n int) {
	if t.Clients() == 0 {
		return 0
	}
	if shard {
		return t.Listeners(Shard, channel)
	}
	if isEvent(channel) {
		return 0
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if one := t.topics[Channel][string(channel)]; one != nil {
		n = len(one.clients) - one.onlyEvents
	}
	for _, one := range t.patterns {
		if glob.Match(one.name, channel) {
			n += len(one.clients) - one.onlyEvents
		}
	}
	return n
}

// keptMemory is how much memory is kept for encoding the next message.
const keptMemory = 64 << 10

// sendLocked sends a message to those who listen to a topic, which may be nil. It is encoded
// once: the forms of RESP2 and RESP3 differ in the first byte.
func (t *Table) sendLocked(to *topic, by int64, kind string, parts ...[]byte) int {
	if to == nil {
		return 0
	}
	w := resp.NewWriter(2, t.memory)
	w.Array(1 + len(parts))
	w.BulkString(kind)
	for _, part := range parts {
		w.Bulk(part)
	}
	b := w.Bytes()
	for _, c := range to.clients {
		if b[0] = '*'; c.Proto.Load() > 2 {
			b[0] = '>'
		}
		if by != 0 && by == c.id {
			c.conn.FollowReply()
		}
		c.conn.Push(b)
	}
	if t.memory = b; cap(b) > keptMemory {
		t.memory = nil
	}
	return len(to.clients)
}
