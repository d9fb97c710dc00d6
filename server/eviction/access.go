package eviction

import (
	"hash/maphash"
	"math/bits"
	"math/rand/v2"
	"sync/atomic"
	"time"
)

// accessTable is a lock-free, set-associative table of key access statistics. A key's hash selects
// a row, and a tag from the same hash identifies its record in that row. A full row replaces its
// least used record. Capacity is at least twice the key count, so a key that is deleted and soon
// recreated keeps its history.
type accessTable struct {
	epoch time.Time
	rows  []row
	shift int // the top bits of the hash select the row
}

// row is one set of the table. Its eight records fill a cache line.
type row [8]atomic.Uint64

const (
	minRows = 1 << 9
	tick    = 10 * time.Millisecond // 32 bits of ticks span more than a year
)

// record packs a key's statistics, from the high bits down: a 24-bit hash tag, the 32-bit tick of
// the last access, and the 8-bit LFU counter.
type record uint64

const tagBits = 24

func newRecord(tag uint64, at, count uint32) record {
	return record(tag<<40 | uint64(at)<<8 | uint64(count))
}
func (m record) tag() uint64   { return uint64(m) >> 40 }
func (m record) at() uint32    { return uint32(m >> 8) }
func (m record) count() uint32 { return uint32(m & 255) }

// maxAhead is the furthest, in ticks, that a record's access time can be ahead of the caller's
// clock. A larger difference is treated as a time in the past.
const maxAhead = uint32(time.Hour / tick)

// idle returns the number of ticks from the key's last access until the given time. Callers read
// the clock before they load the record, so a concurrent access can appear to be in the future;
// idle then returns 0.
func (m record) idle(at uint32) uint32 {
	if m.at()-at <= maxAhead {
		return 0
	}
	return at - m.at()
}

func newAccessTable(keys int, now time.Time) *accessTable {
	n := max(minRows, 4*keys/len(row{}))
	log := bits.Len(uint(n - 1))
	return &accessTable{epoch: now, rows: make([]row, 1<<log), shift: 64 - log}
}

// grown returns a table large enough for the given number of keys, which may be u itself.
func (u *accessTable) grown(keys int) *accessTable {
	if 2*keys <= len(u.rows)*len(row{}) {
		return u
	}
	next := newAccessTable(keys, u.epoch)
	for i, each := 0, len(next.rows)/len(u.rows); i < len(next.rows); i++ {
		for j := range next.rows[i] { // records copied into the wrong row are eventually replaced
			next.rows[i][j].Store(u.rows[i/each][j].Load())
		}
	}
	return next
}

var seed = maphash.MakeSeed()

// find returns a key's row, tag, record and index in the row. The index is -1 if there is no
// record.
func (u *accessTable) find(db int, key []byte) (r *row, tag uint64, m record, at int) {
	h := maphash.Bytes(seed, key) ^ uint64(db)*0x9e3779b97f4a7c15
	r, tag = &u.rows[h>>u.shift], h&(1<<tagBits-1)|1 // tags are nonzero, because a zero record marks an empty slot
	for i := range r {
		if m := record(r[i].Load()); m.tag() == tag {
			return r, tag, m, i
		}
	}
	return r, tag, 0, -1
}

// touch records an access. Concurrent updates may be lost.
func (u *accessTable) touch(db int, key []byte, now time.Time, f scorer) {
	r, tag, m, i := u.find(db, key)
	at := u.ticks(now)
	count := uint32(initialCounter)
	if i >= 0 {
		count = f.increment(f.decayed(m, at))
	} else {
		i = r.leastUsed(at, f)
	}
	if next := newRecord(tag, at, count); next != m { // avoid needless cache line invalidation
		r[i].Store(uint64(next))
	}
}

// chooseLeastUsed returns the index of the record to replace.
func (r *row) leastUsed(at uint32, f scorer) int {
	best, worst := 0, uint64(0)
	for i := range r {
		m := record(r[i].Load())
		if m == 0 {
			return i
		}
		if s := f.score(m, at); s >= worst {
			best, worst = i, s
		}
	}
	return best
}

func (u *accessTable) ticks(now time.Time) uint32 { return uint32(now.Sub(u.epoch) / tick) }

// scorer updates and compares access statistics. It uses Redis's logarithmic LFU counter, which
// grows probabilistically according to Factor (lfu-log-factor) and drops by one for every Decay
// minutes without an access. See redis/src/evict.c:LFULogIncr and LFUDecrAndReturn.
type scorer struct {
	Factor, Decay int64
	LFU           bool // rank by counter first, then by idle time
}

const initialCounter = 5 // keeps new keys from being evicted immediately

// decayed returns m's LFU counter after applying the decay up to the given time.
func (f scorer) decayed(m record, at uint32) uint32 {
	if f.Decay <= 0 {
		return m.count()
	}
	minutes := int64(time.Duration(m.idle(at)) * tick / time.Minute)
	return uint32(max(0, int64(m.count())-minutes/f.Decay))
}

// increment returns counter n after one more access.
func (f scorer) increment(n uint32) uint32 {
	if n < 255 && rand.Float64()*(float64(max(0, int64(n)-initialCounter))*float64(f.Factor)+1) < 1 {
		n++
	}
	return n
}

// score ranks a key for eviction; the highest score is evicted first.
func (f scorer) score(m record, at uint32) uint64 {
	idle := uint64(m.idle(at))
	if f.LFU {
		idle |= uint64(255-f.decayed(m, at)) << 32
	}
	return idle
}
