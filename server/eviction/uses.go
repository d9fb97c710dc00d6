package eviction

import (
	"hash/maphash"
	"math/bits"
	"math/rand/v2"
	"sync/atomic"
	"time"
)

// uses remembers when keys were used last, and how often. It is a table of marks in rows. A
// key's hash decides its row, and in the row its mark is found by another part of the hash.
// If a row is full, the least used mark there makes way. There is room for at least twice as many keys
// as there are, so that marks of keys that were removed stay for a while: one that comes back
// soon finds its former uses.
type uses struct {
	began time.Time
	rows  []row
	shift int // a hash's upper bits are the row
}

// row is a cache line.
type row [8]atomic.Uint64

const (
	leastRows = 1 << 9
	tick      = 10 * time.Millisecond // the unit of time; 32 bits are more than a year
)

// mark is what is known of a key: from the top, 24 bits of its hash, the tick of its last use,
// and Redis's counter.
type mark uint64

const tagBits = 24

func markOf(tag uint64, at, count uint32) mark { return mark(tag<<40 | uint64(at)<<8 | uint64(count)) }
func (m mark) tag() uint64                     { return uint64(m) >> 40 }
func (m mark) at() uint32                      { return uint32(m >> 8) }
func (m mark) count() uint32                   { return uint32(m & 255) }

// maxAhead is how many ticks a mark may be ahead of a caller's reading of the clock.
const maxAhead = uint32(time.Hour / tick)

// idle returns the ticks from the last use until at. Callers read the clock before they read the
// mark, so a concurrent use can be later than at; the key is then not idle at all.
func (m mark) idle(at uint32) uint32 {
	if m.at()-at <= maxAhead {
		return 0
	}
	return at - m.at()
}

func newUses(keys int, now time.Time) *uses {
	n := max(leastRows, 4*keys/len(row{}))
	log := bits.Len(uint(n - 1))
	return &uses{began: now, rows: make([]row, 1<<log), shift: 64 - log}
}

// grown returns a table with room for this many keys: the same one if it is large enough.
func (u *uses) grown(keys int) *uses {
	if 2*keys <= len(u.rows)*len(row{}) {
		return u
	}
	next := newUses(keys, u.began)
	for i, each := 0, len(next.rows)/len(u.rows); i < len(next.rows); i++ {
		for j := range next.rows[i] { // the marks that belong into its neighbours will make way
			next.rows[i][j].Store(u.rows[i/each][j].Load())
		}
	}
	return next
}

var seed = maphash.MakeSeed()

// find returns a key's row, its tag, and its mark with its place there, or -1.
func (u *uses) find(db int, key []byte) (r *row, tag uint64, m mark, at int) {
	h := maphash.Bytes(seed, key) ^ uint64(db)*0x9e3779b97f4a7c15
	r, tag = &u.rows[h>>u.shift], h&(1<<tagBits-1)|1 // no mark is 0
	for i := range r {
		if m := mark(r[i].Load()); m.tag() == tag {
			return r, tag, m, i
		}
	}
	return r, tag, 0, -1
}

// note counts a use. Of two at the same moment one may be lost.
func (u *uses) note(db int, key []byte, now time.Time, f Frequency) {
	r, tag, m, i := u.find(db, key)
	at := u.ticks(now)
	count := uint32(newKey)
	if i >= 0 {
		count = f.more(f.now(m, at))
	} else {
		i = r.least(at, f)
	}
	if next := markOf(tag, at, count); next != m { // a write would take the row from the other processors
		r[i].Store(uint64(next))
	}
}

// least returns the place of the mark that says least.
func (r *row) least(at uint32, f Frequency) int {
	best, worst := 0, uint64(0)
	for i := range r {
		m := mark(r[i].Load())
		if m == 0 {
			return i
		}
		if s := f.score(m, at); s >= worst {
			best, worst = i, s
		}
	}
	return best
}

func (u *uses) ticks(now time.Time) uint32 { return uint32(now.Sub(u.began) / tick) }

// Frequency says how uses are counted and compared. The counter is Redis's: it grows by
// chance, the slower the larger it is (Factor is lfu-log-factor), and loses 1 in each Decay
// minutes without a use. Source: redis/src/evict.c:LFULogIncr, LFUDecrAndReturn.
type Frequency struct {
	Factor, Decay int64
	First         bool // keys with a low counter are evicted first, otherwise those not used for long
}

const newKey = 5 // the counter of a key that was used once, so that it is not evicted at once

// now returns a counter as it is at a tick.
func (f Frequency) now(m mark, at uint32) uint32 {
	if f.Decay <= 0 {
		return m.count()
	}
	minutes := int64(time.Duration(m.idle(at)) * tick / time.Minute)
	return uint32(max(0, int64(m.count())-minutes/f.Decay))
}

// more returns a counter after one more use.
func (f Frequency) more(n uint32) uint32 {
	if n < 255 && rand.Float64()*(float64(max(0, int64(n)-newKey))*float64(f.Factor)+1) < 1 {
		n++
	}
	return n
}

// score returns how good it is to evict a key: the higher the better.
func (f Frequency) score(m mark, at uint32) uint64 {
	idle := uint64(m.idle(at))
	if f.First {
		idle |= uint64(255-f.now(m, at)) << 32
	}
	return idle
}
