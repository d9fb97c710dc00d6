// Package batch collects proposals for the next log entry. Proposals that arrive while one
// entry is being replicated go into the next one together, whatever connection they come
// from. The package knows the size and the age of a proposal, and nothing of Raft.
package batch

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/chunk"
	"github.com/raftkv/raftkv/fsm/entry"
)

// Item is a waiting proposal.
type Item struct {
	api.Proposal
	// Size is roughly how many bytes the proposal takes in an entry.
	Size int
	cost int // how many microseconds its scripts are expected to take
	// Deadline is when the proposal expires, if it was not proposed by then.
	Deadline time.Time
	group    *group
	taken    uint64 // the last Take that returned it; guarded by Queue.mu
	// Pieces cuts a proposal that is too large for one entry. The proposer sets it with the
	// first piece.
	Pieces *chunk.Cutter
}

// large reports whether the proposal gets its own entries.
func (it *Item) large() bool { return it.Size > largeItem }

// group is the proposals that one connection submitted together. If one of them is refused,
// all later ones are too. Its fields are guarded by Queue.mu.
type group struct {
	refused error
	large   bool   // one proposal is large, so the others may have to wait for its pieces
	looked  uint64 // the last Take in which nextLarge looked at this group
	take    uint64 // the Take that used and held are about
	used    int    // bytes that the group has in this entry
	held    held   // why the group gets no more into this entry
}

// held says why a group's next proposal was passed over.
type held uint8

const (
	heldBack    held = iota + 1 // the other groups come first
	heldForGood                 // it does not fit into this entry
)

// Queue holds the waiting proposals in the order of their arrival. All methods may be called
// from any goroutine.
type Queue struct {
	maxBytes int
	maxItem  func() int
	ready    chan struct{}
	counted  func(added int)
	underway atomic.Int64 // bytes of the unanswered proposals above Whole

	mu     sync.Mutex
	items  []*Item   // guarded by mu
	bytes  int       // guarded by mu; size of the items, without those above Whole
	larges int       // guarded by mu; how many of the items are large
	turn   turn      // guarded by mu
	until  time.Time // guarded by mu; no group with a large proposal expires before this
	others time.Time // guarded by mu; when small proposals were last taken while a large one waited
	rest   time.Time // guarded by mu; see Rest
	takes  uint64    // guarded by mu; how often Take was called
	busy   bool      // guarded by mu; an entry is being applied
	led    time.Time // guarded by mu; nothing expires before this
	closed error     // guarded by mu; why the queue is closed; nil while it is open

	// scriptsLast is set when a script has used up the previous entry's budget. The next entry then
	// has the proposals without scripts first, so that they do not wait for every slow script in the
	// queue. It is guarded by mu.
	scriptsLast bool
}

// Whole is the size of the largest proposal that is always logged in one piece.
const Whole = 1 << 20

// MaxLarge is how many bytes all unanswered proposals above Whole may have together. It is a
// little less than the Machine has room for. Otherwise two of them could make it drop the
// other's pieces again and again.
const MaxLarge = chunk.Most - 1<<20

// New returns an empty queue. It holds at most maxBytes, and besides that MaxLarge for
// proposals above Whole. No single proposal may be larger than maxItem returns at that time.
// If counted is set, it is called after each Add with the number of proposals that it added.
func New(maxBytes int, maxItem func() int, counted func(added int)) *Queue {
	return &Queue{maxBytes: maxBytes, maxItem: maxItem, ready: make(chan struct{}, 1), counted: counted}
}

// Ready receives a value after something was added. It may receive one too many.
func (q *Queue) Ready() <-chan struct{} { return q.ready }

// Add queues proposals that were submitted together. If one is too large, or the queue is
// full or closed, that one and all later ones are answered with the error.
func (q *Queue) Add(ps []api.Proposal, deadline time.Time) { q.tell(q.add(ps, deadline)) }

// AddAll is Add for several connections. They get into the same entry if they fit.
func (q *Queue) AddAll(groups [][]api.Proposal, deadline time.Time) {
	added := 0
	for _, ps := range groups {
		added += q.add(ps, deadline)
	}
	q.tell(added)
}

func (q *Queue) add(ps []api.Proposal, deadline time.Time) (added int) {
	g := &group{}
	refused, maxItem := len(ps), q.maxItem()
	var why error
	q.mu.Lock()
	for i := range ps {
		size := Size(&ps[i].Proposal)
		if q.closed != nil {
			refused, why = i, q.closed
			break
		}
		if size > maxItem {
			refused, why = i, api.ErrTooLarge
			break
		}
		it := &Item{Proposal: ps[i], Size: size, cost: ps[i].Cost(), Deadline: deadline, group: g}
		if !q.fits(it) {
			refused, why = i, api.ErrOverloaded
			break
		}
		g.large = g.large || it.large()
		q.items = append(q.items, it)
		q.tally(it, 1)
	}
	q.mu.Unlock()
	for _, p := range ps[refused:] {
		p.Done(nil, why)
	}
	return refused
}

