package tracking

import (
	"bytes"
	"cmp"
	"slices"
)

// An invalidation can overtake the reply it invalidates, because a read may wait for a quorum after
// its key is tracked. The client would then cache the stale value forever. Invalidations for keys
// being read are therefore sent again after the reply.

// maxResendBytes limits the invalidations held for resending, since a blocking command may wait for
// days. Above the limit, they are replaced by one message that invalidates all keys.
const maxResendBytes = 4 << 20

// Begin starts tracking the keys that the client's next commands will read. It must be called
// before the commands read or wait for anything. keys must not be modified until End.
func (t *Table) Begin(c *Client, keys [][]byte) {
	t.drain() // else an invalidation for the client's own earlier write could be held until End
	t.mu.Lock()
	defer t.unlock()
	if !c.on {
		return
	}
	c.busy = true
	c.reading = append(c.reading[:0], keys...)
	if len(keys) == 0 {
		return
	}
	t.cached = true
	if c.mode.Broadcast {
		return
	}
	for _, key := range keys {
		t.track(c, key)
	}
	t.evict()
}

// ScriptRead tracks a key that the client's script read but that was not known when Begin ran. If
// a write was applied between the script's snapshot and this call, the caller must Flush the client.
// ScriptRead never blocks and is safe for concurrent use.
func (t *Table) ScriptRead(c *Client, key []byte) {
	c.scriptHasRead.Store(true)
	t.inbox.mu.Lock()
	t.inbox.addLocked(event{read: true, client: c.id}, key)
	t.inbox.mu.Unlock()
	t.inbox.signal()
}

// scriptRead tracks a key that a script has read, as Begin does for ordinary commands. c is nil if
// the client has stopped tracking. The caller holds mu.
func (t *Table) scriptRead(c *Client, key []byte) {
	if c == nil {
		return
	}
	t.cached = true
	if c.busy {
		c.reading = append(c.reading, bytes.Clone(key))
	}
	if !c.mode.Broadcast {
		t.track(c, key)
	}
}

// End finishes the reads started by Begin. Call it just before writing the client's replies. The
// caller must pause push messages before calling End, and resume them after the replies are
// written.
func (t *Table) End(c *Client) {
	t.mu.Lock()
	defer t.unlock()
	for _, message := range c.resend {
		t.outgoing = append(t.outgoing, delivery{c.conn, message})
	}
	clear(c.reading)
	c.scriptHasRead.Store(false)
	c.busy, c.reading, c.resend, c.resendBytes = false, c.reading[:0], nil, 0
	const maxKeptKeys = 32 // so that an idle client holds little
	if cap(c.reading) > maxKeptKeys {
		c.reading = nil
	}
}

// mustResend reports whether p may invalidate a read that the client has in flight.
func (c *Client) mustResend(p *payload) bool {
	if !c.busy || len(c.reading) == 0 && !c.scriptHasRead.Load() { // script reads are lost if the inbox overflows
		return false
	}
	const limit = 1024 // above this many comparisons, resending is cheaper than checking
	if p.all || len(p.keys)*len(c.reading) > limit {
		return true
	}
	for _, key := range p.keys {
		if slices.ContainsFunc(c.reading, func(b []byte) bool { return string(b) == key }) {
			return true
		}
	}
	return false
}

// track records that c reads key. The caller holds mu.
func (t *Table) track(c *Client, key []byte) {
	list := t.keys[string(key)]
	byID := func(c *Client, id int64) int { return cmp.Compare(c.id, id) }
	at, found := slices.BinarySearchFunc(list, c.id, byID)
	if found {
		return
	}
	if len(list) == cap(list) && len(list) > 0 { // prune departed clients before growing
		before := len(list)
		list = slices.DeleteFunc(list, func(one *Client) bool { return !one.on })
		t.items -= before - len(list)
		at, _ = slices.BinarySearchFunc(list, c.id, byID)
	}
	t.keys[string(key)] = slices.Insert(list, at, c)
	t.items++
}

// evict invalidates arbitrary keys until the table is within MaxKeys. The caller holds mu.
func (t *Table) evict() {
	limit := t.MaxKeys()
	if limit <= 0 {
		return
	}
	for key := range t.keys {
		if int64(len(t.keys)) <= limit {
			return
		}
		t.invalidate(key, 0)
	}
}
