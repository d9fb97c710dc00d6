package keyspace

import (
	"github.com/raftkv/raftkv/fsm/internal/dict"
	"github.com/raftkv/raftkv/fsm/internal/prng"
	"github.com/raftkv/raftkv/resp"
)

// View reads one database at an instant. It never changes anything, so any number of
// Views may read at once.
type View struct {
	// Seed is the seed for random numbers in reads (RANDOMKEY). The creator of the View
	// sets it, from the position of the read.
	Seed uint64
	// Draw, if set, is called for a seed instead of using Seed.
	Draw func() uint64
	// Hits and Misses count the keys that Get found and did not find. A Txn's own Get
	// does not count, only that of its View: as in Redis, looking up a key to change it
	// is not a read.
	Hits, Misses uint64
	// Missed, if set, is called for each key that Get did not find.
	Missed func(db int, key []byte)
	// ClusterVersion is the cluster version, for commands whose behaviour depends on it.
	// The creator of the View sets it.
	ClusterVersion uint64
	// Given, if not 0, says that the commands' arguments are in a buffer of this many
	// bytes that nobody else will use. An argument that is nearly all of it may be stored
	// without a copy.
	Given int
	// Scripted says that a script runs the command. SORT gives it sets in a defined order.
	Scripted bool
	// Searched is the work that commands have reported, in steps of 10 ns (see Spend). A script or
	// an entry pays for it, so it must not depend on how values lie in memory.
	Searched int
	// StepsLeft is what the script had left when it called the command, if Scripted is set.
	StepsLeft int
	// Empty is set by a command that can wait, if it found nothing. Its reply is a null then.
	Empty bool
	// Cache, if set, has what earlier reads computed from values.
	Cache Cache
	// Uses, if set, knows how this node's clients use the keys. Only reads may ask.
	Uses Uses

	space *Space
	index int
	at    Instant
	tick  bool
	// effects is only set in a Txn, and only where a journal is kept.
	effects *Effects

	expected []byte // the key whose place is known (see Ahead)
	found    *dict.Probe[object]
}

// Cache keeps numbers that were computed from values. The version of the key stands for
// the value: no two values of a keyspace share one, unless they are streams (see Txn.Used). A
// number may be dropped at any time.
type Cache interface {
	Get(version uint64) (n uint64, ok bool)
	Put(version, n uint64)
}

// Uses knows how keys were used. Each answer has ok false where the cluster's policy of
// eviction does not need it.
type Uses interface {
	Idle(db int, key []byte) (seconds int64, ok bool)
	Frequency(db int, key []byte) (n int64, ok bool)
}

// data returns the database. FLUSHDB and SWAPDB replace it by another one.
func (v *View) data() *database { return v.space.dbs[v.index] }

func (v *View) seed() uint64 {
	if v.Draw != nil {
		return v.Draw()
	}
	return v.Seed
}

// Chance is the source of a command's random numbers. It is the same on all replicas.
func (v *View) Chance() *prng.Source { return prng.New(v.seed()) }

// DB is the number of the database.
func (v *View) DB() int { return v.index }

// Within calls fn with a View of another database at the same instant.
func (v *View) Within(db int, fn func(v *View)) {
	other := *v
	other.index, other.expected, other.found = db, nil, nil
	fn(&other)
	v.tick, v.Hits, v.Misses = other.tick, other.Hits, other.Misses
}

// Counts returns how many keys exist, and how many of them expire at a known time: those
// with an expiry time, and hashes whose fields all expire.
func (v *View) Counts() (keys, expire int) {
	d := v.data()
	return v.Len(), d.ending() - d.dueBy(v.at.Logged)
}

// Now is the time for showing remaining times to live, in Unix milliseconds of the log's
// clock. Clients use the time of Wall.
func (v *View) Now() int64 { return v.at.Now }

// Logged is the time that decides which keys exist, in Unix milliseconds.
func (v *View) Logged() int64 { return v.at.Logged }

// TickNeeded says that something read so far has expired by Now but not by Logged. Then
// the result must be thrown away, and the read repeated once the log has caught up.
func (v *View) TickNeeded() bool { return v.tick }

// Get returns the entry of a key that exists.
func (v *View) Get(key []byte) (Entry, bool) {
	e, ok := v.Peek(key)
	if ok {
		v.Hits++
	} else {
		v.Misses++
		if v.Missed != nil {
			v.Missed(v.index, key)
		}
	}
	return e, ok
}

// Peek is Get, but does not count as a hit or miss.
func (v *View) Peek(key []byte) (Entry, bool) {
	r, ok := v.lookUp(key)
	if !ok {
		return Entry{}, false
	}
	e := entryOf(r)
	if !v.exists(e) {
		return Entry{}, false
	}
	return e, true
}

