// Package batch implements group commit. Proposals that arrive while one log entry is being
// replicated are combined into the next, whichever connections they come from. The package knows
// each proposal's size and age, but nothing about Raft.
package batch

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/lease"
	"github.com/raftkv/raftkv/fsm/chunk"
	"github.com/raftkv/raftkv/fsm/entry"
)

// Item is a queued proposal.
type Item struct {
	api.Proposal
	// Size is the approximate size of the proposal in a log entry.
	Size int
	cost int // estimated script time, in microseconds
	// Deadline is when the item expires if it has not been proposed.
	Deadline time.Time
	group    *group
	taken    uint64 // sequence number of the last Take that returned the item; guarded by Queue.mu
	// Chunks splits a proposal that is too large for one entry. The proposer sets it when it logs
	// the first chunk.
	Chunks *chunk.Splitter
}

// large reports whether the proposal is too big to share a log entry with other proposals.
func (it *Item) large() bool { return it.Size > largeItem }

// chunked reports whether the proposal may be split into chunks.
func (it *Item) chunked() bool { return it.Size > MaxUnchunked }

// group is the state shared by proposals that one connection submitted together. If one is refused,
// so are all that follow. Its fields are guarded by Queue.mu.
type group struct {
	refused error
	locked  bool       // has proposals in flight, which the others must not overtake
	large   bool       // has a large proposal, whose chunks may delay the others
	visited uint64     // sequence number of the last Take in which nextLarge visited the group
	take    uint64     // sequence number of the Take for which used and held are valid
	used    int        // the group's bytes in the current entry
	held    holdReason // why the group is being skipped, or 0
	lease   lease.State
	checked uint64 // value of Queue.leaseChecks when the lease field was last set
}

// holdReason is why a group is skipped while an entry is filled.
type holdReason uint8

const (
	heldForTurn  holdReason = iota + 1 // until the other groups have had their turn
	heldForEntry                       // its next proposal does not fit in this entry
)

// Queue holds pending proposals in arrival order. It is safe for concurrent use.
//
// The queue has no capacity of its own, because its producers are bounded. A client of this node waits for the outcomes
// of one batch, whose arguments are already charged to its buffers. A follower limits what it has in flight.
type Queue struct {
	maxStarted int
	maxItem    func() int
	ready      chan struct{}
	onAdd      func(added int)
	largeBytes atomic.Int64 // total size of unanswered proposals above MaxUnchunked

	mu            sync.Mutex // guards the fields below
	items         []*Item
	bytes         int     // total size of items, excluding those above MaxUnchunked
	numLarge      int     // number of large items
	numLeased     int     // number of items with a lease
	suspended     []*Item // taken out of items until their leases are renewed or expire
	leaseChecks   uint64  // number of checkLeases calls
	turn          turn
	largeDeadline time.Time // groups that contain a large proposal do not expire before this time
	lastSmall     time.Time // when small proposals were last taken while a large one waited
	nextChunkAt   time.Time // see NextChunkAt
	takeSeq       uint64    // number of Take calls
	busy          bool      // an entry is being applied
	graceUntil    time.Time // no proposal expires before this time
	closed        error     // error for new proposals after Close

	// scriptsLast is set when a script exhausted the previous entry's budget. The next entry then
	// puts proposals without scripts first, so that they do not wait behind every slow script in
	// the queue.
	scriptsLast bool
}

// MaxUnchunked is the size of the largest proposal that is never split into chunks.
const MaxUnchunked = 1 << 20

// New returns an empty queue. maxItem returns the current size limit of a single proposal. If onAdd is non-nil,
// it is called after each Add with the number of proposals added.
//
// maxStarted limits the total size of the proposals whose chunks are being logged, not counting the largest of them.
// Further chunked proposals wait in the queue. maxStarted must leave space for the largest proposal in the state
// machine's reassembly buffer (chunk.MaxSize); otherwise proposals could evict each other's chunks indefinitely.
func New(maxStarted int, maxItem func() int, onAdd func(added int)) *Queue {
	return &Queue{maxStarted: maxStarted, maxItem: maxItem, ready: make(chan struct{}, 1), onAdd: onAdd}
}

// Ready returns a channel that signals added proposals. Spurious signals are possible.
func (q *Queue) Ready() <-chan struct{} { return q.ready }

// Add queues proposals that were submitted together. If a proposal is too large or the queue is
// closed, it and all that follow are refused.
func (q *Queue) Add(ps []api.Proposal, deadline time.Time) { q.notify(q.add(ps, deadline)) }

