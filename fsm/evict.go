package fsm

import (
	"encoding/binary"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

// Databases is the number of databases.
const Databases = keyspace.Databases

// Victim is a key that the leader chose for eviction, with its version at that time.
type Victim struct {
	DB      int
	Key     []byte
	Version uint64
}

// Evict returns a proposal that removes the victims. A key whose version has changed by the time
// the proposal is applied is not removed.
func Evict(victims []Victim) entry.Proposal {
	args := make([][]byte, 1, 1+2*len(victims))
	args[0] = []byte(system.CmdEvict)
	for i := range victims {
		v := &victims[i]
		args = append(args, v.Key, binary.AppendUvarint(nil, v.Version*keyspace.Databases+uint64(v.DB)))
	}
	return entry.Proposal{System: true, Commands: []entry.Command{{Args: args}}}
}

// IsEviction reports whether p was created by Evict.
func IsEviction(p *entry.Proposal) bool {
	return p.System && len(p.Commands) == 1 && len(p.Commands[0].Args) > 0 && string(p.Commands[0].Args[0]) == system.CmdEvict
}

// evict applies an EVICT command. In an entry with a memory budget, it evicts only as many of the
// remaining candidates as maxmemory requires.
func (a *applier) evict(args [][]byte, w *resp.Writer) {
	if a.budget.MaxMemory > 0 {
		a.chargeGrowth()
		a.evictTo(a.budget.MaxMemory)
	} else {
		for i := 1; i+1 < len(args); i += 2 {
			a.evictKey(args[i], args[i+1])
		}
	}
	w.OK()
}

// evictTo evicts the entry's candidates in order until the keyspace is no larger than size. Hidden keys go
// first, and it reports whether a later entry can delete more of them. Below feature.KeptCopies, it purges some
// garbage in place of each candidate.
func (a *applier) evictTo(size int64) (reclaiming bool) {
	if (shardApplier{a}).reclaim(size) {
		return true
	}
	b := &a.budget
	client := a.m.observers.events.Client
	a.m.observers.events.Client = 0 // eviction is not the client's own write, so NOLOOP must not suppress its invalidation
	for b.bytes > size && len(b.candidates) > 1 {
		if !keyspace.SlotsOf(a.m.keys).Purge(purgePerVictim) {
			a.evictKey(b.candidates[0], b.candidates[1])
		}
		b.candidates = b.candidates[2:]
		before := b.bytes
		b.bytes = a.m.keys.Bytes()
		a.m.evictedBytes += before - b.bytes
	}
	a.m.observers.events.Client = client
	return false
}

func (a *applier) evictKey(key, encodedStamp []byte) {
	stamp, _ := binary.Uvarint(encodedStamp)
	if evictable(a.system.Shards(), key) && a.txnFor(int(stamp%keyspace.Databases)).Evict(key, stamp/keyspace.Databases) {
		a.m.evicted++
	}
}

// evictable reports whether the slot of key accepts writes.
func evictable(s *shard.State, key []byte) bool {
	return s == nil || s.Access(resp.Slot(key)) == shard.Served
}

// BytesBeforeEviction returns Bytes plus the bytes evicted to meet memory budgets since this
// process started. The difference across an entry is therefore the growth caused by its commands.
func (m *Machine) BytesBeforeEviction() int64 {
	s := m.status.load()
	return s.bytes + s.evictedBytes
}

// Candidates gives access to the keys that could be evicted.
type Candidates struct {
	Draw   func() uint64 // source of random numbers for Sample
	keys   *keyspace.Space
	now    int64
	shards *shard.State
}

// Candidate is a key that could be evicted. It is valid until WithCandidates returns.
type Candidate struct {
	Victim
	Size int64
	// Expires is the deadline in log time, or 0 for none. An Expired key is invisible to readers
	// but still uses memory.
	Expires int64
	Expired bool
}

// WithCandidates calls fn under the read lock. fn must not retain keys or call the Machine.
func (m *Machine) WithCandidates(fn func(*Candidates)) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	fn(&Candidates{keys: m.keys, now: m.status.current.now, shards: m.status.current.system.Shards()})
}

func (c *Candidates) candidate(db int, e keyspace.Entry) Candidate {
	end := c.keys.Expiry(e)
	return Candidate{Victim{db, e.Key(), e.Version()}, int64(e.Size()), end, end != 0 && end <= c.now}
}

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
			if evictable(c.shards, e.Key()) {
				fn(c.candidate(db, e))
			}
		})
		return
	}
	for range n {
		if e, ok := c.keys.RandomVolatile(db, c.Draw()); ok && e.ExpireAt() != 0 && evictable(c.shards, e.Key()) {
			fn(c.candidate(db, e))
		}
	}
}

// Soonest calls fn for the keys in db with the earliest deadlines: up to n with a log-time deadline
// and n with a wall-clock deadline. It includes expired keys.
func (c *Candidates) Soonest(db, n int, fn func(Candidate)) {
	c.keys.Soonest(db, n, func(e keyspace.Entry) {
		if candidate := c.candidate(db, e); (candidate.Expired || e.ExpireAt() != 0) && evictable(c.shards, e.Key()) {
			fn(candidate)
		}
	})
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
	var f finder
	var keys []spec.KeyPos
	for i := range ps {
		for j := range ps[i].Commands {
			args, db := ps[i].Commands[j].Args, ps[i].DBOf(j)
			cmd, err := f.find(args, feature.Newest)
			if cmd, args, err = stripPrefixes(cmd, args, err); err != nil || ps[i].System || !isDB(db) {
				continue
			}
			keys, _ = spec.Keys(keys[:0], &cmd.Command.Command, args)
			for _, k := range keys {
				if found, ok := c.Find(db, args[k.Pos]); ok {
					fn(found)
				}
			}
		}
	}
}

// Usage holds the IDLETIME and FREQ options of RESTORE.
type Usage = keyspace.Usage

// An AccessTracker keeps a node's key access statistics. Apply and reads call its methods
// concurrently. They must not block or call the Machine.
type AccessTracker interface {
	keyspace.AccessStats
	keyspace.AccessLog
	// Applied reports the latest key version after each entry and each restored snapshot.
	Applied(version uint64)
}

// TrackAccess sets the source of the idle times and access frequencies that reads report.
func (m *Machine) TrackAccess(t AccessTracker) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.access = t
	m.keys.SetAccessLog(t)
	t.Applied(m.keys.Counter())
}

// Victims is the inverse of Evict. p must satisfy IsEviction. The returned keys alias p.
func Victims(p *entry.Proposal) (victims []Victim) {
	args := p.Commands[0].Args
	for i := 1; i+1 < len(args); i += 2 {
		stamp, _ := binary.Uvarint(args[i+1])
		victims = append(victims, Victim{DB: int(stamp % Databases), Key: args[i], Version: stamp / Databases})
	}
	return victims
}
