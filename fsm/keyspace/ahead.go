package keyspace

import (
	"bytes"
	"math"
	"strings"

	"github.com/raftkv/raftkv/fsm/internal/dict"
)

// AheadMost is how many keys an Ahead takes. With this many, the waits for memory
// overlap, and what was fetched is still in the cache when it is needed.
const AheadMost = 16

// Ahead is a number of keys that are about to be used, in this order. Their places are
// computed and loaded into the processor's caches together, which is much faster than one
// after the other. It never changes a result, whatever happens to the keys meanwhile. The
// zero Ahead is empty.
type Ahead struct {
	n      int
	keys   [AheadMost][]byte
	probes [AheadMost]dict.Probe[object]
	sum    byte

	// The arguments of the keys' commands. A command on a large collection may be about a
	// member: at is the number of its place.
	args    [AheadMost][][]byte
	members [AheadMost][]byte
	at      [AheadMost]int8
	places  [AheadMost]dict.Probe[dict.None]
	placed  int
}

// Len is the number of keys.
func (a *Ahead) Len() int { return a.n }

// Full says whether there is no room for another key.
func (a *Ahead) Full() bool { return a.n == AheadMost }

// Add adds a key of a database and returns its number. The key's bytes must not change
// until Drop.
func (a *Ahead) Add(s *Space, db int, key []byte) int {
	i := a.n
	a.n++
	a.keys[i] = key
	p := &a.probes[i]
	p.Table = s.dbs[db].keys
	if i > 0 && bytes.Equal(key, a.keys[i-1]) { // many commands for one collection
		p.Pos = a.probes[i-1].Pos
	} else {
		p.Pos = s.position(key)
	}
	return i
}

// Warm fetches the memory that using the keys will need.
func (a *Ahead) Warm() { a.sum += dict.Warm(a.probes[:a.n]) }

// AddMember adds the arguments of key i's command, which may be about a member of a
// collection. Their bytes must not change until Drop.
func (a *Ahead) AddMember(i int, args [][]byte) { a.args[i] = args }

// WarmMembers fetches the memory that the commands will need in collections, after Warm:
// the member's place in a large collection, the first warmMost bytes of a small one, both
// ends of a short list, and the end of a stream. The path from a key's record has several
// pointers, so each step is done for all keys before the next step.
func (a *Ahead) WarmMembers(s *Space) {
	var objects [AheadMost]*object
	for i := range a.n {
		if ofCollections(a.args[i]) {
			objects[i] = a.probes[i].Ref(a.keys[i])
		}
	}
	for _, obj := range objects[:a.n] {
		if obj != nil {
			a.sum += byte(obj.epoch)
		}
	}
	var memory [AheadMost][2][]byte
	for i, obj := range objects[:a.n] {
		if obj != nil {
			memory[i] = a.lies(s, i, obj)
		}
	}
	const line = 64
	for i := range memory[:a.n] {
		for _, b := range memory[i] {
			for at := 0; at < min(len(b), warmMost); at += line {
				a.sum += b[at]
			}
		}
	}
	a.sum += dict.Warm(a.places[:a.placed])
}

// ofCollections guesses from the first letter of its name whether a command with a third
// word works on a collection. EXPIRE, COPY and DEL do not.
func ofCollections(args [][]byte) bool {
	return len(args) > 2 && len(args[0]) > 0 && strings.IndexByte("ghlrsxz", args[0][0]|0x20) >= 0
}

// warmMost is how many bytes of a small collection are fetched. Those of all keys
// together fit in the cache until they are needed.
const warmMost = 4096

// lies finds what key i's command will need in a collection. It adds a place in a table
// to the probes, and returns other memory.
func (a *Ahead) lies(s *Space, i int, obj *object) (memory [2][]byte) {
	args := a.args[i]
	member := args[2]
	var large *dict.Table[dict.None]
	switch v := obj.value.(type) {
	case SetValue:
		large, memory[0] = v.Lies()
	case HashValue:
		large, memory[0] = v.Lies()
	case ZSetValue:
		large, memory[0] = v.Lies()
		if n := len(args); n == 4 || n == 5 { // after a score, or a longitude and a latitude
			member = args[n-1]
		}
	case ListValue:
		memory[0], memory[1] = v.Ends()
	case StreamValue:
		a.place(dict.Probe[dict.None]{Table: v.Entries(), Pos: math.MaxUint64})
	}
	if large != nil {
		a.members[i], a.at[i] = member, a.place(dict.Probe[dict.None]{Table: large, Pos: s.kit.Position(member)})
	}
	return memory
}

// place adds a place in a collection and returns its number.
func (a *Ahead) place(p dict.Probe[dict.None]) int8 {
	a.places[a.placed] = p
	a.placed++
	return int8(a.placed - 1)
}

// ExpectMember tells the collections that the member of key i is about to be changed, or
// no member if i is negative. Only the writer may call it.
func (a *Ahead) ExpectMember(s *Space, i int) {
	if i < 0 || i >= a.n || a.members[i] == nil {
		s.kit.Expect(nil, nil)
		return
	}
	s.kit.Expect(a.members[i], &a.places[a.at[i]])
}

// Drop forgets the keys and everything found for them.
func (a *Ahead) Drop() {
	clear(a.keys[:a.n])
	clear(a.probes[:a.n])
	clear(a.args[:a.n])
	clear(a.members[:a.n])
	clear(a.places[:a.placed])
	a.n, a.placed = 0, 0
}

// Expect tells the View that key i of an Ahead, whose place is known, will be used next,
// or none of them if i is negative.
func (v *View) Expect(a *Ahead, i int) {
	if i < 0 {
		v.expected = nil
		return
	}
	v.expected, v.found = a.keys[i], &a.probes[i]
}

// place returns a key's place in its database's table.
func (v *View) place(key []byte) place {
	if e := v.expected; len(key) == len(e) && len(key) > 0 && &key[0] == &e[0] { // the same bytes, not equal ones
		return place{v.found.Pos, v.found}
	}
	return place{pos: v.space.position(key)}
}
