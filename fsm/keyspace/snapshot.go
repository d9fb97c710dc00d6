package keyspace

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/raftkv/raftkv/fsm/internal/base/cold"
	"github.com/raftkv/raftkv/fsm/internal/base/dict"
	"github.com/raftkv/raftkv/fsm/search/schema"
)

// Snapshot is a point-in-time view of a Space. Any goroutine may read it while the Space is
// modified.
type Snapshot struct {
	dbs        []frozenDatabase // sorted by number
	counter    uint64
	wallOffset int64
	space      *Space // nil after Release
	last       uint64 // newest object epoch in the snapshot
	mask       *slotMask
	catalog    *schema.Catalog
	tier       *cold.Store
	singlePass bool
	timedStubs bool // the cluster version allows Stub.Times
}

type frozenDatabase struct {
	number            int
	keys              *dict.Checkpoint
	created           creations
	base, swapVersion uint64
}

// Item is a key as stored in a snapshot.
type Item struct {
	Key      []byte
	Type     byte
	Value    []byte     // an inline string
	Long     Text       // a string longer than InlineMax
	Members  Collection // any other type
	Stub     *Stub      // in place of the three fields above; see Snapshot.EachLocal
	ExpireAt Deadline
	Version  uint64
}

// Snapshot returns a snapshot of s, in time independent of the number of keys.
func (s *Space) Snapshot() *Snapshot { return s.SnapshotWith(nil) }

// SnapshotWith is like Snapshot but takes a lock that excludes the writer, which makes the snapshot
// cost the writer far less time and memory. Snapshot.Each acquires the lock periodically, so its
// caller must not hold it.
func (s *Space) SnapshotWith(lock dict.Lock) *Snapshot {
	snap := &Snapshot{counter: s.counter, wallOffset: s.wallOffset, mask: s.mask, catalog: s.catalog, tier: s.tier, space: s, last: s.epochs.Copy()}
	snap.timedStubs = s.spillsExpiring
	freeze := func(db int, d *database) {
		f := frozenDatabase{number: db, keys: d.keys.Checkpoint(lock), base: d.base, swapVersion: d.swapVersion}
		if db <= BaseDatabases { // the first database beyond the base has the buckets of all
			f.created = slices.Clone(s.created[db])
		}
		snap.dbs = append(snap.dbs, f)
	}
	for _, d := range s.dbs[:BaseDatabases] {
		freeze(d.number, d)
	}
	if _, exists := s.search(BaseDatabases); !exists && s.created[BaseDatabases] != nil {
		freeze(BaseDatabases, s.newDatabase(BaseDatabases))
	}
	for _, d := range s.dbs[BaseDatabases:] {
		if d.number == BaseDatabases || d.keys.Len() > 0 || d.swapVersion != 0 {
			freeze(d.number, d)
		}
	}
	return snap
}

// SinglePass declares that, from now on, Each will be called at most once per database, so the
// snapshot can release each key after visiting it.
func (s *Snapshot) SinglePass() { s.singlePass = true }

// Release frees the snapshot. Until then, the Space copies shared data before modifying it. Only
// the Space's writer may call Release. Further calls do nothing.
func (s *Snapshot) Release() {
	if s.space == nil {
		return
	}
	s.space.epochs.Release(s.last)
	s.space = nil
	for i := range s.dbs {
		s.dbs[i].keys.Release()
	}
}

// ErrAbandoned is the result of Each after Abandon.
var ErrAbandoned = errors.New("the snapshot was abandoned because this node is short of memory")

// Abandon frees the old data of a snapshot from SnapshotWith, which may have readers. Values that they have
// already obtained stay valid until Release. Only the Space's writer may call Abandon.
func (s *Snapshot) Abandon() {
	for i := range s.dbs {
		s.dbs[i].keys.Abandon()
	}
}

// OnCopy sets a function that is called whenever a write to a collection copies a shared page, and before
// a key is replaced or deleted while a snapshot is open. It may abandon snapshots and clear Mirrors.
func (s *Space) OnCopy(fn func()) { s.workspace.Cursor.OnCopy = fn }

