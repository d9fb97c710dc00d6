// Package keyspace holds the databases: keys with typed values, expiry times and
// versions. A View reads it at one instant, and a Txn also writes. It knows no commands,
// no clock and no locks: the caller provides time and random numbers, and makes sure that
// nobody reads while a Txn writes, except from a Snapshot. DESIGN.md explains the layout.
package keyspace

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/raftkv/raftkv/fsm/backlog"
	"github.com/raftkv/raftkv/fsm/internal/dict"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/bigcopy"
)

// Databases is the number of databases. Clients call them 0 to 15.
const Databases = 16

// Instant is the time at which a View reads. Both are in Unix milliseconds.
type Instant struct {
	// Logged decides what exists: a key has expired if its expiry time is at or before
	// Logged. All replicas have the same Logged at the same log position.
	Logged int64
	// Now is the time for showing remaining times to live. It is never before Logged.
	Now int64
}

// Space is all databases.
type Space struct {
	dbs    [Databases]*database
	hasher dict.Hasher
	// counter is the last version that was given to a key. It is always even (see
	// version.go).
	counter uint64
	epochs  dict.Epochs // of objects
	kit     dict.Kit    // of all collections
	limits  Limits
	// offline says that no node has these keys (see SetOffline).
	offline bool
	// ahead is how far the wall clock is ahead of the log's, in milliseconds (see
	// wall.go).
	ahead int64
	// given counts how many expiry times were set on fields of hashes.
	given int
	// scratch holds a copy of a value that moves within a table.
	scratch []byte
	// log notes changes while they may be taken back, and before has what else Undo needs
	// (journal.go).
	log    dict.Log
	before before
	// written counts the bytes that writes have taken since Begin (see Written).
	written int
	// shared is the part of written that copies share with their sources (see Shared).
	shared int
	// events, where somebody listens, gathers what happens to keys (event.go).
	events *Events
	// signals, where somebody waits, gathers the keys that may have something for them.
	signals *Signals
	// notified gathers notifications of some classes, 0 where nobody listens.
	notified *Events
	classes  Class
	// effects, where a journal is kept, gathers what commands do (effect.go).
	effects *Effects
}

// database is one database.
type database struct {
	space *Space
	keys  *dict.Table[object]
	at    dict.Cursor[object] // the writer's place in keys
	// due is an index of the keys that expire at a known time of the log's clock: those
	// with such a deadline, and hashes whose fields all expire. The time is the key's
	// position there. wall does the same for keys that expire at a time of the wall
	// clock.
	due, wall schedule
	// both has the hashes that are in due and in wall, so that they are not counted
	// twice. It is like due, with the time in wall as data.
	both schedule
	// fading has every hash with fields that expire, at the time when the first of them
	// does.
	fading schedule
	// created has the version of the last creation in each bucket (see version.go). It is
	// nil while all are 0.
	created []uint64
	sums
}

// sums are numbers that follow from all writes.
type sums struct {
	// fieldsOnly counts the keys in due that have no expiry time of their own.
	fieldsOnly int
	// base is a lower bound for the versions of all keys, present and absent: the version
	// of the last SWAPDB below cluster version 5.
	base uint64
	// arrived is a lower bound for the versions of the keys that exist: the version of the
	// last SWAPDB.
	arrived uint64
	// bytes is the sum of Entry.Size over all keys.
	bytes int64
}

// New returns an empty space. hashKey is the secret of the hash that gives keys their
// positions. All replicas of a cluster must use the same.
func New(hashKey [16]byte) *Space {
	s := &Space{hasher: dict.NewHasher(hashKey), limits: DefaultLimits}
	s.kit.Hasher = s.hasher
	for i := range s.dbs {
		s.dbs[i] = s.newDatabase()
	}
	return s
}

func (s *Space) newDatabase() *database {
	d := &database{space: s, keys: dict.New[object](), due: newSchedule(), wall: newSchedule(), both: newSchedule(), fading: newSchedule()}
	for _, t := range [...]*dict.Table[object]{d.keys, d.due.Table, d.wall.Table, d.both.Table, d.fading.Table} {
		t.Track(&s.log)
	}
	return d
}

// View returns a reader of one database at an instant.
func (s *Space) View(db int, at Instant) *View {
	v := new(View)
	v.Look(s, db, at)
	return v
}

// Look turns v into what Space.View returns, whatever it was before.
func (v *View) Look(s *Space, db int, at Instant) { *v = View{space: s, index: db, at: at} }

