// Package keyspace stores the databases: keys with typed values, deadlines and versions. A View
// reads at one instant; a Txn also writes. The package knows no collection types, commands, clocks or
// locks: the caller supplies Types, time and randomness, and must not read while a Txn writes, except
// from a Snapshot. See DESIGN.md.
package keyspace

import (
	"bytes"
	"encoding/binary"

	"github.com/raftkv/raftkv/fsm/backlog"
	"github.com/raftkv/raftkv/fsm/internal/base/cold"
	"github.com/raftkv/raftkv/fsm/internal/base/dict"
	"github.com/raftkv/raftkv/fsm/search/schema"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/bigcopy"
)

// Instant is the time at which a View reads, in Unix milliseconds.
type Instant struct {
	// Logged is the log time: the clock carried by Raft log entries, which is equal on all replicas
	// at a given index. A key has expired if its deadline is at or before Logged.
	Logged int64
	// Now is the reader's current time, from which remaining TTLs are computed. It is never before
	// Logged.
	Now int64
}

// Space holds all databases.
type Space struct {
	// dbs is sorted by number. It has the base databases, and the others from their first use; see databases.go.
	dbs       []*database
	unused    *database // stands for any other database, and is never written
	databases int       // the number that clients may use
	schedule  schedule
	mirror    *Mirror // if the Space is a Mirror's copy, whose dbs has only the base databases
	// created holds the creation buckets of each base database, and then those that all others share.
	created   [BaseDatabases + 1]creations
	usage     usage // the sum over dbs
	fullSizes bool  // see SetInlineSizes
	hasher    dict.Hasher
	// counter is the last version assigned. It is always even; see version.go.
	counter   uint64
	epochs    dict.Epochs     // copy-on-write epochs of objects
	workspace *dict.Workspace // shared by all collections; only the writer changes it
	types     *Types
	configs   *configs
	catalog   *schema.Catalog
	offline   bool
	// wallOffset is wall-clock time minus log time, in milliseconds; see wall.go.
	wallOffset int64
	// fieldExpiries counts the deadlines set on hash fields.
	fieldExpiries int
	// counts and changed are statistics; see counts.go.
	counts  Counts
	changed bool
	// lastStore holds the classes of the notifications that NotifyOverwrite emits.
	lastStore Class
	// scratch holds a copy of a value that moves within a table.
	scratch []byte
	// prefetch is the memory of Txn.Prefetched, or nil before its first call.
	prefetch *Prefetch
	drafts   drafts
	// log and savepoint hold the state for Undo; see undo.go.
	log       dict.UndoLog
	savepoint savepoint
	cloned    int64 // bytes that clones have copied, by Value.CloneCost; differs between replicas
	// written and shared are the byte counts returned by Written and Shared.
	written        int
	shared         int
	writtenBefore  int64  // the sum of written over all calls of ResetWritten
	signalsVersion uint64 // see SetSignalsVersion
	tierState
	slotState // zero unless the cluster is sharded; see slots.go
	// The remaining fields collect output for observers, and are zero if there are none.
	events    *Events
	signals   *Signals
	notified  *Events
	classes   Class
	effects   *Effects
	accessLog AccessLog
	watcher   Watcher
	losses    *Losses // set only during a salvage
}

type database struct {
	number int
	space  *Space
	keys   *dict.Table
	cursor dict.Cursor // the writer's cursor in keys
	// logDeadlines indexes keys by their log-time deadline, including hashes whose fields all
	// expire. wallDeadlines indexes keys by their wall-clock deadline.
	logDeadlines, wallDeadlines deadlineIndex
	// dualDeadlines lists the hashes that are in both indexes above, so that they are not counted
	// twice. It is ordered like logDeadlines, with the wall-clock deadline as data.
	dualDeadlines deadlineIndex
	// fieldDeadlines indexes hashes by their earliest field deadline.
	fieldDeadlines deadlineIndex
	// labels indexes the Labeled collections.
	labels labelIndex
	totals
	cold coldTotals
	// lost holds positions in Losses.all. It is nil outside a salvage.
	lost *dict.Table
	// savedTotals holds the totals at Begin, if logMark is current.
	savedTotals totals
	logMark     uint64
}