func (s *Space) beforeKeyWrite() {
	if !s.epochs.Owns(0) && s.workspace.Cursor.OnCopy != nil {
		s.workspace.Cursor.OnCopy()
	}
}

// OnShrink sets a function that is called whenever a deletion replaces a page by a smaller one. It must not
// use s.
func (s *Space) OnShrink(fn func()) {
	s.workspace.Cursor.OnShrink = fn
	for _, d := range s.dbs {
		d.cursor.OnShrink = fn
	}
}

// checkLive panics if the snapshot was released, because its data may be changing.
func (s *Snapshot) checkLive() {
	if s.space == nil {
		panic("keyspace: use of released snapshot")
	}
}

// Databases returns the numbers of the databases that have state to store.
func (s *Snapshot) Databases() []int {
	s.checkLive()
	var dbs []int
	for i := range s.dbs {
		if d := &s.dbs[i]; d.keys.Len() > 0 || len(d.created) > 0 || d.base != 0 || d.swapVersion != 0 {
			dbs = append(dbs, d.number)
		}
	}
	return dbs
}

// db returns one of the Databases, or a base database.
func (s *Snapshot) db(db int) *frozenDatabase {
	s.checkLive()
	i, _ := slices.BinarySearchFunc(s.dbs, db, func(d frozenDatabase, db int) int { return d.number - db })
	return &s.dbs[i]
}

// Len returns the number of keys that Each visits in db.
func (s *Snapshot) Len(db int) int { return s.db(db).keys.Len() }

// Each calls fn for every key in db, in position order, and stops at the first error. The item's
// slices and members are valid only during the call.
func (s *Snapshot) Each(db int, fn func(Item) error) error { return s.EachLocal(db, nil, fn) }

// EachLocal is like Each, but reports a cold value as a Stub if kept, which may be nil, can keep its file.
func (s *Snapshot) EachLocal(db int, kept cold.Checkpoint, fn func(Item) error) error {
	var err error
	var stub Stub
	var reused inlinables
	keys := s.db(db).keys
	walk := keys.Ascend
	if s.singlePass {
		walk = keys.Drain
	}
	var scan func(cold.Ref) []byte
	if s.tier != nil {
		scan = s.tier.Scanner()
	}
	ok := walk(func(_ uint64, r dict.Record) bool {
		e := s.space.entryOf(r)
		if scan != nil {
			if kept != nil && stub.set(r) && (stub.Times == nil || s.timedStubs) && kept.Keep(stub.Ref.File) {
				m := e.meta()
				err = fn(Item{Key: e.key, Type: byte(e.Type()), Stub: &stub, ExpireAt: m.expireAt, Version: m.version})
				return err == nil
			}
			e = e.loaded(scan)
		}
		err = fn(e.item(&reused))
		return err == nil
	})
	if !ok {
		return ErrAbandoned
	}
	return err
}

// Tier returns the cold values of the snapshot, or nil without tiering.
func (s *Snapshot) Tier() *cold.Store { return s.tier }

// item returns e as an Item. An inline collection is taken from reused.
func (e Entry) item(reused *inlinables) Item {
	m := e.meta()
	it := Item{Key: e.key, Type: byte(e.Type()), ExpireAt: m.expireAt, Version: m.version}
	text, isText := e.Text()
	switch {
	case text.long != nil: // up to 512 MiB, so leave it in chunks
		it.Long = text
	case isText:
		it.Value = text.short
	case e.obj == nil:
		it.Members = reused.open(e.space, e.Type(), slices.Clip(e.inline()))
	default:
		it.Members = e.object().(Collection)
	}
	return it
}

// Special bucket numbers, which EachCreation uses to report a database's minimum key versions.
const (
	WholeDatabase = -1          // minimum version of all keys, present or absent
	PresentKeys   = 2 * buckets // minimum version of present keys
)

// EachCreation calls fn with the version of the most recent key creation in each bucket of db, and
// stops at the first error.
func (s *Snapshot) EachCreation(db int, fn func(bucket int, version uint64) error) error {
	d := s.db(db)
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
	if d.swapVersion != 0 {
		return fn(PresentKeys, d.swapVersion)
	}
	return nil
}

