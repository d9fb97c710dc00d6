package document

import (
	"bytes"
	"cmp"
	"slices"
)

// Parsed is a decoded document.
type Parsed struct {
	Value
	Depth int // how many containers enclose each other
}

// builder assembles a value from its scalars and the boundaries of its containers, in document order.
type builder struct {
	run
	meter           *WorkMeter // is charged, but does not stop the builder
	depth, maxDepth int
}

// mark is where a container starts in a builder.
type mark struct{ at, ref int }

func newBuilder(inputLen int, b *WorkMeter) builder {
	const maxInitial = 64 << 10
	return builder{run: run{data: make([]byte, 0, min(inputLen+headerSize, maxInitial))}, meter: b}
}

func (b *builder) addString(text []byte) {
	const maxHeader = 3
	switch {
	case len(text) <= maxShortString:
		b.data = append(append(b.data, tagShortString+byte(len(text))), text...)
	case len(text) <= maxPacked-maxHeader:
		b.data = appendString(b.data, text)
	default:
		b.add(NewString(text))
	}
}

// open starts a container. ok is false beyond MaxDepth.
func (b *builder) open() (m mark, ok bool) {
	m = mark{len(b.data), len(b.refs)}
	b.data = appendHeader(b.data, 0, 0, 0)
	b.depth++
	b.maxDepth = max(b.maxDepth, b.depth)
	return m, b.depth <= MaxDepth
}

// close ends a container with count entries. A repeated name keeps its first position and its last value.
func (b *builder) close(m mark, tag byte, count int) {
	b.depth--
	body := run{b.data[m.at+headerSize:], b.refs[m.ref:]}
	fits := len(body.refs) == 0 && headerSize+len(body.data) <= maxPacked
	if fits && (tag == tagArray || !mayRepeatNames(body, count)) {
		appendHeader(b.data[:m.at], tag, len(body.data), count)
		return
	}
	var v Value
	if tag == tagArray {
		v = arrayTree(body)
	} else if b.meter.Spend(2 * sortSteps(count)); fits {
		v = packedObject(body, sortMembers(body, count))
	} else {
		v = objectTree(body, sortMembers(body, count))
	}
	b.data, b.refs = b.data[:m.at], b.refs[:m.ref]
	b.add(v)
}

func (b *builder) finish() Parsed {
	spare := cap(b.data) - len(b.data)
	v := b.take()
	if !v.external() && spare > len(v.data)/8 {
		v.data = bytes.Clone(v.data)
	}
	return Parsed{v, b.maxDepth}
}

// mayRepeatNames is a quick test that is false for most small objects without repeated names.
func mayRepeatNames(body run, count int) bool {
	var hashes [64]uint32
	if count > len(hashes) {
		return true
	}
	for i := range count {
		h := uint32(0)
		for _, c := range body.take().data {
			h = h*131 + uint32(c)
		}
		if slices.Contains(hashes[:i], h) {
			return true
		}
		hashes[i] = h
		body.skip(1)
	}
	return false
}

func arrayTree(body run) Value {
	w := newLeafWriter(elements)
	for len(body.data) > 0 {
		w.add(entry{value: body.take()})
	}
	return w.finish()
}

// member locates an entry in a run of packedMembers.
type member struct{ at, ref, ordinal uint32 }

func (m member) in(body run) *run { return &run{body.data[m.at:], body.refs[m.ref:]} }

// sortMembers returns the distinct members of body, sorted by name.
func sortMembers(body run, count int) []member {
	all := make([]member, count)
	for i, r := 0, body; i < count; i++ {
		all[i] = member{uint32(len(body.data) - len(r.data)), uint32(len(body.refs) - len(r.refs)), uint32(i)}
		r.skip(2)
	}
	byName := func(a, b member) int {
		return bytes.Compare(textOf(a.in(body).take().data), textOf(b.in(body).take().data))
	}
	slices.SortFunc(all, func(a, b member) int { return cmp.Or(byName(a, b), cmp.Compare(a.ordinal, b.ordinal)) })
	distinct := all[:0]
	for _, m := range all {
		if last := len(distinct) - 1; last >= 0 && byName(distinct[last], m) == 0 {
			distinct[last].at, distinct[last].ref = m.at, m.ref
		} else {
			distinct = append(distinct, m)
		}
	}
	return distinct
}

func objectTree(body run, sorted []member) Value {
	w := newLeafWriter(indexedMembers)
	for _, m := range sorted {
		e := m.in(body).takeEntry(packedMembers)
		e.ordinal = uint64(m.ordinal)
		w.add(e)
	}
	return w.finish()
}

func packedObject(body run, members []member) Value {
	slices.SortFunc(members, func(a, b member) int { return cmp.Compare(a.ordinal, b.ordinal) })
	r := run{data: make([]byte, headerSize, headerSize+len(body.data))}
	for _, m := range members {
		r.addEntry(packedMembers, m.in(body).takeEntry(packedMembers))
	}
	appendHeader(r.data[:0], tagObject, len(r.data)-headerSize, len(members))
	return Value{data: r.data}
}
