package tracking

import (
	"cmp"
	"slices"
)

// This file handles the changes that a client makes itself. As in Redis, their invalidations are not
// pushed but written among the client's replies, each directly after the reply of its command.

// A Message is an invalidation that follows the reply at a position of a batch.
type Message struct {
	Position int
	Data     []byte
}

// Applied reports that the writes of the client's batch have been applied and that Sync has returned
// since. It returns their invalidations, sorted by position.
func (t *Table) Applied(c *Client) []Message {
	t.mu.Lock()
	defer t.mu.Unlock()
	own := c.batch.own
	c.batch.own, c.batch.writing = nil, false
	// In a sharded cluster, a retry can reorder the commands of different slots.
	slices.SortStableFunc(own, func(a, b Message) int { return cmp.Compare(a.Position, b.Position) })
	return own
}

// repliesTo reports whether c has yet to write the reply for a change by the given client, on the
// connection that receives its invalidations.
func (c *Client) repliesTo(client int64) bool {
	return c.id == client && c.batch.writing && c.isOwnTarget()
}

// ownChange handles c's change to the one key of p, which c tracks. The key stays tracked until End, so
// that another client's write to it is still announced before that write's reply. It stays tracked after
// End if the batch reads it again. The caller holds mu.
func (c *Client) ownChange(p *payload, position uint16) {
	b, key := &c.batch, p.keys[0]
	if _, done := b.changed[key]; done {
		return
	}
	at := b.place(position, func(r Read) bool { return string(r.Key) == key })
	next := -1
	if at != lastPosition {
		next = slices.IndexFunc(b.reads, func(r Read) bool { return r.Position > at && string(r.Key) == key })
	}
	switch {
	case next < 0:
		if b.changed == nil {
			b.changed = make(map[string]struct{})
		}
		b.changed[key] = struct{}{}
	case b.reads[next].first: // the key is tracked only for that read
		return
	default:
		b.reads[next].first = true
	}
	c.sendAfter(at, p)
}

// ownFlush handles c's change to all keys, after the table was cleared. The caller holds mu.
func (t *Table) ownFlush(c *Client, p *payload, position uint16) {
	b := &c.batch
	at := b.place(position, func(Read) bool { return true })
	c.sendAfter(at, p)
	if !slices.Contains(t.flushers, c) {
		t.flushers = append(t.flushers, c)
	}
	clear(b.changed)
	for i := range b.reads {
		if r := &b.reads[i]; r.Position > at {
			t.cached = true
			r.first = !c.mode.Broadcast && t.track(c, r.Key)
		}
	}
}

// notifyFlushers handles a change to a key by the given client. Other clients whose own flush still
// waits for its reply may have the key cached although it is no longer tracked, so their caches are
// flushed now. The caller holds mu.
func (t *Table) notifyFlushers(by int64) {
	t.flushers = slices.DeleteFunc(t.flushers, func(c *Client) bool {
		if c.id != by {
			t.send(c, &payload{all: true})
		}
		return c.id != by
	})
}

// place returns the position of the reply that the invalidation for a change must follow. That is the
// last reply if the order of the change and the affected reads is unknown, as it is for a script's reads.
func (b *batch) place(position uint16, affected func(Read) bool) int {
	if position == 0 || len(b.reads) > maxComparisons ||
		slices.ContainsFunc(b.reads, func(r Read) bool { return r.Position == 0 && affected(r) }) {
		return lastPosition
	}
	return int(position)
}
