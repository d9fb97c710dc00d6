package verify

import (
	"fmt"
	"time"
)

// key names a key, or with codeDB one of the other things that are compared.
type key struct {
	db   int
	name string
}

func (k key) String() string {
	if k.db == codeDB {
		return "the " + k.name
	}
	return fmt.Sprintf("the key %.200q in database %d", k.name, k.db)
}

// priority says why a key must be compared. Each priority has its own queues, so that none starves another.
type priority int

const (
	// ordinary keys were changed by commands that have the same effect in every server.
	ordinary priority = iota
	// urgent keys may have another value than the source's.
	urgent
	// contested keys changed while they were read.
	contested
	priorities
)

const (
	// maxQueued limits the keys that wait with one priority.
	maxQueued = 1 << 20
	// maxContested limits a batch of contested keys to what a server reads at once, and so runs without interruption.
	maxContested = 50
	// largeSize is the payload size from which a key is large. A large key is read at no more than largeRate bytes
	// per second. A cut-over reads at most largeBudget bytes of large keys that are not urgent.
	largeSize, largeRate, largeBudget = 256 << 10, 2 << 20, 1 << 20
)

// changes holds the keys that have changed since they were last compared. The zero value is empty.
type changes struct {
	queues     map[queue]map[string]struct{} // none is empty
	queued     [priorities]int
	overflowed bool // a key was dropped because of maxQueued

	large    map[key]largeKey
	deferred map[key]priority // large keys that have changed but are not queued yet
	closing  bool             // releaseLast was called, so no more keys are deferred
}

type queue struct {
	db       int
	priority priority
}

type largeKey struct {
	size int
	due  time.Time // of the next reading
}

// mark records that k must be compared.
func (c *changes) mark(k key, p priority) {
	if _, isLarge := c.large[k]; isLarge && p != contested && !c.closing {
		c.deferred[k] = max(c.deferred[k], p)
	} else {
		c.enqueue(k, p)
	}
}

func (c *changes) enqueue(k key, p priority) {
	q := queue{k.db, p}
	if _, queued := c.queues[q][k.name]; queued {
		return
	}
	if c.queued[p] == maxQueued {
		c.overflowed = true
		return
	}
	if c.queues == nil {
		c.queues = make(map[queue]map[string]struct{})
	}
	if c.queues[q] == nil {
		c.queues[q] = make(map[string]struct{})
	}
	c.queues[q][k.name] = struct{}{}
	c.queued[p]++
}

// ready returns the number of queued keys.
func (c *changes) ready() int { return c.waiting(ordinary) }

// waiting returns the number of queued keys with at least the given priority.
func (c *changes) waiting(lowest priority) (n int) {
	for _, queued := range c.queued[lowest:] {
		n += queued
	}
	return n
}

// take returns up to limit keys of a random queue with at least the given priority. They stay queued until the caller
// forgets them.
func (c *changes) take(limit int, lowest priority) (db int, names []string) {
	for q, queued := range c.queues {
		if q.priority < lowest {
			continue
		}
		if q.priority == contested {
			limit = min(limit, maxContested)
		}
		for name := range queued {
			if names = append(names, name); len(names) == limit {
				break
			}
		}
		return q.db, names
	}
	return 0, nil
}

// forget records that k is about to be read.
func (c *changes) forget(k key) {
	delete(c.deferred, k)
	for p := range priorities {
		q := queue{k.db, p}
		if _, queued := c.queues[q][k.name]; !queued {
			continue
		}
		c.queued[p]--
		if delete(c.queues[q], k.name); len(c.queues[q]) == 0 {
			delete(c.queues, q)
		}
	}
}

// noteSize records the size of the payload that has just been read for k.
func (c *changes) noteSize(k key, size int) {
	if size < largeSize {
		delete(c.large, k)
		return
	}
	if c.large == nil {
		c.large, c.deferred = make(map[key]largeKey), make(map[key]priority)
	}
	c.large[k] = largeKey{size, time.Now().Add(time.Duration(size) * time.Second / largeRate)}
}

// nextLarge returns when the first deferred key is due. ok is false if there is none.
func (c *changes) nextLarge() (due time.Time, ok bool) {
	for k := range c.deferred {
		if !ok || c.large[k].due.Before(due) {
			due, ok = c.large[k].due, true
		}
	}
	return due, ok
}

// releaseDue queues the deferred keys that are due.
func (c *changes) releaseDue(now time.Time) {
	c.release(func(k key, _ priority) bool { return !c.large[k].due.After(now) })
}

// releaseLast queues the deferred keys that are urgent or required, and as many others as fit into largeBudget.
func (c *changes) releaseLast(required func(key) bool) {
	c.closing = true
	budget := largeBudget
	c.release(func(k key, p priority) bool {
		if p == urgent || required(k) {
			return true
		}
		fits := c.large[k].size <= budget
		if fits {
			budget -= c.large[k].size
		}
		return fits
	})
}

func (c *changes) release(selected func(key, priority) bool) {
	for k, p := range c.deferred {
		if selected(k, p) {
			delete(c.deferred, k)
			c.enqueue(k, p)
		}
	}
}

// swap records a SWAPDB. The keys stay marked in their old database too, because the stream may repeat the command.
func (c *changes) swap(a, b int) {
	var moved []key
	add := func(k key) {
		if k.db == a || k.db == b {
			moved = append(moved, key{a + b - k.db, k.name})
		}
	}
	for q, names := range c.queues {
		for name := range names {
			add(key{q.db, name})
		}
	}
	for k := range c.deferred {
		add(k)
	}
	for _, k := range moved {
		c.mark(k, urgent)
	}
}
