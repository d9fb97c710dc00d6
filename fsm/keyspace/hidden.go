package keyspace

import (
	"cmp"
	"slices"

	"github.com/raftkv/raftkv/fsm/internal/base/dict"
	"github.com/raftkv/raftkv/fsm/internal/base/memo"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/resp"
)

// A key is hidden if its slot is not held by this group. Hidden keys stay in the tables and indexes, so
// every count and walk must skip them. Lookups by name do not: the caller checks the slot first.

// slotMask divides the slots into visible and hidden ones. It is immutable, and nil hides nothing.
type slotMask struct {
	held            [resp.Slots / 64]uint64
	visible, hidden []span // sorted; hidden may omit spans without keys
	// Each hidden slot is arriving, kept or garbage.
	arriving span
	garbage  []span
}

// span is the range of positions [from, to).
type span struct{ from, to uint64 }

func spanOf(r shard.Range) span { return span{slotStart(r.First), slotStart(r.Last + 1)} }

func (s span) empty() bool { return s.to <= s.from }

func (s span) contains(pos uint64) bool { return s.from <= pos && pos < s.to }

func (s span) containsKey(key []byte) bool { return s.contains(slotStart(resp.Slot(key))) }

func newSlotMask(state *shard.State) *slotMask {
	held := state.Held()
	if held.Count() == resp.Slots {
		return nil
	}
	m := new(slotMask)
	if state.In != nil {
		m.arriving = spanOf(state.In.Slots)
	}
	gap, ranges := spanOf(shard.All()), held.Ranges()
	m.visible, m.hidden = make([]span, 0, len(ranges)), make([]span, 0, len(ranges)+1)
	for _, r := range ranges {
		for slot := r.First; slot <= r.Last; slot++ {
			m.held[slot/64] |= 1 << (slot % 64)
		}
		s := spanOf(r)
		m.visible = append(m.visible, s)
		m.hidden = appendSpan(m.hidden, span{gap.from, s.from})
		gap.from = s.to
	}
	m.hidden = appendSpan(m.hidden, gap)
	used := appendSpan(make([]span, 0, len(state.Kept)+1), m.arriving)
	for _, k := range state.Kept {
		used = append(used, spanOf(k.Slots))
	}
	slices.SortFunc(used, func(a, b span) int { return cmp.Compare(a.from, b.from) })
	m.garbage = subtractSpans(m.hidden, used)
	return m
}

// withoutGarbage returns the mask for a Space that stores no garbage. Its counts skip the slots of other groups, which
// thousands of pinned slots may separate.
func (m *slotMask) withoutGarbage() *slotMask {
	if m == nil {
		return nil
	}
	rest := *m
	if rest.hidden = subtractSpans(m.hidden, m.garbage); len(rest.hidden) == 0 && m.arriving.empty() {
		return nil
	}
	return &rest
}

// subtractSpans returns what spans covers and gaps does not. Both are sorted by their start, and gaps may overlap.
func subtractSpans(spans, gaps []span) (rest []span) {
	covered := uint64(0) // the highest end of the gaps so far
	for _, s := range spans {
		for ; len(gaps) > 0 && gaps[0].from < s.to; gaps = gaps[1:] {
			rest = appendSpan(rest, span{max(s.from, covered), gaps[0].from})
			covered = max(covered, gaps[0].to)
		}
		rest = appendSpan(rest, span{max(s.from, covered), s.to})
	}
	return rest
}

func appendSpan(spans []span, s span) []span {
	if s.empty() {
		return spans
	}
	return append(spans, s)
}

func (m *slotMask) hidesSlot(slot int) bool { return m != nil && m.held[slot/64]>>(slot%64)&1 == 0 }

func (m *slotMask) hidesPosition(pos uint64) bool { return m.hidesSlot(int(pos >> hashBits)) }

func (m *slotMask) hides(key []byte) bool { return m != nil && m.hidesSlot(resp.Slot(key)) }

// visitor receives the records of a table, until it returns false.
type visitor = func(pos uint64, r dict.Record) bool

// ascendSpan visits the stored keys in s, and reports whether it reached the end.
func (d *database) ascendSpan(s span, fn visitor) (finished bool) {
	finished = true
	if !s.empty() {
		d.keys.Ascend(s.from, func(pos uint64, r dict.Record) bool {
			if pos >= s.to {
				return false
			}
			finished = fn(pos, r)
			return finished
		})
	}
	return finished
}

// ascendVisible visits the visible keys, starting at a position.
func (d *database) ascendVisible(from uint64, fn visitor) {
	m := d.space.mask
	if m == nil {
		d.keys.Ascend(from, fn)
		return
	}
	for more := true; more; {
		more = false
		d.keys.Ascend(from, func(pos uint64, r dict.Record) bool {
			if !m.hidesPosition(pos) {
				return fn(pos, r)
			}
			next, _ := slices.BinarySearchFunc(m.visible, pos, func(s span, pos uint64) int { return cmp.Compare(s.from, pos) })
			if more = next < len(m.visible); more {
				from = m.visible[next].from
			}
			return false
		})
	}
}

func (d *database) countIn(spans ...span) (n int) {
	for _, s := range spans {
		n += d.keys.CountRange(s.from, s.to)
	}
	return n
}

// hiddenCounts locates a database's hidden keys. It is immutable.
type hiddenCounts struct {
	spans  []span // the hidden spans that have keys
	before []int  // for each span, the hidden keys in earlier spans; followed by the total
}

// hiddenCache holds the hiddenCounts for a mask, because a group may keep a thousand separate copies. A database shares it
// with its Mirrors and the undo log, and gets a new one when a hidden key comes or goes.
type hiddenCache = memo.Last[*slotMask, hiddenCounts]