// AddAll is like Add for several connections. The groups share an entry if they fit.
func (q *Queue) AddAll(groups [][]api.Proposal, deadline time.Time) {
	added := 0
	for _, ps := range groups {
		added += q.add(ps, deadline)
	}
	q.notify(added)
}

func (q *Queue) add(ps []api.Proposal, deadline time.Time) (added int) {
	g := &group{}
	refused, maxItem := len(ps), q.maxItem()
	var reason error
	q.mu.Lock()
	for i := range ps {
		size := Size(&ps[i].Proposal)
		if q.closed != nil {
			refused, reason = i, q.closed
			break
		}
		if size > maxItem {
			refused, reason = i, api.ErrTooLarge
			break
		}
		it := &Item{Proposal: ps[i], Size: size, cost: ps[i].Cost(), Deadline: deadline, group: g}
		if it.chunked() {
			q.countUntilDone(it)
		}
		g.large = g.large || it.large()
		q.items = append(q.items, it)
		q.updateTotals(it, 1)
	}
	q.mu.Unlock()
	for _, p := range ps[refused:] {
		p.Done(nil, reason)
	}
	return refused
}

func (q *Queue) notify(added int) {
	if q.onAdd != nil {
		q.onAdd(added)
	}
	select {
	case q.ready <- struct{}{}:
	default:
	}
}

// countUntilDone adds a chunked proposal to largeBytes until it is answered, because it stays in memory while its
// chunks are logged.
func (q *Queue) countUntilDone(it *Item) {
	size, done := int64(it.Size), it.Done
	q.largeBytes.Add(size)
	it.Done = func(reply []byte, err error) {
		q.largeBytes.Add(-size)
		done(reply, err)
	}
}

// updateTotals updates the totals for an added (n = 1) or removed (n = -1) item. q.mu must be held.
func (q *Queue) updateTotals(it *Item, n int) {
	if !it.chunked() {
		q.bytes += n * it.Size
	}
	if it.large() {
		q.numLarge += n
	}
	if it.Lease != nil {
		q.numLeased += n
	}
}

// Limits per entry.
const (
	// largeItem is the size above which a proposal gets its own entry, so that small proposals do
	// not wait for it to be written and replicated.
	largeItem = 256 << 10
	// maxCommands limits the commands in an entry, because reads wait while it is applied.
	maxCommands = 16 << 10
	// maxCost limits an entry's estimated script time, in microseconds, for the same reason. A more
	// expensive proposal shares its entry only with proposals that have no scripts.
	maxCost = 50_000
)

// Take dequeues the proposals for the next entry: the oldest that fit within maxBytes and
// maxCommands, and at least one unless all are locked. If not all fit, no group gets more than a quarter of the entry
// until every other group has had a turn.
//
// A large proposal is returned alone. Large proposals alternate with each other and with batches of
// small ones, so a small proposal waits for at most one chunk. Take also fails the remaining
// proposals of refused groups, and suspends those whose leases are not valid.
func (q *Queue) Take(maxBytes int) []*Item {
	q.mu.Lock()
	refused := q.removeRefused()
	if q.numLeased > 0 {
		q.suspendLapsed()
	}
	q.takeSeq++
	p := picker{take: q.takeSeq, bytesLeft: maxBytes, commands: maxCommands, cost: maxCost, groupLimit: maxBytes}
	large := q.nextLarge()
	if large == nil || !q.turn.largeIsNext(large == q.items[0]) {
		q.pickSmall(&p, maxBytes)
	}
	q.turn = turn{skippedLarge: large != nil}
	if large != nil && len(p.taken) > 0 {
		q.lastSmall = time.Now()
	}
	if large != nil && len(p.taken) == 0 {
		large.taken, p.taken = p.take, []*Item{large}
		q.turn = turn{tookLarge: true}
	}
	q.retainIf(func(it *Item) bool { return it.taken != p.take })
	q.mu.Unlock()
	for _, it := range refused {
		it.Done(nil, it.group.refused)
	}
	return p.taken
}

// turn alternates between large and small proposals when both are queued.
type turn struct {
	tookLarge    bool // the last Take returned a large proposal
	skippedLarge bool // the last Take skipped a large proposal
}

// largeIsNext reports whether a large proposal should be taken next. The parameter first is true if
// that proposal is at the head of the queue.
func (t turn) largeIsNext(first bool) bool { return t.skippedLarge || first && !t.tookLarge }

