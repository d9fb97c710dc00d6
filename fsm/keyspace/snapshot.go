package keyspace

import (
	"fmt"
	"math"

	"github.com/raftkv/raftkv/fsm/internal/dict"
)

// Snapshot is a space at one point in time. Any goroutine may read it while the space
// changes.
type Snapshot struct {
	dbs     [Databases]frozen
	counter uint64
	ahead   int64
	of      *Space // nil after the release
	last    uint64 // the last epoch of objects that it shows
	once    bool   // see Once
}

// frozen is a database in a snapshot.
type frozen struct {
	keys          *dict.Checkpoint[object]
	created       []uint64
	base, arrived uint64
}

// Item is a key as snapshots store it.
type Item struct {
	Key      []byte
	Type     byte
	Value    []byte     // a short string
	Long     Text       // a string of more than InlineMax bytes
	Members  Collection // the value of every other type
	ExpireAt Deadline
	Version  uint64
}

// Snapshot returns the space as it is now. The time this takes does not depend on the
// number of keys.
func (s *Space) Snapshot() *Snapshot { return s.SnapshotWith(nil) }

// SnapshotWith is Snapshot for a space with a lock that keeps its writer out. Such a snapshot costs
// the writer far less time and memory. Each takes the lock from time to time, so its caller must not
// hold it.
func (s *Space) SnapshotWith(lock dict.Lock) *Snapshot {
	snap := &Snapshot{counter: s.counter, ahead: s.ahead, of: s, last: s.epochs.Copy()}
	for i, d := range s.dbs {
		snap.dbs[i] = frozen{
			keys:    d.keys.Checkpoint(lock),
			created: append([]uint64(nil), d.created...), // 128 KiB at most
			base:    d.base,
			arrived: d.arrived,
		}
	}
	return snap
}

// Once says that Each will be called only once more for each database. From then on the snapshot
// lets go of each key that it has shown.
func (s *Snapshot) Once() { s.once = true }

// Release says that nobody reads the snapshot any more. Until then, the space has to copy
// what the snapshot shows before it changes it. Only the space's writer may call it.
// Without a release everything works, but slower. A second call does nothing.
func (s *Snapshot) Release() {
	if s.of == nil {
		return
	}
	s.of.epochs.Release(s.last)
	s.of = nil
	for i := range s.dbs {
		s.dbs[i].keys.Release()
	}
}

// use panics if the snapshot was released, because its data may be changing: a crash is
// better than a wrong snapshot.
func (s *Snapshot) use() {
	if s.of == nil {
		panic("keyspace: a released snapshot is read")
	}
}

// Databases returns the numbers of the databases that have anything to store.
func (s *Snapshot) Databases() []int {
	s.use()
	var dbs []int
	for i := range s.dbs {
		if d := &s.dbs[i]; d.keys.Len() > 0 || len(d.created) > 0 || d.base != 0 || d.arrived != 0 {
			dbs = append(dbs, i)
		}
	}
	return dbs
}

// Len is the number of keys that Each shows in a database.
func (s *Snapshot) Len(db int) int {
	s.use()
	return s.dbs[db].keys.Len()
}

// Each calls fn for every key of a database, in the order of their positions,
// until fn returns an error, which it returns. The item's slices are valid only
// during the call.
func (s *Snapshot) Each(db int, fn func(Item) error) error {
	s.use()
	var err error
	walk := s.dbs[db].keys.Ascend
	if s.once {
		walk = s.dbs[db].keys.Drain
	}
	walk(func(_ uint64, r dict.Record[object]) bool {
		e := entryOf(r)
		m := e.head()
		it := Item{Key: r.Key, Type: byte(e.Type()), ExpireAt: m.expireAt, Version: m.version}
		text, isText := e.Text()
		switch {
		case text.long != nil: // it may have half a gigabyte, so it stays in pieces
			it.Long = text
		case isText:
			it.Value = text.short
		default:
			it.Members = e.obj.value.(Collection)
		}
		err = fn(it)
		return err == nil
	})
	return err
}

