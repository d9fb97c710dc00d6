// Package dict implements the ordered table that stores keys and collection members. Records are
// ordered by (position, key), where the position is a uint64 computed by the caller.
//
// The table is a copy-on-write B+tree with constant-time snapshots. Its leaves are byte pages,
// which leaves the garbage collector few pointers to scan. Keys, positions and data are opaque to
// the package. See DESIGN.md.
package dict

// Record is a table entry: a key, data and an optional object. The slices alias the table; they
// are read-only and valid until the next write.
type Record struct {
	Key, Data []byte
	Ref       *Object
}

// Object is a value that a record points to, because it cannot be stored as bytes. Tables only store
// and compare the pointer; the fields belong to the caller.
//
// This is not a type parameter, because the compiler would then compile the whole table again in
// every package that can reach one through the fields of a type, which doubles the build time.
type Object struct {
	Value any
	// Epoch is the epoch in which the object was created. It determines whether Value may be modified
	// in place; see Epochs.
	Epoch uint64
	// Size is the size of Value as last counted in its owner's total.
	Size int
}

// Table is an ordered set of records, unique by (position, key). The zero value is an empty table.
// It supports one writer or many readers, but its snapshots may be read concurrently with writes. A
// Table must not be copied.
type Table struct {
	root        node
	size        int
	epochs      Epochs
	writes      uint64      // incremented by every write; invalidates cursors
	moves       uint64      // incremented by writes that move nodes; invalidates probes
	log         *UndoLog    // may be nil
	checkpoints *Checkpoint // newest checkpoint that needs old records, or nil

	// logged and oldAt describe the changes since the log began, if logMark is current.
	logMark uint64
	oldAt   uint32 // index of the table's oldRecords or oldPages in the log, or 0
	logged  uint8  // up to maxListedChanges
	// Substitutes marks a table whose records may have another form on each replica; see UndoLog.DataLen.
	Substitutes bool

	// In a snapshot, source is the original table and last is the newest visible epoch. source is
	// nil after Release.
	frozen bool // set in snapshots; writes panic
	source *Table
	last   uint64
}

// New returns an empty table.
func New() *Table { return &Table{} }

// Get returns the record at (pos, key). It does not allocate.
func (t *Table) Get(pos uint64, key []byte) (r Record, ok bool) {
	n, s := &t.root, fullSpan
	for n.in != nil {
		n = &n.in.children[n.in.child(pos, key, &s)]
	}
	i, ok := n.find(pos, key, s)
	if ok {
		r = n.record(i)
	}
	return r, ok
}

// Len returns the number of records.
func (t *Table) Len() int { return t.size }

// Snapshot returns an immutable copy of t in constant time. Any goroutine may read it while t is
// being written; writing to it panics. Until the snapshot is released, t copies each node before
// first modifying it. A snapshot that is never released keeps that overhead in place, but is still
// garbage collected.
func (t *Table) Snapshot() *Table {
	if t.frozen { // a second snapshot would share nodes with t, so t could never be released safely
		panic("dict: snapshot of a snapshot")
	}
	return &Table{root: t.root, size: t.size, frozen: true, source: t, last: t.epochs.Copy()}
}

// Release lets the source table modify the snapshot's nodes in place. The snapshot must have no
// readers. Only the source's writer may call Release. It is idempotent.
func (t *Table) Release() {
	if t.source != nil {
		t.source.epochs.Release(t.last)
		t.source, t.root, t.size = nil, node{}, 0
	}
}

// Ascend calls fn in order for each record whose position is >= from, until fn returns false. fn
// must not modify the table.
func (t *Table) Ascend(from uint64, fn func(pos uint64, r Record) bool) {
	t.root.ascend(from, fullSpan, fn)
}

func (n *node) ascend(from uint64, s span, fn func(pos uint64, r Record) bool) bool {
	if n.in == nil {
		for i := n.firstSlot(from, s); i < int(n.n); i++ {
			if !fn(n.pos(i), n.record(i)) {
				return false
			}
		}
		return true
	}
	for i := n.in.child(from, nil, &s); i < len(n.in.children); i++ {
		if !n.in.children[i].ascend(from, s, fn) {
			return false
		}
	}
	return true
}

// CountRange returns the number of records with from <= position < to, in O(log n).
func (t *Table) CountRange(from, to uint64) int {
	if to <= from {
		return 0
	}
	return t.rank(to) - t.rank(from)
}

// rank returns the number of records whose position is below pos.
func (t *Table) rank(pos uint64) int {
	n, before, s := &t.root, 0, fullSpan
	for n.in != nil {
		i := n.in.child(pos, nil, &s)
		for _, c := range n.in.counts[:i] {
			before += c
		}
		n = &n.in.children[i]
	}
	return before + n.firstSlot(pos, s)
}

// At returns the record with the given zero-based rank, in O(log n).
func (t *Table) At(rank int) (pos uint64, r Record, ok bool) {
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
		n = &n.in.children[i]
	}
	return n.pos(rank), n.record(rank), true
}

// Min returns the first record.
func (t *Table) Min() (pos uint64, r Record, ok bool) { return t.At(0) }