// nextLarge returns the least recently taken large proposal that is first in its group. Chunked proposals start in
// the order of the queue, as far as maxStarted allows. q.mu must be held.
func (q *Queue) nextLarge() (next *Item) {
	if q.numLarge == 0 {
		return nil
	}
	started, largest := q.startedBytes()
	full := false
	for _, it := range q.items {
		if it.group.visited == q.takeSeq || it.group.locked {
			continue
		}
		it.group.visited = q.takeSeq
		if it.chunked() && it.taken == 0 {
			if full = full || started+it.Size-max(it.Size, largest) > q.maxStarted; full {
				continue
			}
		}
		if it.large() && (next == nil || it.taken < next.taken) {
			next = it
		}
	}
	return next
}

// startedBytes returns the total and the largest size of the chunked proposals that have been taken before. q.mu must
// be held.
func (q *Queue) startedBytes() (total, largest int) {
	for _, it := range q.items {
		if it.chunked() && it.taken != 0 {
			total, largest = total+it.Size, max(largest, it.Size)
		}
	}
	return total, largest
}

// pickSmall picks as many small proposals as fit. q.mu must be held.
func (q *Queue) pickSmall(p *picker, maxBytes int) {
	if q.bytes > maxBytes {
		p.groupLimit = maxBytes / 4
	}
	p.scriptsLast, q.scriptsLast = q.scriptsLast, false
	p.pick(q.items)
	if p.groupLimit < maxBytes || p.scriptsLast {
		p.groupLimit, p.secondPass = maxBytes, true
		p.pick(q.items)
	}
}

// removeRefused dequeues the proposals of refused groups that are not locked. q.mu must be held.
func (q *Queue) removeRefused() (refused []*Item) {
	for _, it := range q.items {
		if it.group.refused != nil && !it.group.locked {
			refused = append(refused, it)
		}
	}
	if len(refused) > 0 {
		q.retainIf(func(it *Item) bool { return it.group.refused == nil || it.group.locked })
	}
	return refused
}

// retainIf keeps only the items for which wanted returns true. q.mu must be held.
func (q *Queue) retainIf(wanted func(*Item) bool) {
	rest := q.items[:0]
	for _, it := range q.items {
		if wanted(it) {
			rest = append(rest, it)
		} else {
			q.updateTotals(it, -1)
		}
	}
	clear(q.items[len(rest):])
	q.items = rest
}

// picker selects the small proposals for one entry.
type picker struct {
	take                            uint64 // sequence number of this Take
	taken                           []*Item
	bytesLeft, commands, groupLimit int // remaining bytes, remaining commands, byte limit per group
	cost                            int // remaining script time, in microseconds
	secondPass                      bool
	scriptsLast                     bool // defer proposals with scripts to the second pass
}

// pick takes the items that fit, in order. Once it skips a proposal it skips the rest of that
// group, to preserve each connection's order.
func (p *picker) pick(items []*Item) {
	if cap(p.taken) == 0 {
		p.taken = make([]*Item, 0, len(items))
	}
	for _, it := range items {
		if it.taken == p.take || it.group.locked {
			continue
		}
		g := it.group
		if g.take != p.take {
			g.take, g.used, g.held = p.take, 0, 0
		}
		switch {
		case g.held == heldForEntry || g.held == heldForTurn && !p.secondPass:
			continue
		case it.large():
			g.held = heldForEntry
			continue
		case p.scriptsLast && !p.secondPass && it.cost > 0:
			g.held = heldForTurn
			continue
		case len(p.taken) == 0:
		case it.Size > p.bytesLeft || len(it.Commands) > p.commands || it.cost > max(p.cost, 0):
			g.held = heldForEntry
			continue
		case g.used+it.Size > p.groupLimit:
			g.held = heldForTurn
			continue
		}
		it.taken = p.take
		g.used += it.Size
		p.bytesLeft -= it.Size
		p.commands -= len(it.Commands)
		p.cost -= it.cost
		p.taken = append(p.taken, it)
	}
}

// SetLocked locks or unlocks the groups of items. Take skips a locked group.
func (q *Queue) SetLocked(items []*Item, locked bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, it := range items {
		it.group.locked = locked
	}
}

// HasChunked reports whether a proposal above MaxUnchunked is unanswered.
func (q *Queue) HasChunked() bool { return q.largeBytes.Load() > 0 }

// PutBack returns items from Take to the front of the queue, in order. No part of them may have
// been logged.
func (q *Queue) PutBack(items []*Item) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.putBackLocked(items)
}

func (q *Queue) putBackLocked(items []*Item) {
	q.items = slices.Concat(items, q.items)
	for _, it := range items {
		q.updateTotals(it, 1)
	}
}