// Txn returns a writer of one database at the logged time now, with a seed for the random
// numbers of its commands.
func (s *Space) Txn(db int, now int64, seed uint64) *Txn {
	t := &Txn{View: View{space: s, index: db, at: Instant{Logged: now, Now: now}, Seed: seed, effects: s.effects}}
	if s.classes&Misses != 0 {
		t.Missed = func(db int, key []byte) { t.NotifyIn(db, Misses, "keymiss", key) }
	}
	return t
}

// Stats are INFO's figures for a database.
type Stats struct {
	Keys int // keys that exist
	// Expires is how many of them have an expiry time. It is too low until hashes whose
	// fields have all expired are removed.
	Expires int
	AvgTTL  int64 // their mean time to live in milliseconds, from a sample
	Due     int   // expired keys that have not been removed yet
}

// Stats returns the figures of one database at the time now.
func (s *Space) Stats(db int, now int64) Stats {
	d := s.dbs[db]
	due := d.dueBy(now)
	live := d.ending() - due
	st := Stats{Keys: d.keys.Len() - due, Expires: max(0, live-d.fieldsOnly), Due: due}
	const samples = 32 // spread evenly over the index, so the mean is about right
	var left []int64
	for i, n := 0, min(samples, live); i < n; i++ {
		if e := d.later(now, (2*i+1)*live/(2*n)); e.ExpireAt() != 0 {
			left = append(left, e.end(s.ahead)-now)
		}
	}
	for _, ttl := range left {
		st.AvgTTL += ttl / int64(len(left))
	}
	return st
}

// ending is how many stored keys expire at a known time.
func (d *database) ending() int { return d.due.Len() + d.wall.Len() - d.both.Len() }

// dueBy is how many stored keys have expired at now.
func (d *database) dueBy(now int64) int {
	byLog, byWall := d.expired(now)
	n := byLog + byWall
	d.eachTwice(now, func([]byte) { n-- })
	return n
}

// eachTwice calls fn for every stored key that has expired at now by both clocks.
func (d *database) eachTwice(now int64, fn func(key []byte)) {
	if d.both.Len() == 0 {
		return
	}
	d.both.Ascend(0, func(at uint64, r dict.Record[object]) bool {
		if int64(at) > now {
			return false
		}
		if int64(binary.LittleEndian.Uint64(r.Data)) <= now+d.space.ahead {
			fn(r.Key)
		}
		return true
	})
}

// expired is how many stored keys have expired at now by each clock.
func (d *database) expired(now int64) (byLog, byWall int) {
	if d.wall.Len() > 0 {
		byWall = d.wall.CountRange(0, uint64(max(0, now+d.space.ahead))+1)
	}
	return d.due.CountRange(0, uint64(now)+1), byWall
}

// later returns key i of those that expire at a known time after now. The keys that
// expire by the log's clock come first. Each kind is in the order of its times.
func (d *database) later(now int64, i int) Entry {
	byLog, byWall := d.expired(now)
	logs, walls := d.due.Len()-byLog, d.wall.Len()-byWall
	for ; ; i++ {
		var r dict.Record[object]
		if n := i % (logs + walls); n < logs {
			_, r, _ = d.due.At(byLog + n)
		} else {
			_, r, _ = d.wall.At(byWall + n - logs)
		}
		r, _ = d.keys.Get(d.space.position(r.Key), r.Key)
		if e := entryOf(r); e.end(d.space.ahead) > now { // otherwise it has expired by the other clock
			return e
		}
	}
}

// Bytes estimates the memory of keys and values with their overhead. It is the same on
// every replica.
func (s *Space) Bytes() int64 {
	var n int64
	for _, d := range s.dbs {
		n += d.bytes
	}
	return n
}

// firstByWall returns the first key that expires by the wall clock, and when that is by
// the log's.
func (d *database) firstByWall() (at int64, key []byte, ok bool) {
	if d.wall.Len() == 0 {
		return 0, nil, false
	}
	pos, r, _ := d.wall.Min()
	return ByWall(int64(pos)).byLog(d.space.ahead), r.Key, true
}

// NextDue is the earliest expiry time of any key, or field of a hash, by the log's clock.
func (s *Space) NextDue() (ms int64, ok bool) {
	for _, d := range s.dbs {
		for _, index := range [...]*schedule{&d.due, &d.fading} {
			if at, _, found := index.Min(); found && (!ok || int64(at) < ms) {
				ms, ok = int64(at), true
			}
		}
		if at, _, found := d.firstByWall(); found && (!ok || at < ms) {
			ms, ok = at, true
		}
	}
	return ms, ok
}

