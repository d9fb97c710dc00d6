package evict

import (
	"iter"
	"math"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/internal/machine/dispatch"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/resp/spec"
)

// Candidates gives access to the keys that could be evicted.
type Candidates struct {
	Draw   func() uint64 // source of random numbers for Sample
	keys   *keyspace.Space
	table  *dispatch.Table
	now    int64
	shards *shard.State
}

// Candidate is a key that could be evicted. It is valid until the keyspace changes.
type Candidate struct {
	Victim
	Size int64
	// Expires is the deadline in log time, or 0 for none. An Expired key is invisible to readers
	// but still uses memory.
	Expires int64
	Expired bool
}

// A Census selects databases in proportion to their keys.
type Census = keyspace.Census

// NewCandidates returns the candidates in keys at log time now. The caller must keep keys from changing
// while they are in use.
func NewCandidates(keys *keyspace.Space, table *dispatch.Table, shards *shard.State, now int64) *Candidates {
	return &Candidates{keys: keys, table: table, shards: shards, now: now}
}

func (c *Candidates) candidate(db int, e keyspace.Entry) Candidate {
	end := c.keys.Expiry(e)
	return Candidate{Victim{db, e.Key(), e.Version()}, int64(e.Size()), end, end != 0 && end <= c.now}
}

// Census counts the stored keys of all databases. If volatile is set, it counts only keys with a deadline.
func (c *Candidates) Census(volatile bool) Census { return c.keys.Census(volatile) }

// Len returns the number of stored keys in db. If volatile is set, it counts only keys with a
// deadline.
func (c *Candidates) Len(db int, volatile bool) int {
	if volatile {
		return c.keys.Volatile(db)
	}
	return c.keys.Stored(db)
}

// Sample calls fn for up to n random keys in db. If volatile is set, it samples only keys with a
// deadline.
func (c *Candidates) Sample(db, n int, volatile bool, fn func(Candidate)) {
	if !volatile {
		c.keys.Sample(db, c.Draw(), n, func(e keyspace.Entry) {
			if Allowed(c.shards, e.Key()) {
				fn(c.candidate(db, e))
			}
		})
		return
	}
	for range n {
		if e, ok := c.keys.RandomVolatile(db, c.Draw()); ok && e.ExpireAt() != 0 && Allowed(c.shards, e.Key()) {
			fn(c.candidate(db, e))
		}
	}
}

// maxExamined caps the keys that Soonest examines, including those that cannot be evicted.
const maxExamined = 32 << 10

// Soonest yields the keys of all databases that have a deadline, earliest first. If expired is set, it yields only those
// that have expired. A key may appear twice.
func (c *Candidates) Soonest(expired bool) iter.Seq[Candidate] {
	until := int64(math.MaxInt64)
	if expired {
		until = c.now
	}
	return func(yield func(Candidate) bool) {
		for db, e := range c.keys.Soonest(until, maxExamined) {
			if key := c.candidate(db, e); (key.Expired || e.ExpireAt() != 0) && Allowed(c.shards, e.Key()) && !yield(key) {
				return
			}
		}
	}
}

// Scan calls fn for about n stored keys in db, starting at cursor. It returns the next cursor, or 0
// at the end.
func (c *Candidates) Scan(db int, cursor uint64, n int, fn func(keyspace.Entry)) (next uint64) {
	return c.keys.Scan(db, cursor, n, fn)
}

// Find looks up a stored key.
func (c *Candidates) Find(db int, key []byte) (Candidate, bool) {
	e, ok := c.keys.Find(db, key)
	if !ok {
		return Candidate{}, false
	}
	return c.candidate(db, e), true
}

// Named calls fn for each stored key that is an argument of a command in ps.
func (c *Candidates) Named(ps []entry.Proposal, fn func(Candidate)) {
	var f dispatch.Finder
	f.Use(c.table)
	var keys []spec.KeyPos
	for i := range ps {
		for j := range ps[i].Commands {
			db := ps[i].DBOf(j)
			cmd, args, err := f.Resolve(ps[i].Commands[j].Args, feature.Newest)
			if err != nil || ps[i].System || !c.keys.HasDB(db) {
				continue
			}
			keys, _ = spec.Keys(keys[:0], cmd.Spec(), args)
			for _, k := range keys {
				if found, ok := c.Find(db, args[k.Pos]); ok {
					fn(found)
				}
			}
		}
	}
}