var noneHidden = hiddenCounts{before: []int{0}}

func (d *database) hiddenCounts() *hiddenCounts {
	m := d.space.mask
	if m == nil || d.keys.Len() == 0 {
		return &noneHidden
	}
	return d.hidden.Get(m, func() *hiddenCounts {
		c, total := &hiddenCounts{before: []int{0}}, 0
		for _, s := range m.hidden {
			if n := d.countIn(s); n > 0 {
				total += n
				c.spans, c.before = append(c.spans, s), append(c.before, total)
			}
		}
		return c
	})
}

// noteKey must be called when a key is added or removed, after saveTotals.
func (d *database) noteKey(pos uint64) {
	if d.space.layout.hidesPosition(pos) {
		d.hidden = new(hiddenCache)
	}
}

func (d *database) hiddenLen() int {
	c := d.hiddenCounts()
	return c.before[len(c.spans)]
}

func (d *database) visibleLen() int { return d.keys.Len() - d.hiddenLen() }

// storedRank converts a rank among the visible keys to a rank in the table.
func (d *database) storedRank(rank int) int {
	c := d.hiddenCounts()
	low, high := 0, len(c.spans) // bounds on the number of spans that precede the key
	for low < high {
		if mid := (low + high) / 2; d.keys.CountRange(0, c.spans[mid].from)-c.before[mid] > rank {
			high = mid
		} else {
			low = mid + 1
		}
	}
	return rank + c.before[low]
}

// visibleDue is like dueBy, but skips hidden keys. It scans either the expired keys or the hidden keys,
// whichever are fewer.
func (d *database) visibleDue(now int64) int {
	due, m := d.dueBy(now), d.space.mask
	if due == 0 || m == nil {
		return due
	}
	if due < d.hiddenLen() {
		return due - d.countDue(now, m.hides)
	}
	for _, s := range d.hiddenCounts().spans {
		d.ascendSpan(s, func(_ uint64, r dict.Record) bool {
			if at := d.space.entryOf(r).expiry(d.space.wallOffset); at != 0 && at <= now {
				due--
			}
			return true
		})
	}
	return due
}

// deadlineCounts counts stored keys by the kind of their deadlines.
type deadlineCounts struct{ expiring, fieldsOnly, timedHashes int }

// maxCensus caps the keys that visibleDeadlines examines.
const maxCensus = 2048

// visibleDeadlines counts the visible keys that have deadlines. The result is an estimate while both the
// hidden and the visible keys exceed maxCensus. Exact counts would need bookkeeping in every write.
func (d *database) visibleDeadlines() deadlineCounts {
	all, hidden := deadlineCounts{d.expiring(), d.fieldsOnly, d.fieldDeadlines.Len()}, d.hiddenLen()
	if hidden == 0 || all == (deadlineCounts{}) {
		return all
	}
	visible := d.keys.Len() - hidden
	if visible <= hidden {
		return d.census(d.space.mask.visible, visible)
	}
	c := d.census(d.hiddenCounts().spans, hidden)
	clamp := func(n int) int { return min(max(n, 0), visible) }
	return deadlineCounts{clamp(all.expiring - c.expiring), clamp(all.fieldsOnly - c.fieldsOnly), clamp(all.timedHashes - c.timedHashes)}
}

// census extrapolates the deadlines of the n keys in spans from the first maxCensus.
func (d *database) census(spans []span, n int) (c deadlineCounts) {
	seen := 0
	count := func(_ uint64, r dict.Record) bool {
		m := metaOf(r.Data)
		if m.expireAt != 0 || m.last != 0 {
			c.expiring++
		}
		if m.expireAt == 0 && m.last != 0 {
			c.fieldsOnly++
		}
		if m.first != 0 {
			c.timedHashes++
		}
		seen++
		return seen < maxCensus
	}
	for _, s := range spans {
		if !d.ascendSpan(s, count) {
			return deadlineCounts{c.expiring * n / seen, c.fieldsOnly * n / seen, c.timedHashes * n / seen}
		}
	}
	return c
}

// maxSpared is how many arriving keys in each index are exempt from active expiry in a move below feature.DeferredExpiry.
// Every replica must use the same number.
const maxSpared = 256

// firstToExpire returns the record of an index that active expiry removes next. It skips deferred or spared
// keys, so that a key that expires while it changes owners is removed, and reported, when the move has ended.
func (d *database) firstToExpire(index *deadlineIndex) (at uint64, first dict.Record, ok bool) {
	if index.Len() == 0 {
		return 0, first, false
	}
	if p := &d.space.deferral; p.active() {
		return index.At(p.skip(index, 0))
	}
	m := d.space.mask
	if m == nil || m.arriving.empty() {
		return index.Min()
	}
	spared := 0
	index.Ascend(0, func(pos uint64, r dict.Record) bool {
		if spared++; spared > maxSpared || !m.arriving.containsKey(r.Key) {
			at, first, ok = pos, r, true
		}
		return !ok
	})
	return at, first, ok
}

// removeHiddenFields is like removeFields, but informs no observer.
func (t *Txn) removeHiddenFields(key []byte, limit int) (removed int) {
	e, ok := t.Get(key)
	if !ok { // the whole key has expired, but was spared
		t.data().remove(t.place(key), key)
		return 1
	}
	e = t.editObject(key, e)
	removed = e.obj.Value.(Expiring).RemoveDue(t.at.Logged, limit, nil)
	t.recount(key, &e, valueOf(e.obj), e.Version())
	return removed
}