// TakeTimesGiven returns how many expiry times were set on fields of hashes since the
// last call.
func (s *Space) TakeTimesGiven() int {
	n := s.given
	s.given = 0
	return n
}

// RemoveDue removes up to max keys and fields of hashes that have expired at now, and
// returns how many keys it removed. First come the keys, in the order of expiry time,
// database and key. Then come the fields of the remaining hashes. The hash with the
// earliest expired field comes first.
func (s *Space) RemoveDue(now int64, max int) (keys int) {
	for ; keys < max; keys++ {
		db, key := s.nextGone(now)
		if key == nil {
			break
		}
		s.removeExpired(db, key, now)
	}
	for left := max - keys; left > 0; {
		key, db := s.nextFading(now)
		if key == nil {
			break
		}
		t := Txn{View{space: s, index: db, at: Instant{Logged: now, Now: now}}}
		left -= t.removeFields(bytes.Clone(key), left)
	}
	return keys
}

// removeExpired removes a key that has expired at now. The key may point into an index.
func (s *Space) removeExpired(db int, key []byte, now int64) {
	key = s.hold(key) // the index is about to change
	before, was, _ := s.dbs[db].remove(place{pos: s.position(key)}, key)
	s.effects.removed(Written{db, key, was}, backlog.Expired)
	s.notifyExpired(db, key, &before, now)
}

// nextGone returns the first expired key and its database, or nil if there is none.
func (s *Space) nextGone(now int64) (db int, key []byte) {
	var first int64
	take := func(i int, at int64, k []byte) {
		if at <= now && (key == nil || at < first) {
			db, first, key = i, at, k
		}
	}
	for i, d := range s.dbs {
		if at, r, ok := d.due.Min(); ok {
			take(i, int64(at), r.Key)
		}
		if at, k, ok := d.firstByWall(); ok {
			take(i, at, k)
		}
	}
	return db, key
}

// nextFading returns the hash with the earliest expired field, or nil if there is none.
func (s *Space) nextFading(now int64) (key []byte, db int) {
	var first uint64
	for i, d := range s.dbs {
		if at, r, ok := d.fading.Min(); ok && int64(at) <= now && (key == nil || at < first) {
			first, key, db = at, r.Key, i
		}
	}
	return key, db
}

// CountInSlot is how many keys of a hash slot exist in a database at the time now. While
// expired keys wait for their removal, it checks all of these or all keys of the slot,
// whichever are fewer.
func (s *Space) CountInSlot(db, slot int, now int64) int {
	d := s.dbs[db]
	stored, due := d.keys.CountRange(slotStart(slot), slotStart(slot+1)), d.dueBy(now)
	if due >= stored {
		return len(s.ListSlot(db, slot, stored, now))
	}
	except := func(index *schedule, until int64) {
		index.Ascend(0, func(at uint64, r dict.Record[object]) bool {
			if int64(at) > until {
				return false
			}
			if resp.Slot(r.Key) == slot {
				stored--
			}
			return true
		})
	}
	except(&d.due, now)
	except(&d.wall, now+s.ahead)
	d.eachTwice(now, func(key []byte) {
		if resp.Slot(key) == slot {
			stored++
		}
	})
	return stored
}

// ListSlot returns up to n keys of a hash slot that exist at the time now.
func (s *Space) ListSlot(db, slot, n int, now int64) [][]byte {
	var keys [][]byte
	end := slotStart(slot + 1)
	s.dbs[db].keys.Ascend(slotStart(slot), func(pos uint64, r dict.Record[object]) bool {
		if pos >= end || len(keys) >= n {
			return false
		}
		if at := entryOf(r).end(s.ahead); at == 0 || at > now {
			keys = append(keys, bytes.Clone(r.Key))
		}
		return true
	})
	return keys
}

// hashBits is how many bits of a position are the hash. The bits above are the slot.
// Together they have 53 bits, which the number type of every client can hold exactly.
const hashBits = 39

// position returns a key's position in its database's table.
func (s *Space) position(key []byte) uint64 {
	return slotStart(resp.Slot(key)) | s.hasher.Hash(key)>>(64-hashBits)
}

func slotStart(slot int) uint64 { return uint64(slot) << hashBits }

// hold copies bytes of a table that is about to change. The copy is valid until the next
// call.
func (s *Space) hold(b []byte) []byte {
	s.scratch = bigcopy.Append(s.scratch[:0], b)
	held := s.scratch
	if cap(s.scratch) > 2*InlineMax {
		s.scratch = nil
	}
	return held
}

