package document

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/raftkv/raftkv/fsm/wire"
	"github.com/raftkv/raftkv/resp/bigcopy"
)

// An edit replaces the root, or a range of the entries of a tree, which it locates by ranks:
//
//	0          value
//	depth + 1  rank...  from  to  entry...
//
// Numbers are uvarints. Entries are as in a snapshot, but a tree is only its start: later edits fill it.

// maxComparedLeaves bounds the memory for comparing adjacent changed leaves. More are sent whole.
const maxComparedLeaves = 256

// Diff emits the edits that turn base into v. If v derives from base, their size is proportional to the changes. An
// edit is valid only during the call.
func (v Value) Diff(base Value, emit func(edit []byte)) {
	if v.identical(base) {
		return
	}
	if !v.sameLayout(base) {
		emit(appendStart([]byte{0}, v))
		base = Value{tree: emptyTree(elements)}
	}
	if v.tree != nil {
		d := differ{emit: emit, layout: v.tree.layout}
		d.trees(base.tree, v.tree)
	}
}

// identical reports whether v and other are the same tree, or have the same packed form.
func (v Value) identical(other Value) bool {
	return v.tree == other.tree && len(v.data) == len(other.data) &&
		(len(v.data) == 0 || &v.data[0] == &other.data[0] || bigcopy.Equal(v.data, other.data))
}

func (v Value) sameLayout(other Value) bool {
	return v.tree != nil && other.tree != nil && v.tree.layout == other.tree.layout
}

// differ emits the edits of one tree from left to right.
type differ struct {
	emit     func([]byte)
	layout   layout
	location []int

	// The pending edit starts at rank, in the tree as the earlier edits have left it.
	rank, removed, added int
	entries              []byte
}

func (d *differ) trees(base, target *tree) {
	align(leavesOf(base), leavesOf(target), alignment[*node]{
		same:    func(a, b *node) bool { return a == b },
		kept:    func(leaf *node) { d.keep(leaf.count) },
		changed: d.leaves,
	})
	d.flush()
}

func leavesOf(t *tree) (leaves []*node) {
	t.root.eachLeaf(0, func(leaf *node, _ int) bool {
		leaves = append(leaves, leaf)
		return true
	})
	return leaves
}

func (d *differ) leaves(base, target []*node) {
	if len(base) > 0 && max(len(base), len(target)) <= maxComparedLeaves {
		align(d.entriesOf(base...), d.entriesOf(target...), alignment[entry]{
			same:    func(a, b entry) bool { return sameKey(a, b) && a.value.identical(b.value) },
			kept:    func(entry) { d.keep(1) },
			changed: d.merge,
		})
		return
	}
	for _, leaf := range base {
		d.removed += leaf.count
	}
	for _, leaf := range target {
		for r := leaf.run; len(r.data) > 0; {
			d.add(r.takeEntry(d.layout))
		}
	}
}

func sameKey(a, b entry) bool { return a.ordinal == b.ordinal && a.name.identical(b.name) }

func (d *differ) entriesOf(leaves ...*node) (list []entry) {
	for _, leaf := range leaves {
		for r := leaf.run; len(r.data) > 0; {
			list = append(list, r.takeEntry(d.layout))
		}
	}
	return list
}

// merge pairs members by name, and elements by position.
func (d *differ) merge(base, target []entry) {
	for len(base) > 0 && len(target) > 0 {
		a, b, order := base[0], target[0], 0
		if d.layout == indexedMembers {
			order = compareNames(a, b)
		}
		if order <= 0 {
			base = base[1:]
		}
		if order >= 0 {
			target = target[1:]
		}
		switch {
		case order < 0:
			d.removed++
		case order > 0:
			d.add(b)
		case sameKey(a, b) && a.value.identical(b.value):
			d.keep(1)
		case sameKey(a, b) && a.value.sameLayout(b.value):
			d.keep(1)
			d.descend(a.value.tree, b.value.tree)
		default:
			d.removed++
			d.add(b)
		}
	}
	d.removed += len(base)
	for _, e := range target {
		d.add(e)
	}
}

func (d *differ) keep(n int) {
	d.flush()
	d.rank += n
}

func (d *differ) add(e entry) {
	d.entries = appendStart(appendKey(d.entries, d.layout, e), e.value)
	if d.added++; len(d.entries) >= minPartSize || e.value.tree != nil {
		d.flush()
	}
	if t := e.value.tree; t != nil {
		d.descend(emptyTree(t.layout), t)
	}
}

