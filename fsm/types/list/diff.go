package list

import (
	"cmp"
	"encoding/binary"
	"errors"
	"slices"

	"github.com/raftkv/raftkv/fsm/internal/base/pack"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp/bigcopy"
)

// maxLookahead is how many elements Diff searches for the end of a change. It replaces longer runs as a whole.
const maxLookahead = 1 << 16

// maxColdLookahead limits the bytes of those elements if they may have to be read from disk.
const maxColdLookahead = 8 << 20

// Diff emits the edits that turn base into l, which must descend from a clone of base. An edit is an index and
// the number of elements to delete there, as varints, and a pack.Seq of the elements to insert.
//
// The pages that l has not written since are still those of old, in the same order. Only the elements between
// them are compared.
func (l *List) Diff(base keyspace.Value, emit func(edit []byte)) {
	old := base.(*List)
	var pages []*node
	old.root.eachLeaf(func(n *node) { pages = append(pages, n) })
	d := differ{old: run{list: old}, next: run{list: l}, emit: emit}
	l.root.eachLeaf(func(n *node) {
		for n.epoch <= old.epoch && len(pages) > 0 {
			page := pages[0]
			if pages = pages[1:]; page.cold == n.cold && (n.cold != nil || &page.buf[0] == &n.buf[0]) {
				d.compare()
				d.skip(int(n.n))
				d.old.to, d.next.to = d.old.from, d.next.from
				return
			}
			d.old.to += int(page.n)
		}
		d.next.to += int(n.n)
	})
	d.old.to = old.n
	d.compare()
}

// Patch validates and applies an edit from Diff.
func (l *List) Patch(edit []byte, _ int64) error {
	index, i := binary.Uvarint(edit)
	deleted, j := binary.Uvarint(edit[max(i, 0):])
	if i <= 0 || j <= 0 || index > uint64(l.n) || deleted > uint64(l.n)-index {
		return errors.New("a list edit is out of range")
	}
	elements := pack.Seq(edit[i+j:])
	if _, ok := elements.Count(); !ok || len(elements) > maxElement {
		return errors.New("invalid list edit")
	}
	l.Delete(int(index), int(index+deleted))
	for at := 0; at < len(elements); index++ {
		var v []byte
		v, at = elements.Next(at)
		l.Insert(int(index), v)
	}
	return nil
}

// eachLeaf visits the leaves that have elements.
func (n *node) eachLeaf(fn func(*node)) {
	if n.in != nil {
		for i := range n.in.children {
			n.in.children[i].eachLeaf(fn)
		}
	} else if n.n > 0 {
		fn(n)
	}
}

// run is the elements [from, to) of a list.
type run struct {
	list     *List
	from, to int
	buf      [][]byte
}

func (r *run) len() int { return r.to - r.from }

// head returns up to n elements of a run that is not empty. They are valid until the next call.
func (r *run) head(n int) [][]byte {
	r.buf = r.buf[:0]
	size := 0
	r.list.Ascend(r.from, func(v []byte) bool {
		r.buf, size = append(r.buf, v), size+len(v)
		return len(r.buf) < min(n, r.len()) && (size < maxColdLookahead || r.list.saved == 0)
	})
	return r.buf
}

// differ emits the edits between two runs. All earlier elements are already patched, so next.from is the index
// of the next edit.
type differ struct {
	old, next run
	emit      func([]byte)
	edit      []byte
}

// compare consumes both runs.
func (d *differ) compare() {
	const batch = 128
	for d.old.len() > 0 && d.next.len() > 0 {
		a, b, equal := d.old.head(batch), d.next.head(batch), 0
		for equal < min(len(a), len(b)) && bigcopy.Equal(a[equal], b[equal]) {
			equal++
		}
		if d.skip(equal); equal < min(len(a), len(b)) {
			d.replace(d.nextMatch())
		}
	}
	d.replace(d.old.len(), d.next.len())
}

func (d *differ) skip(n int) { d.old.from, d.next.from = d.old.from+n, d.next.from+n }

// nextMatch returns how many elements of each run precede the nearest element that both have.
func (d *differ) nextMatch() (deleted, inserted int) {
	for n := 4; ; n *= 4 {
		a, b := d.old.head(n), d.next.head(n)
		if d.old.len() == d.next.len() && slices.EqualFunc(a[1:], b[1:], bigcopy.Equal) {
			return 1, 1 // in a list of few distinct values, a nearer match would be a coincidence
		}
		sorted := make([]int, len(a))
		for i := range sorted {
			sorted[i] = i
		}
		slices.SortFunc(sorted, func(i, j int) int { return cmp.Or(bigcopy.Compare(a[i], a[j]), i-j) })
		deleted, inserted = len(a), len(b)
		for j := 0; j < min(len(b), deleted+inserted); j++ {
			k, found := slices.BinarySearchFunc(sorted, b[j], func(i int, v []byte) int { return bigcopy.Compare(a[i], v) })
			if found && sorted[k]+j < deleted+inserted {
				deleted, inserted = sorted[k], j
			}
		}
		if deleted < len(a) || n >= min(max(d.old.len(), d.next.len()), maxLookahead) {
			return deleted, inserted
		}
	}
}

// replace consumes elements of both runs, in edits of about maxPart bytes.
func (d *differ) replace(deleted, inserted int) {
	d.old.from += deleted
	for end := d.next.from + inserted; deleted > 0 || d.next.from < end; deleted = 0 {
		d.edit = binary.AppendUvarint(binary.AppendUvarint(d.edit[:0], uint64(d.next.from)), uint64(deleted))
		d.next.list.Ascend(d.next.from, func(v []byte) bool {
			if d.next.from == end || len(d.edit) >= maxPart {
				return false
			}
			d.edit = pack.Seq(d.edit).Append(v)
			d.next.from++
			return true
		})
		d.emit(d.edit)
	}
}
