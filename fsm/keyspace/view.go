package keyspace

import (
	"github.com/raftkv/raftkv/fsm/internal/base/cold"
	"github.com/raftkv/raftkv/fsm/internal/base/dict"
	"github.com/raftkv/raftkv/fsm/internal/base/prng"
	"github.com/raftkv/raftkv/fsm/workmem"
	"github.com/raftkv/raftkv/resp"
)

// View reads one database at an instant. It never modifies the Space, so Views may be used
// concurrently.
type View struct {
	// Seed seeds the command's random numbers. The View's creator sets it.
	Seed uint64
	// NextSeed, if set, supplies seeds instead of Seed.
	NextSeed func() uint64
	// Hits and Misses count View.Get lookups. As in Redis, lookups for writing (Txn.Get) are not
	// counted.
	Hits, Misses uint64
	// Missed, if set, is called for each key that Get did not find.
	Missed func(db int, key []byte)
	// ClusterVersion gates version-dependent behavior. The View's creator sets it.
	ClusterVersion uint64
	// OwnedBytes, if not 0, is the size of an unshared buffer that holds the arguments. An argument
	// that fills most of the buffer may be stored without a copy.
	OwnedBytes int
	// Scripted is set when a script runs the command. SORT then orders sets deterministically.
	Scripted bool
	// Imported is set when an import runs the command, which may then have a form that Redis accepts
	// only from its master.
	Imported bool
	// Concurrent is set for a read that runs beside Apply, so that its duration delays no other client.
	Concurrent bool
	// Steps is the work that commands have reported with Spend, in units of 10 ns. It counts
	// against the budget of a script or log entry, so it must not depend on memory layout.
	Steps int
	// StepsLeft is the script's remaining budget at the start of the command, if Scripted is set.
	StepsLeft int
	// Memory meters the working memory of the command. It may be nil.
	Memory *workmem.Meter
	// Budget is the budget of the log entry, or nil outside an entry.
	Budget interface{ ShortOfMemory() bool }
	// MayRead reports whether the user may read a key, and is nil if there is no restriction. It is valid only in a command
	// that finds its keys by their contents.
	MayRead func(key []byte) bool
	// Arrival describes the client's command or transaction. It is nil outside a log entry.
	Arrival *Arrival
	// Empty is set by a blocking command that has found too little data. The reply that it has written is the one to
	// send if the wait times out.
	Empty bool
	// Cache, if set, holds results of earlier reads.
	Cache Cache
	// Access, if set, reports how this node's clients use keys. Only reads may consult it.
	Access AccessStats

	// Cold, if set, collects the values that have to be read from disk. Their keys count as absent, so the caller must
	// discard the command's result unless Cold is still empty. With Cold, a lookup also waits for the memory of a cold
	// value and reserves it on Memory. That differs between replicas, so a logged command must not have Cold.
	Cold *cold.Reads

	space      *Space
	index      int
	at         Instant
	tickNeeded bool
	// effects is set only in a Txn, and only if the backlog is enabled.
	effects *Effects

	found Inlinable // the last inline collection that Find returned

	expectedKey   []byte // the prefetched key; see Prefetch
	expectedProbe *dict.Probe
}

// Arrival describes when a command, a transaction or a script reached its node. It is the same on all replicas.
type Arrival struct {
	// Time is entry.Caller.Arrived. It comes from the clock of any node, and is 0 if it is unknown.
	Time int64
	// Unit identifies the transaction, script or lone command. Two of them almost never have the same number.
	Unit uint64
}

// Cache memoizes numbers computed from values, keyed by version. No two values in a keyspace share
// a version, except streams (see Txn.ChangedSilently). Entries may be dropped at any time.
type Cache interface {
	Get(version uint64) (n uint64, ok bool)
	Put(version, n uint64)
}

// data returns the database. Do not cache the result: FLUSHDB and SWAPDB replace it.
func (v *View) data() *database { return v.space.db(v.index) }

func (v *View) seed() uint64 {
	if v.NextSeed != nil {
		return v.NextSeed()
	}
	return v.Seed
}

// Rand returns the command's random source, which is identical on all replicas.
func (v *View) Rand() *prng.Source { return prng.New(v.seed()) }

// DB returns the database number.
func (v *View) DB() int { return v.index }

// Within calls fn with a View of another database at the same instant.
func (v *View) Within(db int, fn func(v *View)) {
	other := *v
	other.index, other.expectedKey, other.expectedProbe, other.found = db, nil, nil, nil
	fn(&other)
	v.tickNeeded, v.Hits, v.Misses = other.tickNeeded, other.Hits, other.Misses
}

// Counts returns the number of live keys, and how many of them will expire, including hashes whose
// fields all expire.
func (v *View) Counts() (keys, expire int) {
	d := v.data()
	return v.Len(), max(0, d.visibleDeadlines().expiring-d.visibleDue(v.at.Logged))
}

// Now returns the time from which remaining TTLs are computed, in Unix milliseconds on the log-time
// clock. For times shown to clients, use Wall.
func (v *View) Now() int64 { return v.at.Now }

// Logged returns the log time that determines which keys exist, in Unix milliseconds.
func (v *View) Logged() int64 { return v.at.Logged }

