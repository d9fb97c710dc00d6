package pubsub

import (
	"github.com/raftkv/raftkv/fsm/glob"
	"github.com/raftkv/raftkv/resp"
)

// Deliver sends a message to the local subscribers of channel and of matching patterns, and returns
// the number of matching subscriptions. by is the ID of the local client that caused the message,
// or 0; that client gets its command's reply first. Deliver never blocks on a client, and all
// clients see messages in call order.
func (t *Table) Deliver(channel, message []byte, by int64) (receivers int) {
	if t.Clients() == 0 || IsSentinelChannel(channel) {
		return 0
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	receivers = t.sendLocked(t.topics[Channel][string(channel)].withoutSentinelClients(), by, "message", channel, message)
	for _, tp := range t.patterns {
		if glob.Match(tp.name, channel) {
			receivers += t.sendLocked(tp.withoutSentinelClients(), by, "pmessage", []byte(tp.name), channel, message)
		}
	}
	return receivers
}

// DeliverRelayed is like Deliver for a keyspace notification of another group.
func (t *Table) DeliverRelayed(channel, message []byte) {
	wants := func(c *Client) bool { return c.AllGroups.Load() }
	t.mu.Lock()
	defer t.mu.Unlock()
	t.sendLocked(t.topics[Channel][string(channel)].filter(wants), 0, "message", channel, message)
	for _, tp := range t.patterns {
		if glob.Match(tp.name, channel) {
			t.sendLocked(tp.filter(wants), 0, "pmessage", []byte(tp.name), channel, message)
		}
	}
}

// DeliverShard is like Deliver for a shard channel, which patterns never match.
func (t *Table) DeliverShard(channel, message []byte, by int64) (receivers int) {
	if t.Clients() == 0 {
		return 0
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.sendLocked(t.topics[Shard][string(channel)], by, "smessage", channel, message)
}

// DropShardChannels ends the subscriptions to the shard channels of the slots for which gone returns
// true, and sends each subscriber "sunsubscribe". It spares the clients with AllGroups, and never blocks.
func (t *Table) DropShardChannels(gone func(slot int) bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for name, tp := range t.topics[Shard] {
		if !gone(resp.Slot([]byte(name))) {
			continue
		}
		for _, c := range tp.filter(func(c *Client) bool { return !c.AllGroups.Load() }).clients {
			w := resp.NewWriter(max(2, int(c.Proto.Load())), nil)
			w.Push(3)
			w.BulkString("sunsubscribe")
			w.BulkString(name)
			w.Int(int64(c.Count(Shard) - 1))
			// Remove first: the client may leave pub/sub mode as soon as it reads the message.
			t.removeLocked(c, Shard, name)
			c.conn.Push(w.Bytes())
		}
	}
}

// Receivers returns the count that Deliver or DeliverShard would return.
func (t *Table) Receivers(shard bool, channel []byte) int {
	n := t.ReceiversByName(shard, channel)
	if shard || IsSentinelChannel(channel) {
		return n
	}
	t.EachPattern(func(pattern string, clients int) {
		if glob.Match(pattern, channel) {
			n += clients
		}
	})
	return n
}

// ReceiversByName is like Receivers, but ignores patterns.
func (t *Table) ReceiversByName(shard bool, channel []byte) int {
	if t.Clients() == 0 {
		return 0
	}
	if shard {
		return t.Subscribers(Shard, channel)
	}
	if IsSentinelChannel(channel) {
		return 0
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if tp := t.topics[Channel][string(channel)]; tp != nil {
		return len(tp.clients) - tp.onlyEvents
	}
	return 0
}

// EachPattern calls visit, with the table locked, with each pattern and the number of clients that get its messages.
func (t *Table) EachPattern(visit func(pattern string, clients int)) {
	if t.Clients() == 0 {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, tp := range t.patterns {
		visit(tp.name, len(tp.clients)-tp.onlyEvents)
	}
}

// maxBufSize is the size of the largest encoding buffer that is kept for reuse.
const maxBufSize = 64 << 10

// sendLocked sends a message to the subscribers of a topic, which may be nil. The message is
// encoded once, since RESP2 and RESP3 differ only in the first byte.
func (t *Table) sendLocked(to *topic, by int64, kind string, parts ...[]byte) int {
	if to == nil {
		return 0
	}
	if t.Unenforced != nil && t.Unenforced() {
		kind, name := to.kind, to.name
		to = to.filter(func(c *Client) bool { return c.names[kind][name].owner.AllowsSubscription(name, kind == Pattern) })
	}
	w := resp.NewWriter(2, t.buf)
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
	if t.buf = b; cap(b) > maxBufSize {
		t.buf = nil
	}
	return len(to.clients)
}