// totals holds the scalar state of a database. Call saveTotals before changing it.
type totals struct {
	// fieldsOnly counts the keys in logDeadlines that have no deadline of their own.
	fieldsOnly int
	// base is a lower bound on the versions of all keys, present or absent: the version of the last
	// SWAPDB before feature.PreciseSwap.
	base uint64
	// swapVersion is a lower bound on the versions of present keys: the version of the last SWAPDB.
	swapVersion uint64
	// usage is the sum over all keys.
	usage usage
	// hidden is never nil.
	hidden *hiddenCache
}

// New returns an empty Space. hashKey is the secret for hashing keys, and must be equal on all
// replicas.
func New(types *Types, hashKey [16]byte) *Space {
	s := &Space{hasher: dict.NewHasher(hashKey), types: types, configs: types.defaults}
	s.workspace, s.log.DataLen = &dict.Workspace{Hasher: s.hasher}, hotDataLen
	s.databases = BaseDatabases
	for i := range BaseDatabases {
		s.dbs = append(s.dbs, s.newDatabase(i))
	}
	s.unused = s.newDatabase(-1)
	return s
}

func (s *Space) newDatabase(number int) *database {
	d := &database{number: number, space: s, keys: dict.New(), logDeadlines: newDeadlineIndex(), wallDeadlines: newDeadlineIndex(), dualDeadlines: newDeadlineIndex(), fieldDeadlines: newDeadlineIndex()}
	d.labels.Table, d.hidden = dict.New(), new(hiddenCache)
	for _, t := range d.tables() {
		t.Track(&s.log)
	}
	d.cursor.OnShrink, d.keys.Substitutes = s.workspace.Cursor.OnShrink, true
	return d
}

// View returns a reader of one database at an instant.
func (s *Space) View(db int, at Instant) *View {
	v := new(View)
	v.Reset(s, db, at)
	return v
}

// Reset reinitializes v as Space.View would.
func (v *View) Reset(s *Space, db int, at Instant) {
	found := v.found
	if s != v.space {
		found = nil
	}
	*v = View{space: s, index: db, at: at, found: found}
}

// Txn returns a Txn that writes to db at log time now. Its commands derive their random numbers
// from seed.
func (s *Space) Txn(db int, now int64, seed uint64) *Txn {
	t := &Txn{View: View{space: s, index: db, at: Instant{Logged: now, Now: now}, Seed: seed, effects: s.effects}}
	if s.classes&Misses != 0 {
		t.Missed = func(db int, key []byte) { t.NotifyIn(db, Misses, "keymiss", key) }
	}
	return t
}

// Stats holds the INFO statistics of one database.
type Stats struct {
	DB   int
	Keys int // live keys
	// Expires counts the live keys with a deadline. It undercounts until fully expired hashes are
	// removed.
	Expires int
	AvgTTL  int64 // sampled mean time to live, in milliseconds
	Due     int   // expired keys not yet removed
	// TimedHashes counts the stored hashes that have a field with a deadline.
	TimedHashes int
}

// Stats returns the statistics of db at log time now.
func (s *Space) Stats(db int, now int64) Stats {
	d := s.db(db)
	due, counts := d.visibleDue(now), d.visibleDeadlines()
	st := Stats{DB: db, Keys: d.visibleLen() - due, Expires: max(0, counts.expiring-due-counts.fieldsOnly), Due: due, TimedHashes: counts.timedHashes}
	live := d.expiring() - d.dueBy(now)
	const samples = 32 // spread evenly over the index
	var left []int64
	for i, n := 0, min(samples, live); i < n; i++ {
		if e := d.liveExpiring(now, (2*i+1)*live/(2*n)); e.ExpireAt() != 0 && !s.mask.hides(e.key) {
			left = append(left, e.expiry(s.wallOffset)-now)
		}
	}
	for _, ttl := range left {
		st.AvgTTL += ttl / int64(len(left))
	}
	return st
}

// expiring returns the number of stored keys with an effective deadline.
func (d *database) expiring() int {
	return d.logDeadlines.Len() + d.wallDeadlines.Len() - d.dualDeadlines.Len()
}

