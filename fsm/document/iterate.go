package document

import (
	"cmp"
	"iter"
	"slices"
)

// Elements yields the elements of an Array, and nothing for other kinds.
func (v Value) Elements() iter.Seq[Value] { return v.ElementsFrom(0) }

// ElementsFrom is like Elements, but starts at an index, which must not be negative.
func (v Value) ElementsFrom(index int) iter.Seq[Value] {
	return func(yield func(Value) bool) { v.eachElement(index, yield) }
}

func (v Value) eachElement(from int, yield func(Value) bool) {
	switch {
	case v.Kind() != Array || from >= v.Len():
	case v.tree == nil:
		v.body().eachValue(from, yield)
	default:
		v.tree.root.eachLeaf(from, func(leaf *node, skip int) bool { return leaf.eachValue(skip, yield) })
	}
}

func (r run) eachValue(skip int, yield func(Value) bool) bool {
	for r.skip(skip); len(r.data) > 0; {
		if !yield(r.take()) {
			return false
		}
	}
	return true
}

// AppendFloats appends the elements of an Array of numbers to dst. ok is false for any other value.
func AppendFloats[F float32 | float64](dst []F, v Value) (_ []F, ok bool) {
	dst = slices.Grow(dst, v.Len())
	for e := range v.Elements() {
		if !e.IsNumber() {
			return dst, false
		}
		dst = append(dst, F(e.Float()))
	}
	return dst, v.Kind() == Array
}

// Members yields the names and values of an Object in order, and nothing for other kinds.
func (v Value) Members() iter.Seq2[[]byte, Value] {
	return func(yield func([]byte, Value) bool) { v.eachMember(yield) }
}

func (v Value) eachMember(yield func([]byte, Value) bool) {
	switch {
	case v.Kind() != Object:
	case v.tree == nil:
		for r := v.body(); len(r.data) > 0 && yield(textOf(r.take().data), r.take()); {
		}
	default:
		for _, p := range v.tree.membersInOrder() {
			if e := p.entry(); !yield(textOf(e.name.data), e.value) {
				return
			}
		}
	}
}

// position locates a member in a leaf.
type position struct {
	ordinal uint64
	leaf    *node
	at, ref int32
}

func (p position) entry() entry {
	r := run{p.leaf.data[p.at:], p.leaf.refs[p.ref:]}
	return r.takeEntry(indexedMembers)
}

func (t *tree) membersInOrder() []position {
	all := make([]position, 0, t.root.count)
	t.root.eachLeaf(0, func(leaf *node, _ int) bool {
		for r := leaf.run; len(r.data) > 0; r.skip(2) {
			at, ref := len(leaf.data)-len(r.data), len(leaf.refs)-len(r.refs)
			all = append(all, position{r.takeOrdinal(), leaf, int32(at), int32(ref)})
		}
		return true
	})
	for i := range all { // ordinals rarely have gaps, so this leaves little to sort
		for j := all[i].ordinal; j < uint64(len(all)) && all[j].ordinal != j; j = all[i].ordinal {
			all[i], all[j] = all[j], all[i]
		}
	}
	slices.SortFunc(all, func(a, b position) int {
		if a.ordinal == b.ordinal { // loaders do not check that ordinals are unique
			return compareNames(a.entry(), b.entry())
		}
		return cmp.Compare(a.ordinal, b.ordinal)
	})
	return all
}
