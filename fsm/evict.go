package fsm

import (
	"encoding/binary"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

// Databases is how many there are.
const Databases = keyspace.Databases

// Victim is a key that the leader has chosen for eviction, with the version that it had then.
type Victim struct {
	DB      int
	Key     []byte
	Version uint64
}

// Evict returns a proposal that removes the victims. A key that has another version when the
// log gets there was written since, and stays.
func Evict(victims []Victim) entry.Proposal {
	args := make([][]byte, 1, 1+2*len(victims))
	args[0] = []byte(system.CmdEvict)
	for i := range victims {
		v := &victims[i]
		args = append(args, v.Key, binary.AppendUvarint(nil, v.Version*keyspace.Databases+uint64(v.DB)))
	}
	return entry.Proposal{System: true, Commands: []entry.Command{{Args: args}}}
}

// Evicts says whether a proposal is one of Evict's.
func Evicts(p *entry.Proposal) bool {
	return p.System && len(p.Commands) == 1 && len(p.Commands[0].Args) > 0 && string(p.Commands[0].Args[0]) == system.CmdEvict
}

// evict applies such a proposal. In an entry with a memory budget, it evicts only as many of the
// remaining candidates as maxmemory requires.
func (a *applier) evict(args [][]byte, w *resp.Writer) {
	if a.budget.MaxMemory > 0 {
		a.measure()
		a.evictTo(a.budget.MaxMemory)
	} else {
		for i := 1; i+1 < len(args); i += 2 {
			a.evictKey(args[i], args[i+1])
		}
	}
	w.OK()
}

// evictTo evicts the entry's candidates in order until the keyspace is no larger than size.
func (a *applier) evictTo(size int64) {
	b := &a.budget
	client := a.m.events.Client
	a.m.events.Client = 0 // a client with NOLOOP must be notified too
	for b.bytes > size && len(b.candidates) > 1 {
		a.evictKey(b.candidates[0], b.candidates[1])
		b.candidates = b.candidates[2:]
		before := b.bytes
		b.bytes = a.m.keys.Bytes()
		a.m.evictedBytes += before - b.bytes
	}
	a.m.events.Client = client
}

func (a *applier) evictKey(key, encodedStamp []byte) {
	stamp, _ := binary.Uvarint(encodedStamp)
	if a.in(int(stamp%keyspace.Databases)).Evict(key, stamp/keyspace.Databases) {
		a.m.evicted++
	}
}

// BytesBeforeEviction returns Bytes plus all that entries with a memory budget have evicted since
// this process started. Its change over an entry is the growth that the commands caused.
func (m *Machine) BytesBeforeEviction() int64 {
	s := m.look()
	return s.bytes + s.evictedBytes
}

// Choices are the keys that could be evicted.
type Choices struct {
	Draw func() uint64 // returns random numbers, for Sample
	keys *keyspace.Space
	now  int64
}

// Choice is one of them. It is valid until Choose returns.
type Choice struct {
	Victim
	Size int64
	// Expires is when it expires by the logged clock, 0 for never, and Expired whether it has:
	// then no reader sees it any more, but it still takes memory.
	Expires int64
	Expired bool
}

// Choose shows the keys to choose, which must not keep them nor call the Machine.
func (m *Machine) Choose(choose func(*Choices)) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	choose(&Choices{keys: m.keys, now: m.shown.now})
}

func (c *Choices) choice(db int, e keyspace.Entry) Choice {
	end := c.keys.End(e)
	return Choice{Victim{db, e.Key(), e.Version()}, int64(e.Size()), end, end != 0 && end <= c.now}
}

// Len is how many keys a database holds, or only how many of them expire.
func (c *Choices) Len(db int, volatile bool) int {
	if volatile {
		return c.keys.Volatile(db)
	}
	return c.keys.Stored(db)
}

// Sample calls fn for up to n random keys of a database, or of those that expire.
func (c *Choices) Sample(db, n int, volatile bool, fn func(Choice)) {
	if !volatile {
		c.keys.Neighbours(db, c.Draw(), n, func(e keyspace.Entry) { fn(c.choice(db, e)) })
		return
	}
	for range n {
		if e, ok := c.keys.AnyVolatile(db, c.Draw()); ok && e.ExpireAt() != 0 {
			fn(c.choice(db, e))
		}
	}
}

// Soonest calls fn for the keys of a database that expire first, up to n by each of the two
// clocks. Expired ones come, too.
func (c *Choices) Soonest(db, n int, fn func(Choice)) {
	c.keys.Soonest(db, n, func(e keyspace.Entry) {
		if one := c.choice(db, e); one.Expired || e.ExpireAt() != 0 {
			fn(one)
		}
	})
}

// Find returns a key as it is now.
func (c *Choices) Find(db int, key []byte) (Choice, bool) {
	e, ok := c.keys.Find(db, key)
	if !ok {
		return Choice{}, false
	}
	return c.choice(db, e), true
}

// Named calls fn for the existing keys that the commands of these proposals name.
func (c *Choices) Named(ps []entry.Proposal, fn func(Choice)) {
	var f finder
	var keys []spec.KeyPos
	for i := range ps {
		for j := range ps[i].Commands {
			args, db := ps[i].Commands[j].Args, ps[i].DBOf(j)
			cmd, err := f.find(args, feature.Newest)
			if cmd, args, err = bare(cmd, args, err); err != nil || ps[i].System || !isDB(db) {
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

// SetUses has reads told how this node's clients use the keys.
func (m *Machine) SetUses(u keyspace.Uses) {
	m.mu.Lock()
	m.uses = u
	m.mu.Unlock()
}
