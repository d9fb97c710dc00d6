package shipper

import (
	"cmp"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/server/backup/archive"
)

const (
	// MaxTailBytes limits the size of the unarchived entries. Beyond it the oldest are dropped, and
	// this node can no longer continue the chain.
	MaxTailBytes = 128 << 20
	// The entries kept in memory take at most 1/memoryDivisor of the node's memory. The data of further entries is read
	// back from the Raft log.
	memoryDivisor = 32
	// An item takes memory even without its data. If that overhead alone exceeds the share above, and the heap cannot
	// spare reserveBytes, the oldest items are dropped.
	reserveBytes = 1 << 20
	// maxHeldBytes limits the entries without changes that wait for an entry with changes.
	maxHeldBytes = 1 << 20
	// A segment ends with the entry that takes it past Tail.segmentBytes or maxSegmentMarks.
	maxSegmentBytes = 16 << 20
	maxSegmentMarks = 4096
	// itemOverhead and markOverhead approximate the memory that an item and a mark need.
	itemOverhead = 128
	markOverhead = 96
)

// Tail holds the applied entries that are not yet known to be archived. It implements cluster.LogTap.
// It is safe for concurrent use, and never makes the applier wait for I/O.
type Tail struct {
	limit   int // MaxTailBytes, except in tests
	machine *fsm.Machine
	wake    chan struct{} // signaled by an entry that must be archived
	full    chan struct{} // signaled while there is enough for a segment

	// UseLog sets these fields.
	log                     Log
	maxMemory, segmentBytes int

	usersChanged atomic.Uint64 // see archive.History

	mu sync.Mutex // guards the fields below
	// items holds every entry with commands after the point called after.
	after  archive.Point
	items  []item
	bytes  int
	memory int            // the part of bytes that is in memory
	held   int            // bytes appended since the last item with a due time
	marks  []archive.Mark // of the entry being applied
	// lost is the time since which changes up to the point after may be unarchived, or zero if none was dropped.
	lost time.Time
	// owners holds the time at which a group got its first slots, by ID.
	owners map[string]int64
}

// A Log returns the data of a committed entry, or nil if the entry has been compacted.
type Log func(index uint64) ([]byte, error)

type item struct {
	archive.Entry     // Data is nil if it was left in the log
	size          int // in bytes, including Data even if it was left in the log
	marks         []archive.Mark
	// due is when the entry was applied. It is zero for an entry without changes, such as an audit or
	// the first entry of a term, which is archived only with a later entry.
	due time.Time
}

func (it *item) memory() int { return cap(it.Data) + itemOverhead + len(it.marks)*markOverhead }

// NewTail returns an empty Tail for the entries that m applies.
func NewTail(m *fsm.Machine) *Tail {
	t := &Tail{limit: MaxTailBytes, machine: m, wake: make(chan struct{}, 1), full: make(chan struct{}, 1), owners: make(map[string]int64)}
	t.maxMemory, t.segmentBytes = math.MaxInt, maxSegmentBytes
	m.OnNotice(func(n *fsm.Notice) {
		t.mu.Lock()
		defer t.mu.Unlock()
		for _, f := range n.Flushes {
			t.marks = append(t.marks, archive.Mark{Point: archive.Point{Index: n.Index, Time: n.Time}, Text: f.Text, Position: f.Position})
		}
		if altersUser(n.Before.Users(), n.After.Users()) {
			t.usersChanged.Store(n.Index)
		}
		if n.Before.Shards() != n.After.Shards() {
			before := otherOwners(n.Before.Shards())
			for _, o := range otherOwners(n.After.Shards()) {
				if t.owners[o.ID] == 0 && !slices.Contains(before, o) {
					t.owners[o.ID] = n.Time
				}
			}
		}
	})
	return t
}

// UseLog limits t's memory and segment size to a share of nodeMemory. Data that does not fit is read back from log.
// UseLog must be called before t is used.
func (t *Tail) UseLog(log Log, nodeMemory int64) {
	t.log, t.maxMemory = log, int(min(nodeMemory/memoryDivisor, MaxTailBytes))
	t.segmentBytes = min(t.maxMemory/2, maxSegmentBytes)
}

// altersUser reports whether an existing user was changed or deleted. The default user always exists.
func altersUser(before, after *system.Users) bool {
	for u := range before.Diff(after) {
		if old, existed := before.Get(u.Name); old.Rules != u.Rules && (existed || u.Name == "default") {
			return true
		}
	}
	return false
}

// ownerSince returns when a group got its first slots, or 0 if this process did not see that.
func (t *Tail) ownerSince(id string) int64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.owners[id]
}

// Append adds an entry. It may retain data, which is the encoding of b.
func (t *Tail) Append(at fsm.Position, b *entry.Batch, data []byte) {
	t.mu.Lock()
	defer t.mu.Unlock()
	it := item{Entry: archive.Entry{Point: archive.Point{Index: at.Index, ID: b.ID, Time: b.Now + b.WallOffset}, Term: at.Term, Data: data}}
	if b.Now == 0 { // the first entry of a term may have no timestamp
		it.Time = t.lastLocked().Time
	}
	it.marks, t.marks = t.marks, nil
	if it.size = it.memory(); t.memory+it.size > t.maxMemory {
		it.Data = nil
	}
	if t.held += it.size; t.held > maxHeldBytes || slices.ContainsFunc(b.Proposals, changesState) {
		it.due, t.held = time.Now(), 0
		signal(t.wake)
	}
	t.items, t.bytes, t.memory = append(t.items, it), t.bytes+it.size, t.memory+it.memory()
	limit := t.limit
	if len(t.items)*itemOverhead > t.maxMemory && t.memory%reserveBytes < it.memory() && !t.heapHasRoom() {
		limit = t.bytes / 2
	}
	for t.bytes > limit {
		t.loseOldestLocked()
	}
	if t.bytes >= t.segmentBytes {
		signal(t.full)
	}
}