func (q *Queue) tell(added int) {
	if q.counted != nil {
		q.counted(added)
	}
	select {
	case q.ready <- struct{}{}:
	default:
	}
}

// fits reports whether there is room for another proposal. One above Whole is counted
// until it is answered, because it stays in memory while its pieces are logged. The
// caller holds q.mu.
func (q *Queue) fits(it *Item) bool {
	if it.Size <= Whole {
		return q.bytes == 0 || q.bytes+it.Size <= q.maxBytes
	}
	size, done := int64(it.Size), it.Done
	if before := q.underway.Load(); before > 0 && before+size > MaxLarge {
		return false
	}
	q.underway.Add(size)
	it.Done = func(reply []byte, err error) {
		q.underway.Add(-size)
		done(reply, err)
	}
	return true
}

// tally counts an item that was added (n = 1) or removed (n = -1). The caller holds q.mu.
func (q *Queue) tally(it *Item, n int) {
	if it.Size <= Whole {
		q.bytes += n * it.Size
	}
	if it.large() {
		q.larges += n
	}
}

// The limits of one entry.
const (
	// largeItem is the size above which a proposal gets its own entry, so that no other one
	// waits until its megabytes are written and sent.
	largeItem = 256 << 10
	// maxCommands is how many commands one entry has at most, because readers wait while
	// it is applied.
	maxCommands = 16 << 10
	// maxCost is how many microseconds its scripts may take, for the same reason. One that takes
	// longer comes with others that don't.
	maxCost = 50_000
)

// Take removes and returns the proposals for the next entry: the oldest ones, as many as
// fit into maxBytes and maxCommands, but at least one. If not all fit, no group gets more
// than a quarter of the entry before all others had their turn. A large proposal comes
// alone. Large and small ones take turns, so that nobody waits for more than one piece of
// a large one. The large ones take turns among themselves too. If a part of a group was
// refused, Take also answers the rest of that group.
func (q *Queue) Take(maxBytes int) []*Item {
	q.mu.Lock()
	refused := q.sortOut()
	q.takes++
	p := picker{take: q.takes, left: maxBytes, commands: maxCommands, cost: maxCost, share: maxBytes}
	large := q.nextLarge()
	if large == nil || !q.turn.ofLarge(large == q.items[0]) {
		q.pickSmall(&p, maxBytes)
	}
	q.turn = turn{passed: large != nil}
	if large != nil && len(p.taken) > 0 {
		q.others = time.Now()
	}
	if large != nil && len(p.taken) == 0 {
		large.taken, p.taken = p.take, []*Item{large}
		q.turn = turn{had: true}
	}
	q.keep(func(it *Item) bool { return it.taken != p.take })
	q.mu.Unlock()
	for _, it := range refused {
		it.Done(nil, it.group.refused)
	}
	return p.taken
}

// turn says whether a large or a small proposal is next, if both are waiting.
type turn struct {
	had    bool // a large one was taken last
	passed bool // a large one had to wait for small ones
}

// ofLarge reports whether a large proposal is next. first says that it is the oldest of all.
func (t turn) ofLarge(first bool) bool { return t.passed || first && !t.had }

// nextLarge returns the large proposal whose turn it is. It looks only at the first
// waiting proposal of each group, and picks the one that was taken longest ago. The
// caller holds q.mu.
func (q *Queue) nextLarge() (next *Item) {
	if q.larges == 0 {
		return nil
	}
	for _, it := range q.items {
		if it.group.looked == q.takes {
			continue
		}
		it.group.looked = q.takes
		if it.large() && (next == nil || it.taken < next.taken) {
			next = it
		}
	}
	return next
}

// pickSmall picks as many small proposals as fit. The caller holds q.mu.
func (q *Queue) pickSmall(p *picker, maxBytes int) {
	if q.bytes > maxBytes {
		p.share = maxBytes / 4
	}
	p.scriptsLast, q.scriptsLast = q.scriptsLast, false
	p.pick(q.items)
	if p.share < maxBytes || p.scriptsLast {
		p.share, p.again = maxBytes, true
		p.pick(q.items)
	}
}

// sortOut removes and returns the proposals whose group was refused. The caller holds q.mu.
func (q *Queue) sortOut() (refused []*Item) {
	for _, it := range q.items {
		if it.group.refused != nil {
			refused = append(refused, it)
		}
	}
	if len(refused) > 0 {
		q.keep(func(it *Item) bool { return it.group.refused == nil })
	}
	return refused
}

// keep removes all items that are not wanted. The caller holds q.mu.
func (q *Queue) keep(wanted func(*Item) bool) {
	rest := q.items[:0]
	for _, it := range q.items {
		if wanted(it) {
			rest = append(rest, it)
		} else {
			q.tally(it, -1)
		}
	}
	clear(q.items[len(rest):])
	q.items = rest
}