// Continue requeues a large proposal after one of its chunks was logged. took is how long that
// chunk took, and deadline applies to the next chunk. Large proposals take turns, so the deadline
// is also extended for every other group that contains a large proposal.
func (q *Queue) Continue(it *Item, took time.Duration, deadline time.Time) {
	it.Deadline = deadline
	q.PutBack([]*Item{it})
	q.mu.Lock()
	defer q.mu.Unlock()
	q.largeDeadline, q.nextChunkAt = deadline, time.Time{}
	if now := time.Now(); now.Sub(q.lastSmall) < took+throttleWindow {
		q.nextChunkAt = now.Add(min(took, maxChunkDelay))
	}
}

// NextChunkAt returns the earliest time at which the next chunk may be logged. While small
// proposals are also being logged, chunks are throttled to a 50% duty cycle, to leave disk and CPU
// time for the small proposals.
func (q *Queue) NextChunkAt() time.Time {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.nextChunkAt
}

const (
	throttleWindow = 10 * time.Millisecond // how long after a small batch chunks are still throttled
	maxChunkDelay  = 50 * time.Millisecond
)

// Refuse fails items with err, along with all later proposals in their groups.
func (q *Queue) Refuse(items []*Item, err error) {
	q.mu.Lock()
	for _, it := range items {
		it.group.refused = err
	}
	q.mu.Unlock()
	for _, it := range items {
		it.Done(nil, err)
	}
}

// RefuseIf is like Refuse for the items for which refuse returns true. It returns the items that remain.
func (q *Queue) RefuseIf(items []*Item, err error, refuse func(*Item) bool) (rest []*Item) {
	var refused []*Item
	groups := map[*group]bool{}
	for _, it := range items {
		if groups[it.group] || refuse(it) {
			refused, groups[it.group] = append(refused, it), true
		} else {
			rest = append(rest, it)
		}
	}
	q.Refuse(refused, err)
	return rest
}

// RefuseLater fails the proposals of an item's group that have not been taken yet, or are put back.
func (q *Queue) RefuseLater(it *Item, err error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	it.group.refused = err
}

// TakeAll dequeues all items, including the suspended ones.
func (q *Queue) TakeAll() []*Item {
	q.mu.Lock()
	defer q.mu.Unlock()
	all := append(q.items, q.suspended...)
	q.items, q.suspended, q.bytes, q.numLarge, q.numLeased = nil, nil, 0, 0, 0
	return all
}

// Close fails all queued and future proposals with reason, including any added concurrently.
// PutBack must not be called afterwards.
func (q *Queue) Close(reason error) {
	q.mu.Lock()
	q.closed = reason
	q.mu.Unlock()
	q.Refuse(q.TakeAll(), reason)
}

// Busy suspends expiry while an entry is being applied. A script may run for seconds, and the delay
// does not mean that the leader is gone.
func (q *Queue) Busy() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.busy = true
}

// IsBusy reports whether Busy is in effect.
func (q *Queue) IsBusy() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.busy
}

// Idle undoes Busy. No proposal expires before the given time, because the time spent applying does
// not count as time without a leader.
func (q *Queue) Idle(until time.Time) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.busy, q.graceUntil = false, until
}

// TakeExpired dequeues the items whose deadline has passed.
func (q *Queue) TakeExpired(now time.Time) []*Item {
	q.mu.Lock()
	defer q.mu.Unlock()
	var expired []*Item
	late := func(it *Item) bool {
		return it.Deadline.Before(now) && !(it.group.large && q.largeDeadline.After(now))
	}
	if len(q.items) == 0 || q.busy || q.graceUntil.After(now) || !late(q.items[0]) && q.numLarge == 0 { // small items are ordered by deadline
		return nil
	}
	q.retainIf(func(it *Item) bool {
		if late(it) {
			expired = append(expired, it)
		}
		return !late(it)
	})
	return expired
}

// Len returns the number of queued proposals.
func (q *Queue) Len() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.items)
}

// Bytes returns about the total size of the queued proposals.
func (q *Queue) Bytes() int64 {
	q.mu.Lock()
	defer q.mu.Unlock()
	return int64(q.bytes) + q.largeBytes.Load()
}

// Size returns the approximate size of p in a log entry. It excludes read-only commands, which are
// not logged, and excludes the watched keys if all commands are read-only.
func Size(p *entry.Proposal) int {
	const head = 8
	size := head
	for i := range p.Commands {
		if p.Commands[i].Read {
			continue
		}
		for _, a := range p.Commands[i].Args {
			size += len(a) + 5
		}
	}
	if size == head {
		return size
	}
	for i := range p.Watches {
		size += len(p.Watches[i].Key) + 16
	}
	return size
}