// dueBy returns the number of stored keys that have expired at now.
func (d *database) dueBy(now int64) int {
	byLog, byWall := d.expired(now)
	n := byLog + byWall
	d.eachDueTwice(now, func([]byte) { n-- })
	return n
}

// eachDueTwice calls fn for every stored key whose log-time and wall-clock deadlines have both
// passed.
func (d *database) eachDueTwice(now int64, fn func(key []byte)) {
	if d.dualDeadlines.Len() == 0 {
		return
	}
	d.dualDeadlines.Ascend(0, func(at uint64, r dict.Record) bool {
		if int64(at) > now {
			return false
		}
		if int64(binary.LittleEndian.Uint64(r.Data)) <= now+d.space.wallOffset {
			fn(r.Key)
		}
		return true
	})
}

// expired returns the number of stored keys whose log-time deadline has passed, and the number
// whose wall-clock deadline has passed.
func (d *database) expired(now int64) (byLog, byWall int) {
	if d.wallDeadlines.Len() > 0 {
		byWall = d.wallDeadlines.CountRange(0, uint64(max(0, now+d.space.wallOffset))+1)
	}
	return d.logDeadlines.CountRange(0, uint64(now)+1), byWall
}

// liveExpiring returns the ith live key that has a deadline. Log-time deadlines come first, then
// wall-clock deadlines, each in ascending order.
func (d *database) liveExpiring(now int64, i int) Entry {
	byLog, byWall := d.expired(now)
	logs, walls := d.logDeadlines.Len()-byLog, d.wallDeadlines.Len()-byWall
	for ; ; i++ {
		var r dict.Record
		if n := i % (logs + walls); n < logs {
			_, r, _ = d.logDeadlines.At(byLog + n)
		} else {
			_, r, _ = d.wallDeadlines.At(byWall + n - logs)
		}
		r, _ = d.keys.Get(d.space.position(r.Key), r.Key)
		if e := d.space.entryOf(r); e.expiry(d.space.wallOffset) > now { // skip keys that expired on the other clock
			return e
		}
	}
}

// firstByWall returns the key with the earliest wall-clock deadline, and that deadline in log time.
func (d *database) firstByWall() (at int64, key []byte, ok bool) {
	if d.wallDeadlines.Len() == 0 {
		return 0, nil, false
	}
	pos, r, ok := d.firstToExpire(&d.wallDeadlines)
	return ByWall(int64(pos)).byLog(d.space.wallOffset), r.Key, ok
}

// NextDue returns the earliest deadline of any key or hash field, in log time. Only the writer may call it.
func (s *Space) NextDue() (ms int64, ok bool) {
	for _, d := range s.firstDue() {
		for _, index := range [...]*deadlineIndex{&d.logDeadlines, &d.fieldDeadlines} {
			if s.keepsFields && index == &d.fieldDeadlines {
				continue
			}
			if at, _, found := d.firstToExpire(index); found && (!ok || int64(at) < ms) {
				ms, ok = int64(at), true
			}
		}
		if at, _, found := d.firstByWall(); found && (!ok || at < ms) {
			ms, ok = at, true
		}
	}
	return ms, ok
}

// TakeFieldExpiries returns the number of deadlines set on hash fields since the last call.
func (s *Space) TakeFieldExpiries() int {
	n := s.fieldExpiries
	s.fieldExpiries = 0
	return n
}

// RemoveDue removes up to limit keys and hash fields that have expired at now, and returns the
// number of visible keys removed. It removes keys first, ordered by deadline, database and name,
// and then fields, starting with the hash that has the earliest field deadline.
func (s *Space) RemoveDue(now int64, limit int) (keys int) {
	left, coldLeft := limit, maxExpiredColdBytes
	for ; left > 0 && coldLeft > 0; left-- {
		db, key := s.nextExpiredKey(now)
		if key == nil {
			break
		}
		// Prefetch only from the third key on. Most calls remove too few keys to gain from prefetching.
		if (limit-left)%PrefetchSize == 2 {
			s.db(db).warmExpired(now)
		}
		coldLeft -= s.coldExpiryBytes(db, key)
		if s.removeExpired(db, key, now) {
			keys++
		}
	}
	for left > 0 && coldLeft > 0 && !s.keepsFields {
		key, db := s.nextExpiredField(now)
		if key == nil {
			break
		}
		t := Txn{View{space: s, index: db, at: Instant{Logged: now, Now: now}}}
		coldLeft -= s.coldExpiryBytes(db, key)
		left -= t.removeFields(bytes.Clone(key), left)
	}
	return keys
}