// Counter returns the last version assigned.
func (s *Snapshot) Counter() uint64 { return s.counter }

// WallOffset returns wall-clock time minus log time, in milliseconds.
func (s *Snapshot) WallOffset() int64 { return s.wallOffset }

// SetCounter restores what Snapshot.Counter returned.
func (s *Space) SetCounter(n uint64) { s.counter = n }

// Stored returns the number of visible keys in db, including expired keys.
func (s *Space) Stored(db int) int { return s.db(db).visibleLen() }

// Counter returns the last version assigned.
func (s *Space) Counter() uint64 { return s.counter }

// LoadCreation restores a bucket reported by Snapshot.EachCreation.
func (s *Space) LoadCreation(db, bucket int, version uint64) error {
	switch {
	case db < 0 || db >= MaxDatabases:
		return fmt.Errorf("invalid database %d in creation versions", db)
	case bucket == WholeDatabase:
		s.open(db).base = version
	case bucket == PresentKeys:
		s.open(db).swapVersion = version
	case bucket < 0 || bucket >= buckets:
		return fmt.Errorf("invalid creation bucket %d", bucket)
	default:
		s.recordInBucket(s.creationsOf(db), uint64(bucket), version)
	}
	return nil
}

// LoadItem restores a key reported by Snapshot.Each, possibly of another Space. Strings are copied
// (long ones copy-on-write), but a collection must come from a Loader of s.
func (s *Space) LoadItem(db int, it Item) error {
	if db < 0 || db >= MaxDatabases {
		return fmt.Errorf("invalid database %d", db)
	}
	c, err := s.contentOf(&it, &s.scratch)
	if err != nil {
		return err
	}
	if it.Long.long != nil && Type(it.Type) == String {
		c.obj.Value = it.Long.long.Clone()
	}
	s.open(db).put(place{pos: s.position(it.Key)}, it.Key, c)
	return nil
}

// contentOf checks an item and returns what to store for it, without copying its value, except that an
// inline collection is encoded in buf.
func (s *Space) contentOf(it *Item, buf *[]byte) (c content, err error) {
	if err := it.check(); err != nil {
		return c, err
	}
	c.version, c.expireAt, c.kind = it.Version, it.ExpireAt, Type(it.Type)
	switch {
	case Type(it.Type) != String:
		if it.Members == nil || it.Members.Type() != Type(it.Type) {
			return c, fmt.Errorf("unknown value type %d", it.Type)
		}
		c.inline, c.obj = s.inlineOrObject(it.Members, buf)
	case it.Long.long != nil:
		c.obj = &object{Value: it.Long.long, Epoch: s.epochs.Now(), Size: it.Long.long.Size()}
	default:
		c.inline = it.Value
	}
	return c, nil
}

// check returns an error if the item cannot be stored. It ignores Members.
func (it *Item) check() error {
	switch {
	case it.ExpireAt == math.MinInt64:
		return fmt.Errorf("invalid deadline %d", it.ExpireAt)
	case it.Version > maxVersion:
		return fmt.Errorf("version %d is out of range", it.Version)
	case it.Long.long != nil && it.Long.Len() <= InlineMax:
		return fmt.Errorf("long string has only %d bytes", it.Long.Len())
	case len(it.Value) > InlineMax:
		return fmt.Errorf("inline string of %d bytes is too long", len(it.Value))
	}
	return nil
}

// Exists reports whether an item from Each is live at log time now. Snapshots include hidden keys,
// and expired keys that were not yet removed.
func (s *Snapshot) Exists(it Item, now int64) bool {
	if s.mask.hides(it.Key) || it.ExpireAt != 0 && it.ExpireAt.byLog(s.wallOffset) <= now {
		return false
	}
	h, expiring := it.Members.(Expiring)
	return !expiring || h.Count(now) > 0
}

// ByWall converts d to wall-clock time. It returns 0 for no deadline.
func (s *Snapshot) ByWall(d Deadline) int64 {
	if d == 0 {
		return 0
	}
	return d.byWall(s.wallOffset)
}
