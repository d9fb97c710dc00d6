package tracking

import (
	"bytes"
	"slices"
)

// A client may be told of a change before it has the reply that the change makes old: its
// read may wait for a majority after the key was remembered. It would then keep the old value
// for good. So what concerns a key that is being read is sent again after the reply.

// mostRepeated is how many bytes of messages are kept to follow a client's replies. A client that
// is blocked may be reading for days. Beyond it one message says that all keys may have changed.
const mostRepeated = 4 << 20

// Begin says that the client is about to run commands, and which keys they read that it may
// keep. It comes before anything is read, and before the commands wait for anything. The keys
// must stay as they are until Settle.
func (t *Table) Begin(c *Client, keys [][]byte) {
	t.handle() // or the message about a change of the client's own could wait for the replies to come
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
		t.remember(c, key)
	}
	t.makeRoom()
}

// ScriptRead says that a script of the client has just read a key, which Begin could not know.
// The caller holds the Machine's lock, so the read gets its place among the changes. It never
// waits, and any goroutine may call it.
func (t *Table) ScriptRead(c *Client, key []byte) {
	c.scripted.Store(true)
	t.inbox.mu.Lock()
	t.inbox.addLocked(note{read: true, client: c.id}, key)
	t.inbox.mu.Unlock()
	t.inbox.ring()
}

// scriptRead does for such a key what Begin does for others. c is nil if the client tracks no
// more. Callers hold mu.
func (t *Table) scriptRead(c *Client, key []byte) {
	if c == nil {
		return
	}
	t.cached = true
	if c.busy {
		c.reading = append(c.reading, bytes.Clone(key))
	}
	if !c.mode.Broadcast {
		t.remember(c, key)
	}
}

// Settle says that the client's replies are about to be written. Messages must be held back
// from before this call until they are.
func (t *Table) Settle(c *Client) {
	t.mu.Lock()
	defer t.unlock()
	for _, message := range c.again {
		t.outgoing = append(t.outgoing, delivery{c.conn, message})
	}
	clear(c.reading)
	c.scripted.Store(false)
	c.busy, c.reading, c.again, c.repeats = false, c.reading[:0], nil, 0
}

// concerns says whether a message must follow the replies to what the client runs now.
func (c *Client) concerns(p *payload) bool {
	if !c.busy || len(c.reading) == 0 && !c.scripted.Load() { // a full inbox drops what scripts have read
		return false
	}
	const most = 1024 // comparisons: beyond it one message too many is cheaper
	if p.all || len(p.keys)*len(c.reading) > most {
		return true
	}
	for _, key := range p.keys {
		if slices.ContainsFunc(c.reading, func(b []byte) bool { return string(b) == key }) {
			return true
		}
	}
	return false
}

// remember notes that a client reads a key. Callers hold mu.
func (t *Table) remember(c *Client, key []byte) {
	list := t.keys[string(key)]
	at, found := slices.BinarySearchFunc(list, c.id, func(one *Client, id int64) int { return int(one.id - id) })
	if found {
		return
	}
	if len(list) == cap(list) && len(list) > 0 { // it is about to grow: perhaps some are gone
		before := len(list)
		list = slices.DeleteFunc(list, func(one *Client) bool { return !one.on })
		t.items -= before - len(list)
		at, _ = slices.BinarySearchFunc(list, c.id, func(one *Client, id int64) int { return int(one.id - id) })
	}
	t.keys[string(key)] = slices.Insert(list, at, c)
	t.items++
}

// makeRoom forgets keys, any of them, while there are too many; their clients are told as if
// they had changed. Callers hold mu.
func (t *Table) makeRoom() {
	most := t.MaxKeys()
	if most <= 0 {
		return
	}
	for key := range t.keys {
		if int64(len(t.keys)) <= most {
			return
		}
		t.changed(key, 0)
	}
}