// removeExpired removes an expired key or defers its expiration, and reports whether it removed a visible key. key may
// alias an index.
func (s *Space) removeExpired(db int, key []byte, now int64) (visible bool) {
	if s.deferral.covers(key) {
		s.deferExpiry(db, bigcopy.Clone(key), now)
		return false
	}
	key = s.copyToScratch(key) // the index is about to change
	d, at := s.open(db), place{pos: s.position(key)}
	d.seek(at, key)
	obj := d.cursor.Record().Ref
	before, was, _ := d.remove(at, key)
	if s.mask.hides(key) {
		return false
	}
	if s.export != nil {
		s.export.touchExpired(db, key)
	}
	s.effects.recordRemoval(Written{db, key, was}, backlog.Expired)
	t := Txn{View{space: s, index: db, at: Instant{Logged: now, Now: now}}}
	t.reportExpired(key, &before, obj, true)
	return true
}

// nextExpiredKey returns the earliest expired key and its database. key is nil if there is none.
func (s *Space) nextExpiredKey(now int64) (db int, key []byte) {
	var first int64
	take := func(i int, at int64, k []byte) {
		if at <= now && (key == nil || at < first) {
			db, first, key = i, at, k
		}
	}
	for _, d := range s.firstDue() {
		if at, r, ok := d.firstToExpire(&d.logDeadlines); ok {
			take(d.number, int64(at), r.Key)
		}
		if at, k, ok := d.firstByWall(); ok {
			take(d.number, at, k)
		}
	}
	return db, key
}

// nextExpiredField returns the hash with the earliest expired field, or nil if there is none.
func (s *Space) nextExpiredField(now int64) (key []byte, db int) {
	var first uint64
	for _, d := range s.firstDue() {
		if at, r, ok := d.firstToExpire(&d.fieldDeadlines); ok && int64(at) <= now && (key == nil || at < first) {
			first, key, db = at, r.Key, d.number
		}
	}
	return key, db
}

// CountInSlot returns the number of live keys in a hash slot. It scans either the expired keys or
// the slot, whichever is smaller.
func (s *Space) CountInSlot(db, slot int, now int64) int {
	if s.mask.hidesSlot(slot) {
		return 0
	}
	d := s.db(db)
	stored, due := d.keys.CountRange(slotStart(slot), slotStart(slot+1)), d.dueBy(now)
	if due >= stored {
		return len(s.ListSlot(db, slot, stored, now))
	}
	return stored - d.countDue(now, func(key []byte) bool { return resp.Slot(key) == slot })
}

// countDue returns the number of stored keys that have expired at now and satisfy match.
func (d *database) countDue(now int64, match func(key []byte) bool) (n int) {
	count := func(index *deadlineIndex, until int64) {
		index.Ascend(0, func(at uint64, r dict.Record) bool {
			if int64(at) > until {
				return false
			}
			if match(r.Key) {
				n++
			}
			return true
		})
	}
	count(&d.logDeadlines, now)
	count(&d.wallDeadlines, now+d.space.wallOffset)
	d.eachDueTwice(now, func(key []byte) {
		if match(key) {
			n--
		}
	})
	return n
}

// ListSlot returns up to n live keys in a hash slot.
func (s *Space) ListSlot(db, slot, n int, now int64) [][]byte {
	var keys [][]byte
	end := slotStart(slot + 1)
	s.db(db).ascendVisible(slotStart(slot), func(pos uint64, r dict.Record) bool {
		if pos >= end || len(keys) >= n {
			return false
		}
		if at := s.entryOf(r).expiry(s.wallOffset); at == 0 || at > now {
			keys = append(keys, bytes.Clone(r.Key))
		}
		return true
	})
	return keys
}

