// Package dict is the ordered table that holds keys: records of bytes in the order of
// (position, key). The caller computes the position. A point-in-time copy takes constant
// time. The table is a copy-on-write B+tree whose leaves are pages of bytes, so that the
// garbage collector has few pointers to follow. DESIGN.md says why. The package does not
// know what a key, a position or the data mean.
package dict

// Record is what a table stores at a position: a key, data, and if that is not enough a
// pointer. The slices point into the table: they must not be changed, and are valid until
// the next write.
type Record[P any] struct {
	Key, Data []byte
	Ref       *P
}

// Table is an ordered set of records, at most one for each (position, key). The zero
// value is an empty table. A table may be used by one goroutine, or by several that only
// read. Other goroutines may read its Snapshots at the same time. A Table must not be
// copied by assignment.
type Table[P any] struct {
	root   node[P]
	size   int
	epochs Epochs
	writes uint64         // counts writes: a cursor's position is valid until the next one
	moves  uint64         // counts writes that moved nodes: a probe's leaf is valid until the next one
	log    *Log           // where changes are noted, or nil
	open   *Checkpoint[P] // the newest of those that need old records, or nil

	// For a snapshot: the table it was taken of, and the last epoch that it shows. The
	// table is nil after the release, and in tables that are not snapshots.
	frozen bool // writing to it is a bug
	of     *Table[P]
	last   uint64
}

// New returns an empty table.
func New[P any]() *Table[P] { return &Table[P]{} }

// Get returns the record at pos with this key. It allocates nothing.
func (t *Table[P]) Get(pos uint64, key []byte) (r Record[P], ok bool) {
	n, s := &t.root, everything
	for n.in != nil {
		n = &n.in.kids[n.in.child(pos, key, &s)]
	}
	i, ok := n.find(pos, key, s)
	if ok {
		r = n.record(i)
	}
	return r, ok
}

// Len is the number of records.
func (t *Table[P]) Len() int { return t.size }

// Snapshot returns the table as it is now, in constant time. The snapshot never changes.
// Any goroutine may read it while t is written. Writing to it panics. Until the snapshot
// is released, t copies each node before it first changes it. Without a release it does
// so for ever, but the snapshot's own memory is still freed.
func (t *Table[P]) Snapshot() *Table[P] {
	if t.frozen { // nobody could tell when the first one may be released
		panic("dict: snapshot of a snapshot")
	}
	return &Table[P]{root: t.root, size: t.size, frozen: true, of: t, last: t.epochs.Copy()}
}

// Release says that nobody reads the snapshot any more, so its nodes may be changed in
// place. Only the table's writer may call it. A second call does nothing.
func (t *Table[P]) Release() {
	if t.of != nil {
		t.of.epochs.Release(t.last)
		t.of, t.root, t.size = nil, node[P]{}, 0
	}
}

// Ascend calls fn for each record with a position of at least from, in order, until
// fn returns false. fn must not write the table.
func (t *Table[P]) Ascend(from uint64, fn func(pos uint64, r Record[P]) bool) {
	t.root.ascend(from, everything, fn)
}

func (n *node[P]) ascend(from uint64, s span, fn func(pos uint64, r Record[P]) bool) bool {
	if n.in == nil {
		for i := n.firstSlot(from, s); i < int(n.n); i++ {
			if !fn(n.pos(i), n.record(i)) {
				return false
			}
		}
		return true
	}
	for i := n.in.child(from, nil, &s); i < len(n.in.kids); i++ {
		if !n.in.kids[i].ascend(from, s, fn) {
			return false
		}
	}
	return true
}

// CountRange is the number of records with from <= position < to, in O(log n).
func (t *Table[P]) CountRange(from, to uint64) int {
	if to <= from {
		return 0
	}
	return t.rank(to) - t.rank(from)
}

// rank is the number of records with a position below pos.
func (t *Table[P]) rank(pos uint64) int {
	n, before, s := &t.root, 0, everything
	for n.in != nil {
		i := n.in.child(pos, nil, &s)
		for _, c := range n.in.counts[:i] {
			before += c
		}
		n = &n.in.kids[i]
	}
	return before + n.firstSlot(pos, s)
}

// At returns the record with this rank, counted from 0, in O(log n). With a random rank,
// every record is equally likely.
func (t *Table[P]) At(rank int) (pos uint64, r Record[P], ok bool) {
	if rank < 0 || rank >= t.size {
		return 0, r, false
	}
	n := &t.root
	for n.in != nil {
		i := 0
		for rank >= n.in.counts[i] {
			rank -= n.in.counts[i]
			i++
		}
		n = &n.in.kids[i]
	}
	return n.pos(rank), n.record(rank), true
}

// Min returns the first record.
func (t *Table[P]) Min() (pos uint64, r Record[P], ok bool) { return t.At(0) }