// TickNeeded reports whether any key or field read so far has a deadline that has passed on the
// reader's clock (Now) but not yet in log time (Logged). If so, the caller must discard the result
// and retry once a new log entry has advanced log time.
func (v *View) TickNeeded() bool { return v.tickNeeded }

// Get returns the entry of a live key.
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

// PeekUndeclared is Peek for a key that the command does not declare, so that no caller has checked its slot.
func (v *View) PeekUndeclared(key []byte) (Entry, bool) {
	if v.space.mask.hides(key) {
		return Entry{}, false
	}
	return v.Peek(key)
}

// Peek is Get, but does not count as a hit or miss.
func (v *View) Peek(key []byte) (Entry, bool) {
	v.space.losses.noteLookup(v, key)
	r, ok := v.lookup(key)
	if !ok {
		return Entry{}, false
	}
	e := v.space.entryOf(r)
	if !v.exists(e) || v.Cold != nil && !v.admitCold(r) {
		return Entry{}, false
	}
	return e, true
}

func (v *View) lookup(key []byte) (dict.Record, bool) {
	at := v.place(key)
	if at.probe != nil && at.probe.Table == v.data().keys {
		return v.data().keys.GetProbed(at.probe, key)
	}
	return v.data().keys.Get(at.pos, key)
}

// exists reports whether a stored entry is live at the View's instant.
func (v *View) exists(e Entry) bool {
	at := e.expiry(v.space.wallOffset)
	if at == 0 {
		return true
	}
	if at <= v.at.Logged {
		if v.effects != nil {
			v.effects.recordHidden(v.index, e.key)
		}
		return false
	}
	if at <= v.at.Now {
		v.tickNeeded = true
	}
	return true
}

// Watch makes TickNeeded report true if a watched key or one of its hash fields is due to expire
// but log time has not yet reached the deadline.
func (v *View) Watch(key []byte) {
	if e, ok := v.Peek(key); ok && e.obj != nil {
		if m := v.space.expiringBy(e.obj, v.at.Now); m != nil {
			v.WatchMembers(m)
		}
	}
}

// Exists reports whether key exists.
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

func (e Entry) text() (t Text, ok bool, err error) {
	t, isText := e.Text()
	if !isText {
		return Text{}, false, resp.ErrWrongType
	}
	return t, true, nil
}

// Len returns the number of live keys.
func (v *View) Len() int {
	d := v.data()
	v.checkPendingExpiry()
	return d.visibleLen() - d.visibleDue(v.at.Logged)
}

// checkPendingExpiry makes TickNeeded report true if any key's deadline has passed on the reader's
// clock (Now) but not yet in log time (Logged).
func (v *View) checkPendingExpiry() {
	v.space.losses.noteWalk(v)
	if d := v.data(); v.at.Now > v.at.Logged && d.visibleDue(v.at.Now) > d.visibleDue(v.at.Logged) {
		v.tickNeeded = true
	}
}

// Each calls fn for every live key, in position order, until fn returns false.
func (v *View) Each(fn func(Entry) bool) {
	v.checkPendingExpiry()
	v.Spend(keySteps * v.data().visibleLen())
	v.data().ascendVisible(0, func(_ uint64, r dict.Record) bool {
		e := v.space.entryOf(r)
		return !v.exists(e) || fn(e)
	})
}

// Scan visits count keys starting at cursor, calls fn for the live ones, and returns the next
// cursor, or 0 at the end. Cursors are positions, so they are valid on every node and across
// restarts. Keys that exist throughout a scan are always returned. Keys that share a position are
// visited together, so count may be exceeded.
func (v *View) Scan(cursor uint64, count int, fn func(Entry)) (next uint64) {
	v.checkPendingExpiry()
	seen := 0
	next = v.space.Scan(v.index, cursor, count, func(e Entry) {
		if seen++; v.exists(e) {
			fn(e)
		}
	})
	v.Spend(keySteps * seen)
	return next
}

// RandomKey returns a live key, chosen uniformly unless nearly all stored keys have expired. In
// that case it picks an expiring key from the deadline index, or scans from a random position for a
// persistent key, which may be slow.
func (v *View) RandomKey() (key []byte, ok bool) {
	if v.Len() == 0 {
		return nil, false
	}
	const tries = 100 // if every try fails, it is almost certain that at least 95% of the keys have expired
	rnd, d := v.Rand(), v.data()
	stored := uint64(d.visibleLen())
	var pos uint64
	for range tries {
		var r dict.Record
		pos, r, _ = d.keys.At(d.storedRank(int(rnd.Below(stored))))
		if v.exists(v.space.entryOf(r)) {
			return r.Key, true
		}
	}
	due, indexed := d.visibleDue(v.at.Logged), d.hiddenLen() == 0 // the deadline index includes hidden keys
	if n := int(rnd.Below(stored - uint64(due))); indexed && n < d.expiring()-due {
		return d.liveExpiring(v.at.Logged, n).Key(), true
	}
	take := func(_ uint64, r dict.Record) bool {
		if at := v.space.entryOf(r).expiry(v.space.wallOffset); at == 0 || !indexed && at > v.at.Logged {
			key, ok = r.Key, true
		}
		return !ok
	}
	if d.ascendVisible(pos, take); !ok {
		d.ascendVisible(0, take)
	}
	return key, ok
}

// Offline reports whether SetOffline was called.
func (v *View) Offline() bool { return v.space.offline }
