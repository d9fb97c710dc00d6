package tracking

import (
	"bytes"
	"cmp"
	"math"
	"slices"
)

// An invalidation can overtake the reply it invalidates, because a read may wait for a quorum after
// its key is tracked. The client would then cache the stale value forever. Invalidations for keys
// being read are therefore sent again after the reply.

const (
	// maxDeferredBytes limits the invalidations that wait for a batch's replies, since a blocking
	// command may wait for days. Above the limit, they are replaced by one message that invalidates
	// all keys.
	maxDeferredBytes = 4 << 20
	// maxComparisons limits the search among a batch's reads for one invalidation. Above the limit,
	// sending the invalidation after all replies is cheaper.
	maxComparisons = 1024
	// lastPosition follows every command of a batch.
	lastPosition = math.MaxInt
)

// A Read is a key that a command of a batch reads.
type Read struct {
	Key      []byte
	Position int // of the command in the batch, from 1; 0 if a script has read the key

	first bool // the client cannot have the key cached before this read
}

// batch is the state of the commands that a client runs between Begin and End.
type batch struct {
	reads   []Read // sorted by position, except for those of scripts
	writing bool   // between Begin and Applied: the client's own changes belong to this batch

	own           []Message           // invalidations that follow a particular reply
	trailer       [][]byte            // invalidations that follow all replies
	deferredBytes int                 // total size of own and trailer
	changed       map[string]struct{} // keys that the batch changed after its last read of them
}

// Begin starts tracking the keys that the client's next commands will read. It must be called
// before the commands read or wait for anything. The keys must not be modified until End.
func (t *Table) Begin(c *Client, reads []Read) {
	t.drainMu.Lock()
	defer t.drainMu.Unlock()
	t.drainLocked() // earlier changes do not concern these reads
	t.mu.Lock()
	defer t.unlock()
	if !c.on {
		return
	}
	b := &c.batch
	b.writing, b.reads = true, append(b.reads[:0], reads...)
	if len(reads) == 0 {
		return
	}
	t.cached = true
	if c.mode.Broadcast {
		return
	}
	for i := range b.reads {
		b.reads[i].first = t.track(c, b.reads[i].Key)
	}
	t.evict()
}

// ScriptRead tracks a key that the client's script read but that was not known when Begin ran. If
// a write was applied between the script's snapshot and this call, the caller must Flush the client.
// ScriptRead never blocks and is safe for concurrent use.
func (t *Table) ScriptRead(c *Client, key []byte) {
	c.scriptHasRead.Store(true)
	t.inbox.mu.Lock()
	t.inbox.addLocked(event{read: true, cause: cause{client: c.id}}, key)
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
	if c.scriptHasRead.Load() { // otherwise the batch has ended
		c.batch.reads = append(c.batch.reads, Read{Key: bytes.Clone(key)})
		delete(c.batch.changed, string(key))
	}
	if !c.mode.Broadcast {
		t.track(c, key)
	}
}

// End finishes the batch started by Begin, and returns the messages to write after its replies. The
// caller must pause push messages before calling End, and resume them after that write.
func (t *Table) End(c *Client) (trailer [][]byte) {
	t.mu.Lock()
	defer t.mu.Unlock()
	trailer = c.batch.trailer
	t.endBatch(c)
	return trailer
}

// endBatch resets c's batch. The caller holds mu.
func (t *Table) endBatch(c *Client) {
	for key := range c.batch.changed {
		list := t.keys[key]
		t.setReaders(key, slices.DeleteFunc(list, func(one *Client) bool { return one == c }), len(list))
	}
	t.flushers = slices.DeleteFunc(t.flushers, func(one *Client) bool { return one == c })
	c.scriptHasRead.Store(false)
	reads := c.batch.reads
	clear(reads)
	const maxKeptReads = 16 // so that an idle client holds little
	if cap(reads) > maxKeptReads {
		reads = nil
	}
	c.batch = batch{reads: reads[:0]}
}

// mustResend reports whether p may invalidate a read that the client has in flight.
func (c *Client) mustResend(p *payload) bool {
	reads := c.batch.reads
	if len(reads) == 0 && !c.scriptHasRead.Load() { // script reads are lost if the inbox overflows
		return false
	}
	if p.all || len(p.keys)*len(reads) > maxComparisons {
		return true
	}
	for _, key := range p.keys {
		if slices.ContainsFunc(reads, func(r Read) bool { return string(r.Key) == key }) {
			return true
		}
	}
	return false
}

// sendAfter makes p follow the reply at the given position of c's batch. The caller holds mu.
func (c *Client) sendAfter(position int, p *payload) {
	b, redirected := &c.batch, c.mode.Redirect != 0
	message := p.encode(c.conn, redirected)
	switch b.deferredBytes += len(message); {
	case message == nil:
	case b.deferredBytes > maxDeferredBytes:
		message = (&payload{all: true}).encode(c.conn, redirected)
		b.own, b.trailer, b.deferredBytes = nil, [][]byte{message}, len(message)
	case position == lastPosition:
		b.trailer = append(b.trailer, message)
	default:
		b.own = append(b.own, Message{position, message})
	}
}

// track records that c reads key, and reports whether that is new. The caller holds mu.
func (t *Table) track(c *Client, key []byte) (added bool) {
	list := t.keys[string(key)]
	byID := func(c *Client, id int64) int { return cmp.Compare(c.id, id) }
	at, found := slices.BinarySearchFunc(list, c.id, byID)
	if found {
		return false
	}
	if len(list) == 0 {
		t.keyBytes += len(key)
	}
	if len(list) == cap(list) && len(list) > 0 { // prune departed clients before growing
		before := len(list)
		list = slices.DeleteFunc(list, func(one *Client) bool { return !one.on })
		t.items -= before - len(list)
		at, _ = slices.BinarySearchFunc(list, c.id, byID)
	}
	t.keys[string(key)] = slices.Insert(list, at, c)
	t.items++
	return true
}

// evict invalidates arbitrary keys until the table is within MaxKeys and maxMemory. The caller holds mu.
func (t *Table) evict() {
	maxKeys, maxMemory := t.MaxKeys(), t.maxMemory()
	for key := range t.keys {
		if (maxKeys <= 0 || int64(len(t.keys)) <= maxKeys) && t.memory() <= maxMemory {
			break
		}
		t.invalidate(key, cause{})
	}
	t.settled = t.memory()
}

// maxMemory returns the memory limit of the tracked keys. When free memory drops, the limit falls by only one step for
// each call of evict, because the invalidation messages for evicted keys need memory too. The caller holds mu.
func (t *Table) maxMemory() int64 {
	const minMemory, step = 1 << 20, 4 << 10
	if t.FreeMemory != nil {
		if free, known := t.FreeMemory(); known {
			return max(free, minMemory, t.settled-step)
		}
	}
	return math.MaxInt64
}

// memory estimates the size of t.keys. The caller holds mu.
func (t *Table) memory() int64 {
	const keyOverhead, readerBytes = 96, 16
	return int64(t.keyBytes + keyOverhead*len(t.keys) + readerBytes*t.items)
}
