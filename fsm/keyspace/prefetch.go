package keyspace

import (
	"bytes"
	"math"

	"github.com/raftkv/raftkv/fsm/internal/dict"
)

// PrefetchSize is the capacity of a Prefetch: large enough to overlap cache misses, small enough
// that the data is still cached when it is used.
const PrefetchSize = 16

// Prefetch is a sequence of keys that are about to be used. It hashes them and loads their records
// into the CPU cache together, which is much faster than one at a time. It never affects results,
// even if the keys change in the meantime. The zero value is empty.
type Prefetch struct {
	n      int
	keys   [PrefetchSize][]byte
	probes [PrefetchSize]dict.Probe[object]
	sum    byte

	// args holds each command's arguments. If command i names a member of a large collection,
	// members[i] is that member and probeOf[i] is the index of its probe in memberProbes.
	args         [PrefetchSize][][]byte
	members      [PrefetchSize][]byte
	probeOf      [PrefetchSize]int8
	memberProbes [PrefetchSize]dict.Probe[dict.None]
	numProbes    int
}

// Len returns the number of keys.
func (a *Prefetch) Len() int { return a.n }

// Full reports whether a is at capacity.
func (a *Prefetch) Full() bool { return a.n == PrefetchSize }

// Add adds a key and returns its slot. key must not be modified until Drop.
func (a *Prefetch) Add(s *Space, db int, key []byte) int {
	i := a.n
	a.n++
	a.keys[i] = key
	p := &a.probes[i]
	p.Table = s.dbs[db].keys
	if i > 0 && bytes.Equal(key, a.keys[i-1]) { // common: many commands on one collection
		p.Pos = a.probes[i-1].Pos
	} else {
		p.Pos = s.position(key)
	}
	return i
}

// Warm loads the keys' records into the CPU cache.
func (a *Prefetch) Warm() { a.sum += dict.Prefetch(a.probes[:a.n]) }

// AddMember supplies the arguments of the collection command in slot i. They must not be modified
// until Drop.
func (a *Prefetch) AddMember(i int, args [][]byte) { a.args[i] = args }

// WarmMembers, called after Warm, loads the collection data that the commands will touch: the
// member's slot in a large collection, the first maxWarmBytes of a small one, both ends of a short
// list, or the tail of a stream. It follows each level of pointers for all keys before the next
// level.
func (a *Prefetch) WarmMembers(s *Space) {
	var objects [PrefetchSize]*object
	for i := range a.n {
		if len(a.args[i]) > 2 {
			objects[i] = a.probes[i].Ref(a.keys[i])
		}
	}
	for _, obj := range objects[:a.n] {
		if obj != nil {
			a.sum += byte(obj.epoch)
		}
	}
	var memory [PrefetchSize][2][]byte
	for i, obj := range objects[:a.n] {
		if obj != nil {
			memory[i] = a.locate(s, i, obj)
		}
	}
	const line = 64
	for i := range memory[:a.n] {
		for _, b := range memory[i] {
			for at := 0; at < min(len(b), maxWarmBytes); at += line {
				a.sum += b[at]
			}
		}
	}
	a.sum += dict.Prefetch(a.memberProbes[:a.numProbes])
}

// maxWarmBytes caps how much of a small collection is prefetched, so that a full Prefetch fits in
// the CPU cache.
const maxWarmBytes = 4096

// locate finds the collection data that the command in slot i will touch. For data stored in a
// table, it adds a probe. Other data is returned as byte slices for the caller to load.
func (a *Prefetch) locate(s *Space, i int, obj *object) (memory [2][]byte) {
	args := a.args[i]
	member := args[2]
	var large *dict.Table[dict.None]
	switch v := obj.value.(type) {
	case SetValue:
		large, memory[0] = v.Storage()
	case HashValue:
		large, memory[0] = v.Storage()
	case ZSetValue:
		large, memory[0] = v.Storage()
		if n := len(args); n == 4 || n == 5 { // the member follows a score, or a longitude and latitude
			member = args[n-1]
		}
	case ListValue:
		memory[0], memory[1] = v.Ends()
	case StreamValue:
		a.addProbe(dict.Probe[dict.None]{Table: v.Entries(), Pos: math.MaxUint64})
	}
	if large != nil {
		a.members[i], a.probeOf[i] = member, a.addProbe(dict.Probe[dict.None]{Table: large, Pos: s.workspace.Position(member)})
	}
	return memory
}

// addProbe adds a probe into a collection and returns its index.
func (a *Prefetch) addProbe(p dict.Probe[dict.None]) int8 {
	a.memberProbes[a.numProbes] = p
	a.numProbes++
	return int8(a.numProbes - 1)
}

// ExpectMember passes the prefetched member position of slot i to the collections. A negative i
// clears the hint. Only the writer may call it.
func (a *Prefetch) ExpectMember(s *Space, i int) {
	if i < 0 || i >= a.n || a.members[i] == nil {
		s.workspace.Expect(nil, nil)
		return
	}
	s.workspace.Expect(a.members[i], &a.memberProbes[a.probeOf[i]])
}

// Drop empties a.
func (a *Prefetch) Drop() {
	clear(a.keys[:a.n])
	clear(a.probes[:a.n])
	clear(a.args[:a.n])
	clear(a.members[:a.n])
	clear(a.memberProbes[:a.numProbes])
	a.n, a.numProbes = 0, 0
}

// Expect tells v that the key in slot i of a will be used next. A negative i clears the hint.
func (v *View) Expect(a *Prefetch, i int) {
	if i < 0 {
		v.expectedKey = nil
		return
	}
	v.expectedKey, v.expectedProbe = a.keys[i], &a.probes[i]
}

func (v *View) place(key []byte) place {
	if e := v.expectedKey; len(key) == len(e) && len(key) > 0 && &key[0] == &e[0] { // pointer identity, not equality
		return place{v.expectedProbe.Pos, v.expectedProbe}
	}
	return place{pos: v.space.position(key)}
}
