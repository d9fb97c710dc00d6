package document

import (
	"bytes"
	"encoding/binary"
)

// layout is the form of a container's entries.
type layout uint8

const (
	elements       layout = iota // a value
	packedMembers                // a name and a value
	indexedMembers               // a uvarint ordinal, a name and a value, sorted by name
)

// entry is an element or a member.
type entry struct {
	ordinal     uint64 // ascends in the order that clients see
	name, value Value
}

func compareNames(a, b entry) int { return bytes.Compare(textOf(a.name.data), textOf(b.name.data)) }

// run is a sequence of entries. A copy of a run serves as a cursor, which consumes the entries.
type run struct {
	data []byte
	refs []Value // the external values, one for each tagReference in data
}

// take consumes a value.
func (r *run) take() (v Value) {
	if r.data[0] == tagReference {
		v, r.data, r.refs = r.refs[0], r.data[1:], r.refs[1:]
		return v
	}
	n := width(r.data)
	v.data, r.data = r.data[:n:n], r.data[n:]
	return v
}

// skip consumes n values.
func (r *run) skip(n int) {
	at, refs := 0, 0
	for range n {
		if r.data[at] == tagReference {
			at, refs = at+1, refs+1
		} else {
			at += width(r.data[at:])
		}
	}
	r.data, r.refs = r.data[at:], r.refs[refs:]
}

func (r *run) takeOrdinal() uint64 {
	ordinal, n := binary.Uvarint(r.data)
	r.data = r.data[n:]
	return ordinal
}

func (r *run) takeEntry(l layout) (e entry) {
	if l == indexedMembers {
		e.ordinal = r.takeOrdinal()
	}
	if l != elements {
		e.name = r.take()
	}
	e.value = r.take()
	return e
}

func (r *run) skipEntries(l layout, n int) {
	switch l {
	case elements:
		r.skip(n)
	case packedMembers:
		r.skip(2 * n)
	default:
		for range n {
			r.takeOrdinal()
			r.skip(2)
		}
	}
}

func (r *run) add(v Value) {
	if v.external() {
		r.data, r.refs = append(r.data, tagReference), append(r.refs, v)
	} else {
		r.data = append(r.data, v.data...)
	}
}

func (r *run) addEntry(l layout, e entry) {
	if l == indexedMembers {
		r.data = binary.AppendUvarint(r.data, e.ordinal)
	}
	if l != elements {
		r.add(e.name)
	}
	r.add(e.value)
}

// around returns the entries before from, and those from to on.
func (r run) around(l layout, from, to int) (head, tail run) {
	tail = r
	tail.skipEntries(l, from)
	head = run{r.data[:len(r.data)-len(tail.data)], r.refs[:len(r.refs)-len(tail.refs)]}
	tail.skipEntries(l, to-from)
	return head, tail
}

// concat returns a copy of the runs without spare capacity.
func concat(runs ...run) run {
	size, refs := 0, 0
	for _, r := range runs {
		size, refs = size+len(r.data), refs+len(r.refs)
	}
	all := run{make([]byte, 0, size), make([]Value, 0, refs)}
	for _, r := range runs {
		all.data, all.refs = append(all.data, r.data...), append(all.refs, r.refs...)
	}
	return all
}
