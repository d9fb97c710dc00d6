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
// least used record. Concurrent updates of one row may be lost. Without the tags, deleted keys would
// pollute the counters of others, and LFU would have fewer hits than in Redis.
type accessTable struct {
	rows  []row
	shift int    // the top bits of the hash select the row
	since uint32 // the tick at which recording began
}

// row is one set of the table, and fills a cache line.
type row struct {
	records [7]atomic.Uint64
	// dropped is the most recently used record that the row has replaced. No key without a record
	// was accessed later.
	dropped atomic.Uint64
}

const (
	slotSize   = 8
	rowSlots   = 8
	minRowBits = 9
	tick       = 10 * time.Millisecond // 32 bits of ticks span more than a year
)

// record packs a key's statistics, from the high bits down: a 24-bit hash tag, the 32-bit tick of
// the last access, and the 8-bit LFU counter. The zero record marks an empty slot.
type record uint64

func newRecord(tag uint64, at, count uint32) record {
	return record(tag<<40 | uint64(at)<<8 | uint64(count))
}
func (m record) tag() uint64   { return uint64(m) >> 40 }
func (m record) at() uint32    { return uint32(m >> 8) }
func (m record) count() uint32 { return uint32(m & 255) }

// splitBits is half the size of a tag. The upper half repeats the hash bits that select a row in
// larger tables, so that a record can be moved to its row when the table grows.
const splitBits = 12

// tagOf returns the nonzero tag of a hash.
func tagOf(h uint64) uint64 {
	return h<<minRowBits>>(64-splitBits)<<splitBits | h&(1<<splitBits-1) | 1
}

var seed = maphash.MakeSeed()

func hashKey(db int, key []byte) uint64 {
	return maphash.Bytes(seed, key) ^ uint64(db)*0x9e3779b97f4a7c15
}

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

// newAccessTable returns a table with at least the given number of slots.
func newAccessTable(slots int, since uint32) *accessTable {
	log := max(minRowBits, bits.Len(uint(max(slots-1, 0)/rowSlots)))
	return &accessTable{rows: make([]row, 1<<log), shift: 64 - log, since: since}
}

func (u *accessTable) slots() int        { return len(u.rows) * rowSlots }
func (u *accessTable) row(h uint64) *row { return &u.rows[h>>u.shift] }

// estimateRecords extrapolates the number of records from the first rows.
func (u *accessTable) estimateRecords() (records int) {
	for i := range 1 << minRowBits {
		_, n := u.rows[i].find(0)
		records += n
	}
	return records * (len(u.rows) >> minRowBits)
}

// find returns the record of a hash, or 0.
func (u *accessTable) find(h uint64) record {
	m, _ := u.row(h).find(tagOf(h))
	return m
}

// idle returns the ticks since the last access to a hash. If the table has dropped its record, or
// never had one, the result is a lower bound.
func (u *accessTable) idle(h uint64, at uint32) uint32 {
	if m := u.find(h); m != 0 {
		return m.idle(at)
	}
	idle := at - u.since
	if m := record(u.row(h).dropped.Load()); m != 0 {
		idle = min(idle, m.idle(at))
	}
	return idle
}

// touch records an access. It reports whether that added a record to a row that is filling up.
func (u *accessTable) touch(h uint64, at uint32, f scorer) (crowded bool) {
	r, tag := u.row(h), tagOf(h)
	m, i := r.find(tag)
	if m == 0 {
		return r.put(newRecord(tag, at, initialCounter), at, f) >= len(r.records)/2
	}
	count := m.count()
	if f.LFU {
		count = f.increment(f.decayed(m, at))
	}
	if next := newRecord(tag, at, count); next != m { // avoid needless cache line invalidation
		r.records[i].Store(uint64(next))
	}
	return false
}

// copyTo copies the records used in the last maxIdle ticks to a larger table.
func (u *accessTable) copyTo(next *accessTable, maxIdle, at uint32, f scorer) {
	// A record's tag tells the first known bits of the row number that u lacks. In huge tables it
	// is copied to all rows that remain possible, where the wrong copies are eventually replaced.
	used, added := 64-u.shift-minRowBits, u.shift-next.shift
	known := min(added, max(0, splitBits-used))
	for i := range u.rows {
		children := next.rows[i<<added:][:1<<added]
		if m := record(u.rows[i].dropped.Load()); m != 0 {
			for j := range children {
				children[j].drop(m, at)
			}
		}
		for j := range u.rows[i].records {
			m := record(u.rows[i].records[j].Load())
			if m == 0 || m.idle(at) > maxIdle {
				continue
			}
			first := 0
			if known > 0 {
				first = int(m.tag()>>(2*splitBits-used-known)) & (1<<known - 1) << (added - known)
			}
			for k := range 1 << (added - known) {
				r := &children[first+k]
				if old, _ := r.find(m.tag()); old == 0 || m.idle(at) < old.idle(at) {
					r.put(m, at, f)
				}
			}
		}
	}
}

// find returns the record with a tag and its index. If there is none, it returns 0 and the number
// of records.
func (r *row) find(tag uint64) (m record, i int) {
	for i := range r.records {
		if m := record(r.records[i].Load()); m == 0 || m.tag() == tag {
			return m, i
		}
	}
	return 0, len(r.records)
}

// put stores m, and returns the result of find for its tag. A full row drops its least used record.
func (r *row) put(m record, at uint32, f scorer) int {
	_, found := r.find(m.tag())
	i := found
	if i == len(r.records) {
		worst := uint64(0)
		for j := range r.records {
			if s := f.score(record(r.records[j].Load()), at); s >= worst {
				i, worst = j, s
			}
		}
		r.drop(record(r.records[i].Load()), at)
	}
	r.records[i].Store(uint64(m))
	return found
}

func (r *row) drop(m record, at uint32) {
	if old := record(r.dropped.Load()); old == 0 || m.idle(at) < old.idle(at) {
		r.dropped.Store(uint64(m))
	}
}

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