// descend emits the edits of the entry before d.rank.
func (d *differ) descend(base, target *tree) {
	child := differ{emit: d.emit, layout: target.layout, location: append(slices.Clip(d.location), d.rank-1)}
	child.trees(base, target)
}

func (d *differ) flush() {
	if d.removed+d.added == 0 {
		return
	}
	var edit []byte
	for _, n := range slices.Concat([]int{len(d.location) + 1}, d.location, []int{d.rank, d.rank + d.removed}) {
		edit = binary.AppendUvarint(edit, uint64(n))
	}
	d.emit(bigcopy.Append(edit, d.entries))
	d.rank, d.removed, d.added, d.entries = d.rank+d.added, 0, 0, d.entries[:0]
}

// alignment holds the callbacks of align.
type alignment[T any] struct {
	same    func(a, b T) bool
	kept    func(T)
	changed func(base, target []T)
}

// align reports two sequences as alternating kept and changed ranges, in linear time. It may miss common items.
func align[T any](base, target []T, f alignment[T]) {
	for len(base) > 0 || len(target) > 0 {
		if len(base) > 0 && len(target) > 0 && f.same(base[0], target[0]) {
			f.kept(base[0])
			base, target = base[1:], target[1:]
			continue
		}
		i, j := nextCommon(base, target, f.same)
		for i > 0 && j > 0 && f.same(base[i-1], target[j-1]) {
			i, j = i-1, j-1
		}
		f.changed(base[:i], target[:j])
		base, target = base[i:], target[j:]
	}
}

// nextCommon probes each sequence at growing distances for an item that is near the start of the other. It returns
// the lengths if it finds none.
func nextCommon[T any](a, b []T, same func(a, b T) bool) (i, j int) {
	for probe := 1; probe < max(len(a), len(b)); probe += 1 + probe/2 {
		for k := probe; k >= 0; k-- { // the nearest to the diagonal first, since most edits keep the length
			if probe < len(a) && k < len(b) && same(a[probe], b[k]) {
				return probe, k
			}
			if probe < len(b) && k < len(a) && same(a[k], b[probe]) {
				return k, probe
			}
		}
	}
	return len(a), len(b)
}

// Patch returns the result of applying an edit from Diff, which is untrusted.
func (v Value) Patch(edit []byte) (Value, error) {
	c := wire.NewCursor(edit)
	if levels := c.Uvarint(); levels > 0 {
		v = v.patch(&c, 1, int(min(levels, MaxDepth+1)))
	} else if v = readEntry(&c, elements, 0).value; v.tree == nil {
		v.data = bigcopy.Clone(v.data)
	}
	if c.End() != nil {
		return Value{}, errInvalid
	}
	return v, nil
}

// patch applies the rest of an edit to v, which is the level-th of the given number of trees on its path.
func (v Value) patch(c *wire.Cursor, level, levels int) Value {
	from := c.Uvarint()
	to := from + 1
	if level == levels {
		to = c.Uvarint()
	}
	if c.Require(v.tree != nil && from <= to && to <= uint64(v.Len())); c.Err() != nil {
		return v
	}
	var add []entry
	if level < levels {
		add = append(add, v.tree.at(int(from)))
		add[0].value = add[0].value.patch(c, level+1, levels)
	}
	for c.Err() == nil && c.Len() > 0 {
		e := readEntry(c, v.tree.layout, level)
		add = append(add, entry{e.ordinal, e.name.detached(), e.value.detached()})
	}
	if c.Require(c.Err() == nil && v.tree.staysSorted(int(from), int(to), add)); c.Err() != nil {
		return v
	}
	return v.tree.splice(int(from), int(to), add...)
}

// staysSorted reports whether the names are still ascending after add replaces the entries in [from, to).
func (t *tree) staysSorted(from, to int, add []entry) bool {
	if t.layout == elements {
		return true
	}
	var names [][]byte
	if from > 0 {
		names = append(names, t.at(from-1).name.Text())
	}
	for _, e := range add {
		names = append(names, e.name.Text())
	}
	if to < t.root.count {
		names = append(names, t.at(to).name.Text())
	}
	for i := 1; i < len(names); i++ {
		if bytes.Compare(names[i-1], names[i]) >= 0 {
			return false
		}
	}
	return true
}