// lookUp finds the record of a key.
func (v *View) lookUp(key []byte) (dict.Record[object], bool) {
	at := v.place(key)
	if at.probe != nil && at.probe.Table == v.data().keys {
		return v.data().keys.GetWarm(at.probe, key)
	}
	return v.data().keys.Get(at.pos, key)
}

// exists says whether a stored entry exists at the view's instant.
func (v *View) exists(e Entry) bool {
	at := e.end(v.space.ahead)
	if at == 0 {
		return true
	}
	if at <= v.at.Logged {
		if v.effects != nil {
			v.effects.hide(v.index, e.key)
		}
		return false
	}
	if at <= v.at.Now {
		v.tick = true
	}
	return true
}

// Watch looks at everything that a key holds, for an EXEC that watches it. After that,
// TickNeeded says whether any of it has expired.
func (v *View) Watch(key []byte) {
	if e, ok := v.Peek(key); ok && e.obj != nil {
		if m, is := e.obj.value.(HashValue); is {
			HashView{v, m.Map}.lookAtAll()
		}
	}
}

// Exists says whether a key exists.
func (v *View) Exists(key []byte) bool {
	_, ok := v.Get(key)
	return ok
}

// String returns the value of a string key. ok is false if there is no such key. The
// error is resp.ErrWrongType if the key has another type.
func (v *View) String(key []byte) (t Text, ok bool, err error) {
	e, ok := v.Get(key)
	if !ok {
		return Text{}, false, nil
	}
	return e.text()
}

// text is String for an entry.
func (e Entry) text() (t Text, ok bool, err error) {
	t, isText := e.Text()
	if !isText {
		return Text{}, false, resp.ErrWrongType
	}
	return t, true, nil
}

// Len is the number of keys that exist.
func (v *View) Len() int {
	d := v.data()
	v.checkAll()
	return d.keys.Len() - d.dueBy(v.at.Logged)
}

// checkAll notes whether any key has expired by Now but not by Logged.
func (v *View) checkAll() {
	if d := v.data(); v.at.Now > v.at.Logged && d.dueBy(v.at.Now) > d.dueBy(v.at.Logged) {
		v.tick = true
	}
}

// Each calls fn for every key that exists, in the order of their positions, until
// fn returns false.
func (v *View) Each(fn func(Entry) bool) {
	v.checkAll()
	v.Spend(keySteps * v.data().keys.Len())
	v.data().keys.Ascend(0, func(_ uint64, r dict.Record[object]) bool {
		e := entryOf(r)
		return !v.exists(e) || fn(e)
	})
}

// Scan looks at count keys from a cursor on, calls fn for each that exists, and returns
// the next cursor, 0 at the end. Cursors are positions: they mean the same on every node
// and after a restart. Keys that exist during the whole scan are seen. Keys that share a
// position come together, so there may be a few more than count.
func (v *View) Scan(cursor uint64, count int, fn func(Entry)) (next uint64) {
	v.checkAll()
	seen, last := 0, uint64(0)
	v.data().keys.Ascend(cursor, func(pos uint64, r dict.Record[object]) bool {
		if seen >= count && pos != last {
			next = pos
			return false
		}
		seen, last = seen+1, pos
		if e := entryOf(r); v.exists(e) {
			fn(e)
		}
		return true
	})
	v.Spend(keySteps * seen)
	return next
}

// RandomKey picks one of the keys that exist. Each is equally likely, unless nearly all
// stored keys have expired. Then it picks keys with an expiry time from the index by
// time, after the expired ones. To pick a key without an expiry time, it takes the next
// one after a random place, and may have to search long.
func (v *View) RandomKey() (key []byte, ok bool) {
	if v.Len() == 0 {
		return nil, false
	}
	const tries = 100 // after that at least 95 of 100 have expired, or it was very bad luck
	rnd, d := v.Chance(), v.data()
	stored := uint64(d.keys.Len())
	var pos uint64
	for range tries {
		var r dict.Record[object]
		pos, r, _ = d.keys.At(int(rnd.Below(stored)))
		if v.exists(entryOf(r)) {
			return r.Key, true
		}
	}
	due := d.dueBy(v.at.Logged)
	if n := int(rnd.Below(stored - uint64(due))); n < d.ending()-due {
		return d.later(v.at.Logged, n).Key(), true
	}
	take := func(_ uint64, r dict.Record[object]) bool {
		if entryOf(r).end(v.space.ahead) == 0 {
			key, ok = r.Key, true
		}
		return !ok
	}
	if d.keys.Ascend(pos, take); !ok {
		d.keys.Ascend(0, take)
	}
	return key, ok
}
