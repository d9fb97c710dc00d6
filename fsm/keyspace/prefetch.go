package keyspace

import (
	"bytes"
	"iter"
	"math"

	"github.com/raftkv/raftkv/fsm/internal/base/dict"
)

// PrefetchSize is the capacity of a Prefetch: large enough to overlap cache misses, small enough
// that the data is still cached when it is used.
const PrefetchSize = 16

// Use predicts what a command does with its key, which is argument 1.
type Use uint8

const (
	// Writes means that the command may create or change the key or a member.
	Writes Use = 1 << iota
	// MovesDeadline means that it replaces or removes the key's deadline.
	MovesDeadline
	// InCollection means that it looks inside a collection; see Prefetchable.
	InCollection
	// InIndex means that it also visits a member's place in a second table; see Indexed.
	InIndex
	// TypeUse is the first of the bits whose meaning the command's value type defines.
	TypeUse
)

// Prefetchable is implemented by a collection that can predict the memory that a command touches.
type Prefetchable interface {
	// Locate must be cheap, and tolerate invalid args. There are at least three.
	Locate(args [][]byte, use Use) Location
}

// Location is the part of a collection that a command is about to touch. All fields are optional.
type Location struct {
	// Table is searched for Member at its Workspace.Position, or for its last record if AtEnd is set.
	Table  *dict.Table
	Member []byte
	AtEnd  bool
	// Bytes are read if there is no Table.
	Bytes [2][]byte
}

// Indexed is implemented by a Prefetchable collection that orders its members in a second table.
type Indexed interface {
	// LocateInIndex fills in the first n probes, given the probe for Location.Member.
	LocateInIndex(args [][]byte, use Use, member *dict.Probe, probes *[2]dict.Probe) (n int)
}

// Prefetch is a sequence of commands that are about to run. It hashes their keys and loads the data
// that they will touch into the CPU cache together, which is much faster than one at a time. It
// never affects results, even if the data changes in the meantime. The zero value is empty.
type Prefetch struct {
	n     int
	calls [PrefetchSize]call
	lines dict.Lines
	sum   uint64 // keeps the compiler from eliminating loads

	// Each list depends on the data that the list before it has loaded.
	keys      probeList
	deadlines probeList
	members   probeList
	indexed   probeList
}

// call is a command in a Prefetch.
type call struct {
	args [][]byte
	use  Use
	db   *database
	key  *dict.Probe // shared with the previous call if the keys are equal

	obj    *object
	member *dict.Probe  // set if the command names a member of a table
	places []dict.Probe // from Indexed.LocateInIndex
}

type probeList struct {
	n      int
	probes [2 * PrefetchSize]dict.Probe
}

func (l *probeList) add(t *dict.Table, pos uint64, key []byte, intent dict.Intent) *dict.Probe {
	p := &l.probes[l.n]
	p.Table, p.Pos, p.Key, p.Intent = t, pos, key, intent
	l.n++
	return p
}

func (l *probeList) warm(lines *dict.Lines) {
	if l.n > 0 {
		dict.Prefetch(lines, l.probes[:l.n])
	}
}

func (l *probeList) drop() {
	clear(l.probes[:l.n])
	l.n = 0
}

// Len returns the number of commands.
func (a *Prefetch) Len() int { return a.n }

// Full reports whether a is at capacity.
func (a *Prefetch) Full() bool { return a.n == PrefetchSize }

// Add adds a command and returns its slot. args must not be modified until Drop.
func (a *Prefetch) Add(s *Space, db int, args [][]byte, use Use) int {
	i := a.n
	a.n++
	c := &a.calls[i]
	c.args, c.use, c.db = args, use, s.db(db)
	if i > 0 && a.calls[i-1].db == c.db && bytes.Equal(args[1], a.calls[i-1].args[1]) { // common: many commands on one collection
		c.key = a.calls[i-1].key
	} else {
		c.key = a.keys.add(c.db.keys, s.position(args[1]), args[1], c.intent())
	}
	return i
}

func (c *call) intent() dict.Intent {
	if c.use&Writes != 0 {
		return dict.ToPut
	}
	return dict.ToGet
}

const (
	// minColdTable is the size from which a table is unlikely to be cached. It is then worth
	// prefetching even if the command has to repeat the search.
	minColdTable = 1 << 15
	// maxWarmBytes caps how much of a small collection is prefetched, so that a full Prefetch fits
	// in the CPU cache.
	maxWarmBytes = 4096
)

// Warm loads the keys' records and then what the commands will touch behind them: the key's entry
// in a deadline index, and the Location in a collection. It follows each level of pointers for all
// commands before the next level. Unless the caller is the writer, who can use ExpectMember, Warm
// skips collections that are probably cached.
func (a *Prefetch) Warm(s *Space, writer bool) {
	a.keys.warm(&a.lines)
	calls, collections := a.calls[:a.n], false
	for i := range calls {
		c := &calls[i]
		if c.use&MovesDeadline != 0 && c.db.logDeadlines.Len()+c.db.wallDeadlines.Len() >= minColdTable {
			a.addDeadline(c)
		}
		switch {
		case c.use&InCollection == 0 || len(c.args) < 3:
		case i > 0 && calls[i-1].key == c.key && calls[i-1].obj != nil:
			c.obj = calls[i-1].obj
		default:
			r, _ := c.key.Record()
			c.obj, collections = r.Ref, true
		}
	}
	a.deadlines.warm(&a.lines)
	if collections {
		a.warmCollections(s, writer)
	}
}