// hashBits is the number of hash bits in a key's position; the higher bits hold the hash slot. The
// total is 53 bits, which a float64 represents exactly, so every client can represent a SCAN
// cursor.
const hashBits = 39

// PositionsPerSlot is the number of consecutive positions that belong to each slot.
const PositionsPerSlot = 1 << hashBits

// position returns a key's position in its database's table.
func (s *Space) position(key []byte) uint64 {
	return slotStart(resp.Slot(key)) | s.hasher.Hash(key)>>(64-hashBits)
}

func slotStart(slot int) uint64 { return uint64(slot) << hashBits }

// copyToScratch copies b, which may alias a table that is about to change. The copy is valid until the next
// call.
func (s *Space) copyToScratch(b []byte) []byte {
	s.scratch = bigcopy.Append(s.scratch[:0], b)
	held := s.scratch
	if cap(s.scratch) > 2*InlineMax {
		s.scratch = nil
	}
	return held
}

// place is a key's position in its table, with the prefetch probe for it, if any.
type place struct {
	pos   uint64
	probe *dict.Probe
}

// seek moves the writer's cursor to key and reports whether it is stored.
func (d *database) seek(at place, key []byte) bool {
	return d.cursor.Seek(d.keys, at.pos, key, at.probe)
}

// content is the data stored for a key.
type content struct {
	meta
	body
}

// body is the value of a key. It is inline if obj is nil.
type body struct {
	inline []byte
	obj    *object
	kind   Type
}

// setFieldDeadlines sets the earliest and latest hash field deadlines, c.first and c.last, from the
// value.
func (c *content) setFieldDeadlines() {
	c.first, c.last = 0, 0
	if c.obj == nil {
		return
	}
	if h, is := c.obj.Value.(Expiring); is {
		c.first, c.last = h.Times()
	} else if times := stubTimes(c.obj); times != nil {
		c.first, c.last = times.First, times.Last
	}
}

// put stores a key and updates the totals and indexes. c.inline must not alias the table. If the
// key was already stored, put returns its old metadata, object and type.
func (d *database) put(at place, key []byte, c content) (before meta, oldObj *object, was Type, replaced bool) {
	c.setFieldDeadlines()
	var h header
	b := h.set(c.meta, c.kind)
	added := c.usage(len(key), len(b))
	if replaced = d.seek(at, key); d.space.tier != nil {
		d.beforeColdWrite(key, replaced, b, c.obj)
	}
	if replaced {
		var old []byte
		old, oldObj = d.cursor.Data()
		before, was = metaOf(old), typeOf(old)
		added = added.minus(recordUsage(len(key), old, oldObj))
	}
	d.noteChange(key, max(was, c.kind))
	if s := d.space; s.log.Active() {
		d.saveTotals()
		paused := s.beforeReplace(oldObj, c.obj)
		d.putLogged(key, b, &c, replaced)
		s.log.Resume(paused)
	} else {
		d.cursor.Put(key, b, c.inline, c.obj)
	}
	if d.grow(added); !replaced {
		d.noteKey(at.pos)
	}
	if oldObj != c.obj {
		d.relabel(at.pos, labelsOf(oldObj), labelsOf(c.obj))
	}
	if before.hasDeadline() || c.hasDeadline() {
		d.reschedule(key, before, c.meta)
	}
	return before, oldObj, was, replaced
}

// putLogged stores a record at the cursor. An inline value that only gets a new deadline is not copied into the
// undo log.
func (d *database) putLogged(key, head []byte, c *content, exists bool) {
	const minKept = 32 // copying a shorter value is cheaper than comparing it
	if exists && len(c.inline) >= minKept {
		if old := d.space.entryOf(d.cursor.Record()); old.obj == nil && bytes.Equal(old.inline(), c.inline) {
			if d.space.coldCharges && len(c.inline) >= cold.MinSize { // a replica may have brought it back into memory
				d.space.log.Charge(len(c.inline))
			}
			d.cursor.PutHead(key, head, c.inline, nil)
			return
		}
	}
	d.cursor.Put(key, head, c.inline, c.obj)
}