// Two numbers that are no buckets: no key of the database has a lower version.
const (
	WholeDatabase = -1          // present or absent
	PresentKeys   = 2 * buckets // present
)

// EachCreation calls fn for the versions of the last creations in the buckets of a
// database, until fn returns an error, which it returns.
func (s *Snapshot) EachCreation(db int, fn func(bucket int, version uint64) error) error {
	s.use()
	d := &s.dbs[db]
	if d.base != 0 {
		if err := fn(WholeDatabase, d.base); err != nil {
			return err
		}
	}
	for bucket, version := range d.created {
		if version != 0 {
			if err := fn(bucket, version); err != nil {
				return err
			}
		}
	}
	if d.arrived != 0 {
		return fn(PresentKeys, d.arrived)
	}
	return nil
}

// Counter is the last version given out.
func (s *Snapshot) Counter() uint64 { return s.counter }

// Ahead is how far the wall clock was ahead of the log's.
func (s *Snapshot) Ahead() int64 { return s.ahead }

// SetCounter restores what Snapshot.Counter returned.
func (s *Space) SetCounter(n uint64) { s.counter = n }

// Stored is how many keys of a database are stored, with expired ones.
func (s *Space) Stored(db int) int { return s.dbs[db].keys.Len() }

// Counter is the last version given out.
func (s *Space) Counter() uint64 { return s.counter }

// LoadCreation restores what EachCreation showed.
func (s *Space) LoadCreation(db, bucket int, version uint64) error {
	switch {
	case db < 0 || db >= Databases:
		return fmt.Errorf("creations of database %d", db)
	case bucket == WholeDatabase:
		s.dbs[db].base = version
	case bucket == PresentKeys:
		s.dbs[db].arrived = version
	case bucket < 0 || bucket >= buckets:
		return fmt.Errorf("creations of bucket %d", bucket)
	default:
		s.dbs[db].noteCreation(uint64(bucket), version)
	}
	return nil
}

// LoadItem restores a key that Each showed. It does not keep the item, except that a long
// string shares its bytes until they are changed. So the item may come from a Snapshot of
// another Space. But a collection must belong to this Space and come from its Loader.
func (s *Space) LoadItem(db int, it Item) error {
	if err := it.check(db); err != nil {
		return err
	}
	var obj *object
	inline := it.Value
	switch {
	case Type(it.Type) != String:
		if it.Members == nil || it.Members.Type() != Type(it.Type) {
			return fmt.Errorf("value of unknown type %d", it.Type)
		}
		obj, inline = &object{value: it.Members, epoch: s.epochs.Now(), size: it.Members.Size()}, nil
	case it.Long.long != nil:
		r := it.Long.long
		obj, inline = &object{value: r.Clone(), epoch: s.epochs.Now(), size: r.Size()}, nil
	}
	m := meta{version: it.Version, expireAt: it.ExpireAt}
	s.dbs[db].load(s.position(it.Key), it.Key, content{m, inline, obj})
	return nil
}

// check returns an error if an item cannot be stored in a database. It does not look at Members.
func (it *Item) check(db int) error {
	switch {
	case db < 0 || db >= Databases:
		return fmt.Errorf("key of database %d", db)
	case it.ExpireAt == math.MinInt64:
		return fmt.Errorf("expiry time %d", it.ExpireAt)
	case it.Version > maxVersion:
		return fmt.Errorf("version %d", it.Version)
	case it.Long.long != nil && it.Long.Len() <= InlineMax:
		return fmt.Errorf("long string of %d bytes", it.Long.Len())
	case len(it.Value) > InlineMax:
		return fmt.Errorf("string of %d bytes in one piece", len(it.Value))
	}
	return nil
}

// load is put for keys that usually come in the table's own order.
func (d *database) load(pos uint64, key []byte, c content) {
	if !d.at.SeekEnd(d.keys, pos, key) {
		d.put(place{pos: pos}, key, c)
		return
	}
	c.measure()
	var h head
	b := h.set(c.meta)
	d.at.Put(key, b, c.inline, c.obj)
	d.bytes += c.size(key, b)
	d.reschedule(key, meta{}, c.meta)
}
