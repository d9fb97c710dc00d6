package dict

// Checkpoint is a table at one point in time, for being read in order while the table is
// written. A Snapshot makes the writer copy a whole page for each record that changes. A
// Checkpoint only keeps the old record, and reads all others from the table itself. So it
// needs the table's lock, for a short time and again and again.
type Checkpoint[P any] struct {
	lock Lock
	size int
	// least is how many bytes of pages are read at least each time the lock is held.
	least int

	// The fields below are guarded by lock. Drain changes them with the readers' lock, which is
	// enough because nobody else reads the checkpoint then.
	table *Table[P]      // the table, or after freeze a snapshot of it; nil after the release
	older *Checkpoint[P] // the next in the table's list
	// before has what each changed record was: a byte that says whether it was present, and
	// its data.
	before Table[P]
	at     Cursor[P] // in before
	// Records below the position from have been drained, so their changes do not matter.
	from     uint64
	draining bool
}

// Lock keeps a table's writer out while it is held.
type Lock interface {
	Lock()
	Unlock()
}

type noLock struct{}

func (noLock) Lock()   {}
func (noLock) Unlock() {}

// The first byte of a record's data in Checkpoint.before.
var wasAbsent, wasPresent = []byte{0}, []byte{1}

// mostOpen is for how many checkpoints a table keeps old records. Each costs every write a
// search. Older ones are frozen, so those that are never released do not add up.
const mostOpen = 4

// Checkpoint returns the table as it is now, in constant time. Only the table's writer may call
// it. Any goroutine may read the result, but not while it holds lock. With a nil lock, the
// checkpoint costs the writer as much as a Snapshot.
func (t *Table[P]) Checkpoint(lock Lock) *Checkpoint[P] {
	c := &Checkpoint[P]{lock: lock, size: t.size, least: leastStride, table: t}
	if lock == nil {
		c.lock = noLock{}
	}
	if lock == nil || t.size == 0 {
		c.table = t.Snapshot()
		return c
	}
	c.older, t.open = t.open, c
	t.freeze(mostOpen)
	return c
}

// freeze gives all checkpoints but the newest keep a snapshot in place of the table. Together
// with the old records that they have, it shows the same.
func (t *Table[P]) freeze(keep int) {
	link := &t.open
	for ; *link != nil && keep > 0; keep-- {
		link = &(*link).older
	}
	for *link != nil {
		c := *link
		*link, c.older, c.table = c.older, nil, t.Snapshot()
	}
}

// Len is the number of records.
func (c *Checkpoint[P]) Len() int { return c.size }

// Ascend calls fn for each record in order, until fn returns false. fn runs without the lock. The
// record's slices are valid only during the call.
func (c *Checkpoint[P]) Ascend(fn func(pos uint64, r Record[P]) bool) { c.read(false, fn) }

// Drain is Ascend for the last time: what has been read is forgotten, and its changes cost the
// writer nothing any more. Nobody else may read the checkpoint meanwhile. Reading it later panics.
func (c *Checkpoint[P]) Drain(fn func(pos uint64, r Record[P]) bool) { c.read(true, fn) }

// Release says that nobody reads the checkpoint any more. Only the table's writer may call it. A
// second call does nothing.
func (c *Checkpoint[P]) Release() {
	if c.table == nil {
		return
	}
	for link := &c.table.open; *link != nil; link = &(*link).older {
		if *link == c {
			*link = c.older
			break
		}
	}
	c.table.Release() // if it is a snapshot
	c.table, c.older, c.before, c.at = nil, nil, Table[P]{}, Cursor[P]{}
}

// forget drops the old records below a position, which Drain has reached.
func (c *Checkpoint[P]) forget(pos uint64) {
	c.from = pos
	c.at.DropFirst(&c.before, c.before.rank(pos))
}

// preserve gives the record at the cursor, or that there is none, to the checkpoints that still
// need it, before it changes. deleting says that it is about to be deleted.
func (c *Cursor[P]) preserve(key []byte, deleting bool) {
	for open := c.t.open; open != nil; open = open.older {
		at := &open.at
		switch {
		case c.pos < open.from:
		case at.Seek(&open.before, c.pos, key, nil):
			// Keys that come and go must leave nothing behind.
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

// present says whether a record of Checkpoint.before stands for one that was there.
func present[P any](r Record[P]) bool { return r.Data[0] == wasPresent[0] }
