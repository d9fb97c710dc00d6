package dict

// Checkpoint is a point-in-time view of a table that can be iterated while the table is being
// written. Unlike a Snapshot, which makes the writer copy a whole page per changed record, it saves
// only the old record and reads unchanged records from the live table. In exchange, the reader
// repeatedly takes the table's lock for short periods.
type Checkpoint struct {
	lock Lock
	size int
	// minStride is the minimum number of page bytes copied per lock acquisition.
	minStride int

	// The fields below are guarded by lock. Drain modifies them under the read lock, which is safe
	// because it is the checkpoint's only reader.
	table *Table      // the live table, or a snapshot once frozen; nil once released
	older *Checkpoint // next in the table's list of open checkpoints
	// before holds the old version of each changed record: a presence byte, then the data.
	before Table
	cursor Cursor // cursor into before
	// Records at positions below this one have been drained and no longer need to be preserved.
	from      uint64
	draining  bool
	abandoned bool
}

// Lock excludes a table's writer while held.
type Lock interface {
	Lock()
	Unlock()
}

type noLock struct{}

func (noLock) Lock()   {}
func (noLock) Unlock() {}

// Presence bytes in Checkpoint.before.
var wasAbsent, wasPresent = []byte{0}, []byte{1}

// maxOpenCheckpoints limits the number of checkpoints for which a table preserves old records,
// since each adds a search to every write. Older checkpoints are switched to snapshots, so leaked
// checkpoints do not slow writes.
const maxOpenCheckpoints = 4

// Checkpoint captures the table in constant time. Only the writer may call it. Any goroutine may
// read the result, but must not hold lock while doing so. With a nil lock, the checkpoint is as
// expensive for the writer as a Snapshot.
func (t *Table) Checkpoint(lock Lock) *Checkpoint {
	c := &Checkpoint{lock: lock, size: t.size, minStride: minStrideBytes, table: t}
	if lock == nil {
		c.lock = noLock{}
	}
	if lock == nil || t.size == 0 {
		c.table = t.Snapshot()
		return c
	}
	c.older, t.checkpoints = t.checkpoints, c
	t.freeze(maxOpenCheckpoints)
	return c
}

// freeze detaches checkpoints from the live table by giving each a snapshot of it, which does not
// change their contents. keep is the number of most recent checkpoints to leave attached.
func (t *Table) freeze(keep int) {
	link := &t.checkpoints
	for ; *link != nil && keep > 0; keep-- {
		link = &(*link).older
	}
	for *link != nil {
		c := *link
		*link, c.older, c.table = c.older, nil, t.Snapshot()
	}
}

// Len returns the number of records.
func (c *Checkpoint) Len() int { return c.size }

// Ascend calls fn for each record in order, until fn returns false. fn runs without the lock. The
// record's slices are valid only during the call. ok is false if Abandon has cut the read short.
func (c *Checkpoint) Ascend(fn func(pos uint64, r Record) bool) (ok bool) {
	return c.read(false, fn)
}

// Drain is like Ascend but discards records once read, so the writer no longer has to preserve
// them. There must be no concurrent readers, and any later read panics.
func (c *Checkpoint) Drain(fn func(pos uint64, r Record) bool) (ok bool) {
	return c.read(true, fn)
}

// Abandon is like Release, but a checkpoint with a lock may have readers, which then fail.
func (c *Checkpoint) Abandon() {
	c.Release()
	c.abandoned = true
}

// Release frees the checkpoint, which must have no readers. Only the writer may call it. It is
// idempotent.
func (c *Checkpoint) Release() {
	if c.table == nil {
		return
	}
	for link := &c.table.checkpoints; *link != nil; link = &(*link).older {
		if *link == c {
			*link = c.older
			break
		}
	}
	c.table.Release() // no-op unless frozen
	c.table, c.older, c.before, c.cursor = nil, nil, Table{}, Cursor{}
}

// discardBelow drops the saved records below pos, which Drain has passed.
func (c *Checkpoint) discardBelow(pos uint64) {
	c.from = pos
	c.cursor.DropFirst(&c.before, c.before.rank(pos))
}

// preserve saves the record at the cursor, or its absence, in every checkpoint that still needs it.
// It must run before the record changes.
func (c *Cursor) preserve(key []byte, deleting bool) {
	for open := c.t.checkpoints; open != nil; open = open.older {
		at := &open.cursor
		switch {
		case c.pos < open.from:
		case at.Seek(&open.before, c.pos, key, nil):
			// A key created and then deleted must not leave a marker behind.
			if deleting && !present(at.Record()) {
				at.Delete()
			}
		case c.found:
			data, ref := c.Data()
			at.Put(key, wasPresent, data, ref)
		default:
			at.Put(key, wasAbsent, nil, nil)
		}
	}
}

// present reports whether a record in Checkpoint.before existed at checkpoint time.
func present(r Record) bool { return r.Data[0] == wasPresent[0] }