// restamp changes only the version of e. The cursor must be at e.
func (d *database) restamp(e *Entry, version uint64) {
	var stamp [stampSize]byte
	binary.LittleEndian.PutUint64(stamp[:], version<<flagBits|uint64(e.data[0]))
	paused := d.space.isNew(e.obj) && d.space.log.Pause() // see beforeReplace
	d.cursor.Patch(stamp[:], 0, nil)
	d.space.log.Resume(paused)
}

// extend appends to an inline string. The cursor must be at key, and m must carry the key's current
// deadline.
func (d *database) extend(key []byte, m meta, more []byte) {
	var h header
	old, _ := d.cursor.Data()
	d.saveTotals()
	d.grow(usage{full: recordSize(len(key), len(old)+len(more)) - recordSize(len(key), len(old))})
	d.cursor.Append(key, h.set(m, String), more)
}

// patch overwrites part of an inline string, with the same preconditions as extend.
func (d *database) patch(m meta, offset int, part []byte) {
	var h header
	b := h.set(m, String)
	d.cursor.Patch(b, len(b)+offset, part)
}

// reschedule updates the deadline indexes and their counts.
func (d *database) reschedule(key []byte, from, to meta) {
	oldLog, oldWall := from.deadlines()
	newLog, newWall := to.deadlines()
	if oldLog != newLog {
		d.logDeadlines.move(key, oldLog, newLog)
	}
	if oldWall != newWall {
		d.wallDeadlines.move(key, oldWall, newWall)
	}
	if oldLog != 0 && oldWall != 0 {
		d.dualDeadlines.move(key, oldLog, 0)
	}
	if newLog != 0 && newWall != 0 {
		d.dualDeadlines.move(key, 0, newLog, binary.LittleEndian.AppendUint64(nil, uint64(newWall))...)
	}
	if from.first != to.first {
		d.fieldDeadlines.move(key, from.first, to.first)
	}
	if from.expireAt == 0 && from.last != 0 {
		d.fieldsOnly--
	}
	if to.expireAt == 0 && to.last != 0 {
		d.fieldsOnly++
	}
}

// deadlineIndex is an index of keys by deadline, in Unix milliseconds.
type deadlineIndex struct {
	*dict.Table
	cursor dict.Cursor // the writer's cursor
}

func newDeadlineIndex() deadlineIndex { return deadlineIndex{Table: dict.New()} }

// move changes a key's deadline and data. A deadline of 0 means not indexed.
func (s *deadlineIndex) move(key []byte, from, to int64, data ...byte) {
	if from != 0 {
		s.cursor.Seek(s.Table, uint64(from), key, nil)
		s.cursor.Delete()
	}
	if to != 0 {
		s.cursor.Seek(s.Table, uint64(to), key, nil)
		s.cursor.Put(key, nil, data, nil)
	}
}

// remove removes key if it is stored, updates the totals and indexes, and returns the old metadata
// and type.
func (d *database) remove(at place, key []byte) (before meta, was Type, stored bool) {
	if !d.seek(at, key) {
		return meta{}, 0, false
	}
	if d.space.tier != nil {
		d.beforeColdWrite(key, true, nil, nil)
	}
	old := d.space.entryOf(d.cursor.Record())
	d.saveTotals()
	d.grow(usage{}.minus(old.usage()))
	d.noteKey(at.pos)
	before, was = old.meta(), old.Type()
	d.noteChange(key, was)
	if s := d.space; s.signals != nil && s.signalMode(was) == SignalStoresAndRemovals && !s.mask.hides(key) {
		s.signals.add(d.number, key)
	}
	paused := d.space.log.Active() && d.space.beforeReplace(old.obj, nil)
	d.cursor.Delete()
	d.space.log.Resume(paused)
	d.reschedule(key, before, meta{})
	if old.obj != nil {
		d.relabel(at.pos, labelsOf(old.obj), nil)
	}
	return before, was, true
}

// Offline reports whether SetOffline was called.
func (s *Space) Offline() bool { return s.offline }

// SetOffline marks s as serving neither log entries nor clients, so commands may take unbounded
// time.
func (s *Space) SetOffline() { s.offline = true }