// picker chooses which small proposals go into one entry.
type picker struct {
	take                  uint64 // the number of this Take
	taken                 []*Item
	left, commands, share int  // bytes and commands that still fit, and bytes that one group may have
	cost                  int  // microseconds of scripts that still fit
	again                 bool // the second pass
	scriptsLast           bool // proposals with scripts wait for the second pass
}

// pick takes what fits, in order. If a group's next proposal does not fit, the group gets
// nothing more, so that a connection's commands keep their order.
func (p *picker) pick(items []*Item) {
	if cap(p.taken) == 0 {
		p.taken = make([]*Item, 0, len(items))
	}
	for _, it := range items {
		if it.taken == p.take {
			continue
		}
		g := it.group
		if g.take != p.take {
			g.take, g.used, g.held = p.take, 0, 0
		}
		switch {
		case g.held == heldForGood || g.held == heldBack && !p.again:
			continue
		case it.large():
			g.held = heldForGood
			continue
		case p.scriptsLast && !p.again && it.cost > 0:
			g.held = heldBack
			continue
		case len(p.taken) == 0:
		case it.Size > p.left || len(it.Commands) > p.commands || it.cost > max(p.cost, 0):
			g.held = heldForGood
			continue
		case g.used+it.Size > p.share:
			g.held = heldBack
			continue
		}
		it.taken = p.take
		g.used += it.Size
		p.left -= it.Size
		p.commands -= len(it.Commands)
		p.cost -= it.cost
		p.taken = append(p.taken, it)
	}
}

// PutBack puts items from Take back to the front, in the same order. Nothing of them may
// have been logged.
func (q *Queue) PutBack(items []*Item) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.putBackLocked(items)
}

func (q *Queue) putBackLocked(items []*Item) {
	q.items = append(append(make([]*Item, 0, len(items)+len(q.items)), items...), q.items...)
	for _, it := range items {
		q.tally(it, 1)
	}
}

// Continue puts a large proposal back after one of its pieces was logged. took is how
// long that took, and deadline is for the next piece. Until then no large proposal
// expires, because they take turns, and neither do the proposals that wait behind one on
// the same connection.
func (q *Queue) Continue(it *Item, took time.Duration, deadline time.Time) {
	it.Deadline = deadline
	q.PutBack([]*Item{it})
	q.mu.Lock()
	defer q.mu.Unlock()
	q.until, q.rest = deadline, time.Time{}
	if now := time.Now(); now.Sub(q.others) < took+recently {
		q.rest = now.Add(min(took, longestRest))
	}
}

// Rest returns until when the next piece must wait. While others have small proposals
// logged, they get half of the time, with the disks and processors to themselves.
func (q *Queue) Rest() time.Time {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.rest
}

const (
	recently    = 10 * time.Millisecond // how long others still count after something of theirs was logged
	longestRest = 50 * time.Millisecond
)

// Refuse answers items with an error. Everything that was submitted together with them, but
// later, is refused too.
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

// TakeAll removes and returns all items.
func (q *Queue) TakeAll() []*Item {
	q.mu.Lock()
	defer q.mu.Unlock()
	all := q.items
	q.items, q.bytes, q.larges = nil, 0, 0
	return all
}

// Close refuses all waiting proposals, and all that are added later, with the error why. A
// proposal that is added at the same moment is answered too. PutBack must not be called any
// more.
func (q *Queue) Close(why error) {
	q.mu.Lock()
	q.closed = why
	q.mu.Unlock()
	q.Refuse(q.TakeAll(), why)
}

// Busy says that an entry is being applied. Scripts may take seconds, and nothing expires
// meanwhile: there is a leader.
func (q *Queue) Busy() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.busy = true
}

// Idle is called after Busy. Nothing expires before a time, because there was a leader until now.
func (q *Queue) Idle(until time.Time) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.busy, q.led = false, until
}

// TakeExpired removes and returns the items whose deadline has passed.
func (q *Queue) TakeExpired(now time.Time) []*Item {
	q.mu.Lock()
	defer q.mu.Unlock()
	var expired []*Item
	late := func(it *Item) bool {
		return it.Deadline.Before(now) && !(it.group.large && q.until.After(now))
	}
	if len(q.items) == 0 || q.busy || q.led.After(now) || !late(q.items[0]) && q.larges == 0 { // small ones are in the order of their deadlines
		return nil
	}
	q.keep(func(it *Item) bool {
		if late(it) {
			expired = append(expired, it)
		}
		return !late(it)
	})
	return expired
}

// Len returns how many proposals wait.
func (q *Queue) Len() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.items)
}

// Size returns roughly how many bytes a proposal takes in an entry. A proposal that only
// reads is not logged, and neither are its watches.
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