func (t *Tail) heapHasRoom() bool {
	meter := t.machine.NewMeter()
	defer meter.Finish()
	return meter.Allocate(reserveBytes)
}

func changesState(p entry.Proposal) bool {
	for i := range p.Commands {
		if _, _, isAudit := system.AuditMark(&p.Commands[i]); !p.Commands[i].Read && !(p.System && isAudit) {
			return true
		}
	}
	return false
}

func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// Skip reports that the next entry follows the given index, because a snapshot replaced the state.
// now is the wall-clock time of that state, or 0.
func (t *Tail) Skip(index uint64, now int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if index != t.lastLocked().Index {
		t.dropLocked(len(t.items))
		t.after, t.lost = archive.Point{Index: index, Time: now}, cmp.Or(t.lost, time.Now())
	}
	signal(t.wake) // the cluster ID may have been unknown when the earlier entries arrived
}

// Oldest returns the index of the oldest entry that t holds, or would hold.
func (t *Tail) Oldest() uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.after.Index + 1
}

func (t *Tail) lastLocked() archive.Point {
	if len(t.items) == 0 {
		return t.after
	}
	return t.items[len(t.items)-1].Point
}

// dropLocked removes the n oldest items.
func (t *Tail) dropLocked(n int) {
	for i := range n {
		it := &t.items[i]
		t.after, t.bytes, t.memory = it.Point, t.bytes-it.size, t.memory-it.memory()
	}
	clear(t.items[:n])
	t.items = t.items[n:]
}

// loseOldestLocked removes the oldest item, although it may be unarchived.
func (t *Tail) loseOldestLocked() {
	t.lost = cmp.Or(t.lost, t.items[0].due)
	t.dropLocked(1)
}

// lose removes the items up to index, although they may be unarchived.
func (t *Tail) lose(index uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for range t.countLocked(index) {
		t.loseOldestLocked()
	}
}

// countLocked returns the number of items up to index.
func (t *Tail) countLocked(index uint64) int {
	n, _ := slices.BinarySearchFunc(t.items, index+1, func(it item, index uint64) int { return cmp.Compare(it.Index, index) })
	return n
}

// id returns the ID of the entry at index, or 0 if it is unknown.
func (t *Tail) id(index uint64) uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	if n := t.countLocked(index); n > 0 && t.items[n-1].Index == index {
		return t.items[n-1].ID
	}
	if t.after.Index == index {
		return t.after.ID
	}
	return 0
}

// trim drops the entries up to index, which are archived.
func (t *Tail) trim(index uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.dropLocked(t.countLocked(index)); index >= t.after.Index {
		t.lost = time.Time{}
	}
}

// tailSummary summarizes a Tail.
type tailSummary struct {
	after, last archive.Point
	since       time.Time // when the oldest change was applied; zero if there is none
	bytes       int
}

func (t *Tail) summary() tailSummary {
	t.mu.Lock()
	defer t.mu.Unlock()
	b := tailSummary{after: t.after, last: t.lastLocked(), since: t.lost, bytes: t.bytes}
	for i := 0; i < len(t.items) && b.since.IsZero(); i++ {
		b.since = t.items[i].due
	}
	return b
}

// lastChange returns the index up to which the archive must reach to hold every change, or 0 if it does.
func (t *Tail) lastChange() uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	for i := len(t.items) - 1; i >= 0; i-- {
		if !t.items[i].due.IsZero() {
			return t.items[i].Index
		}
	}
	if t.lost.IsZero() {
		return 0
	}
	return t.after.Index
}

// segment returns the next segment after the given point, or nil if there are no entries or some
// were dropped.
func (t *Tail) segment(cluster string, after archive.Point) (_ *archive.Segment, err error) {
	s := t.planSegment(cluster, after)
	for i := 0; s != nil && i < len(s.Entries); i++ {
		e := &s.Entries[i]
		if e.Data != nil {
			continue
		}
		if e.Data, err = t.log(e.Index); err != nil {
			return nil, err
		}
		if e.Data == nil {
			t.lose(e.Index)
			return nil, nil
		}
	}
	return s, nil
}

// planSegment is like segment, but omits the data that was left in the log.
func (t *Tail) planSegment(cluster string, after archive.Point) *archive.Segment {
	t.mu.Lock()
	defer t.mu.Unlock()
	items := t.items[t.countLocked(after.Index):]
	if after.Index < t.after.Index || len(items) == 0 {
		return nil
	}
	s := &archive.Segment{Cluster: cluster, After: after}
	for i, size := 0, 0; i < len(items) && size < t.segmentBytes && len(s.Marks) < maxSegmentMarks; i++ {
		s.Entries, s.Marks = append(s.Entries, items[i].Entry), append(s.Marks, items[i].marks...)
		size += items[i].size
	}
	return s
}