// addDeadline adds a probe for the key's entry in its deadline index, if it has one.
func (a *Prefetch) addDeadline(c *call) {
	r, _ := c.key.Record()
	switch at := c.db.space.entryOf(r).ExpireAt(); {
	case at > 0:
		a.deadlines.add(c.db.logDeadlines.Table, uint64(at), c.args[1], dict.ToDelete)
	case at < 0:
		a.deadlines.add(c.db.wallDeadlines.Table, uint64(-at), c.args[1], dict.ToDelete)
	}
}

// loadCollections loads the calls' objects, and then the headers of their collections.
func (a *Prefetch) loadCollections() {
	calls, sum := a.calls[:a.n], 0
	for i := range calls {
		if obj := calls[i].obj; obj != nil {
			sum += obj.Size
		}
	}
	for i := range calls {
		if obj := calls[i].obj; obj != nil {
			sum += valueOf(obj).Size()
		}
	}
	a.sum += uint64(sum)
}

func (a *Prefetch) warmCollections(s *Space, writer bool) {
	a.loadCollections()
	calls := a.calls[:a.n]
	for i := range calls {
		if c := &calls[i]; c.obj != nil {
			a.addMember(s, c, writer)
		}
	}
	a.lines.Load()
	a.members.warm(&a.lines)
	for i := range calls {
		if c := &calls[i]; c.member != nil && c.use&InIndex != 0 {
			a.addPlaces(c)
		}
	}
	a.indexed.warm(&a.lines)
}

// addMember adds the data that c will touch in its collection.
func (a *Prefetch) addMember(s *Space, c *call, writer bool) {
	value, ok := c.obj.Value.(Prefetchable)
	if !ok {
		return
	}
	switch at := value.Locate(c.args, c.use); {
	case at.AtEnd && writer:
		a.members.add(at.Table, math.MaxUint64, nil, c.intent())
	case at.AtEnd:
	case at.Table != nil && (writer || at.Table.Len() >= minColdTable) && len(at.Member) <= maxWarmBytes:
		c.member = a.members.add(at.Table, s.workspace.Position(at.Member), at.Member, c.intent())
	case writer:
		for _, b := range at.Bytes {
			if len(b) > 0 {
				a.lines.Add(b[:min(len(b), maxWarmBytes)])
			}
		}
	}
}

// addPlaces adds probes for the places of c's member in the second table of its collection.
func (a *Prefetch) addPlaces(c *call) {
	if value, ok := c.obj.Value.(Indexed); ok {
		free := a.indexed.probes[a.indexed.n:]
		c.places = free[:value.LocateInIndex(c.args, c.use, c.member, (*[2]dict.Probe)(free))]
		a.indexed.n += len(c.places)
	}
}

// ExpectMember passes the probes of slot i to the collections. A negative i clears the hint. Only
// the writer may call it.
func (a *Prefetch) ExpectMember(s *Space, i int) {
	if i < 0 || i >= a.n {
		s.workspace.Expect(nil, nil)
		return
	}
	s.workspace.Expect(a.calls[i].member, a.calls[i].places)
}

// Drop empties a.
func (a *Prefetch) Drop() {
	clear(a.calls[:a.n])
	a.n = 0
	a.keys.drop()
	a.deadlines.drop()
	a.members.drop()
	a.indexed.drop()
}

// Expect tells v that the key in slot i of a will be used next. A negative i clears the hint.
func (v *View) Expect(a *Prefetch, i int) {
	if i < 0 {
		v.expectedKey = nil
		return
	}
	v.expectedKey, v.expectedProbe = a.calls[i].args[1], a.calls[i].key
}

// Prefetched yields the keys args[1], args[1+step] and so on, of a command on several collections. It loads a few
// keys and their collections into the CPU cache at a time, and makes each the expected key while it is yielded.
// The loops of two calls must not nest.
func (t *Txn) Prefetched(args [][]byte, step int) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		if t.space.prefetch == nil {
			t.space.prefetch = new(Prefetch)
		}
		a := t.space.prefetch
		defer t.Expect(a, -1)
		defer a.Drop()
		for rest := args; len(rest) > 1; a.Drop() {
			for ; len(rest) > 1 && !a.Full(); rest = rest[min(step, len(rest)):] {
				a.Add(t.space, t.DB(), rest, InCollection)
			}
			a.keys.warm(&a.lines)
			for i := range a.n {
				r, _ := a.calls[i].key.Record()
				a.calls[i].obj = r.Ref
			}
			a.loadCollections()
			for i := range a.n {
				if t.Expect(a, i); !yield(a.calls[i].args[1]) {
					return
				}
			}
		}
	}
}

func (v *View) place(key []byte) place {
	if e := v.expectedKey; len(key) == len(e) && len(key) > 0 && &key[0] == &e[0] { // pointer identity, not equality
		return place{v.expectedProbe.Pos, v.expectedProbe}
	}
	return place{pos: v.space.position(key)}
}

// warmExpired prefetches the records of the keys that active expiry is about to remove.
func (d *database) warmExpired(now int64) {
	var probes [PrefetchSize]dict.Probe
	n := 0
	add := func(index *deadlineIndex, until int64) {
		index.Ascend(0, func(at uint64, r dict.Record) bool {
			if n == len(probes) || int64(at) > until {
				return false
			}
			probes[n] = dict.Probe{Table: d.keys, Pos: d.space.position(r.Key), Key: r.Key, Intent: dict.ToDelete}
			n++
			return true
		})
	}
	add(&d.logDeadlines, now)
	add(&d.wallDeadlines, now+d.space.wallOffset)
	var lines dict.Lines
	dict.Prefetch(&lines, probes[:n])
}