// place is a key's position in its database's table, with the probe that has already
// searched there, if any.
type place struct {
	pos   uint64
	probe *dict.Probe[object]
}

// seek moves the writer's cursor to a key and says whether it is stored.
func (d *database) seek(at place, key []byte) bool {
	return d.at.Seek(d.keys, at.pos, key, at.probe)
}

// content is what is stored for a key: the value is inline if obj is nil.
type content struct {
	meta
	inline []byte
	obj    *object
}

// measure computes the fields that follow from the value.
func (c *content) measure() {
	c.first, c.last = 0, 0
	if c.obj == nil {
		return
	}
	if h, is := c.obj.value.(HashValue); is {
		c.first, c.last = h.Times()
	}
}

// size is the memory of the content together with its key and head.
func (c *content) size(key, head []byte) int64 {
	return int64(sizeOf(len(key), len(head)+len(c.inline), c.obj))
}

// put stores a key and updates the sums and indexes. inline must not point into the
// table. put returns whether the key was stored before, with its meta and object.
func (d *database) put(at place, key []byte, c content) (before meta, oldObj *object, replaced bool) {
	c.measure()
	var h head
	b := h.set(c.meta)
	d.bytes += c.size(key, b)
	if replaced = d.seek(at, key); replaced {
		var old []byte
		old, oldObj = d.at.Data()
		d.bytes -= int64(sizeOf(len(key), len(old), oldObj))
		before = metaOf(old)
	}
	d.at.Put(key, b, c.inline, c.obj)
	d.reschedule(key, before, c.meta)
	return before, oldObj, replaced
}

// extend appends bytes to a stored short string. The cursor must be at its key, and m
// must have its expiry time.
func (d *database) extend(key []byte, m meta, more []byte) {
	var h head
	old, _ := d.at.Data()
	d.bytes += int64(sizeOf(len(key), len(old)+len(more), nil) - sizeOf(len(key), len(old), nil))
	d.at.Append(key, h.set(m), more)
}

// patch overwrites bytes of such a string at an offset. m is as in extend.
func (d *database) patch(m meta, offset int, part []byte) {
	var h head
	b := h.set(m)
	d.at.Patch(b, len(b)+offset, part)
}

// reschedule updates the indexes by time, and their counts.
func (d *database) reschedule(key []byte, from, to meta) {
	oldLog, oldWall := from.ends()
	newLog, newWall := to.ends()
	if oldLog != newLog {
		d.due.move(key, oldLog, newLog)
	}
	if oldWall != newWall {
		d.wall.move(key, oldWall, newWall)
	}
	if oldLog != 0 && oldWall != 0 {
		d.both.move(key, oldLog, 0)
	}
	if newLog != 0 && newWall != 0 {
		d.both.move(key, 0, newLog, binary.LittleEndian.AppendUint64(nil, uint64(newWall))...)
	}
	if from.first != to.first {
		d.fading.move(key, from.first, to.first)
	}
	if from.expireAt == 0 && from.last != 0 {
		d.fieldsOnly--
	}
	if to.expireAt == 0 && to.last != 0 {
		d.fieldsOnly++
	}
}

// schedule is an index of keys by time. The positions are Unix milliseconds.
type schedule struct {
	*dict.Table[object]
	at dict.Cursor[object] // the writer's place
}

func newSchedule() schedule { return schedule{Table: dict.New[object]()} }

// move moves a key to another time, with its data. 0 means no time.
func (s *schedule) move(key []byte, from, to int64, data ...byte) {
	if from != 0 {
		s.at.Seek(s.Table, uint64(from), key, nil)
		s.at.Delete()
	}
	if to != 0 {
		s.at.Seek(s.Table, uint64(to), key, nil)
		s.at.Put(key, nil, data, nil)
	}
}

// remove removes a key, if it is stored, and updates the sums and indexes. It returns the
// key's meta and the type of its value.
func (d *database) remove(at place, key []byte) (before meta, was Type, stored bool) {
	if !d.seek(at, key) {
		return meta{}, 0, false
	}
	old := entryOf(d.at.Record())
	d.bytes -= int64(old.Size())
	before, was = old.head(), old.Type()
	if s := d.space; s.signals != nil && was == Stream { // who reads it as a group must not wait any longer
		s.signals.add(slices.Index(s.dbs[:], d), key)
	}
	d.at.Delete()
	d.reschedule(key, before, meta{})
	return before, was, true
}
