package conn

import (
	"context"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// This file makes clients wait before they add to a BufferMemory. The size of a command or reply is known only when it is
// complete, so thousands of clients could otherwise pass the limit together. They take turns instead.

const (
	// maxDrainWait is how long a sender waits for the log to free memory.
	maxDrainWait = time.Second
	// A burst ends when no client has had to wait for burstGap.
	burstGap = 5 * time.Second
	// Replies count as large from one of largeReply bytes on, until quietReads smaller ones have followed.
	largeReply = 128 << 10
	quietReads = 4096
	// exchangeMemory is twice what another node can send for one exchange before the client has reserved it.
	exchangeMemory = 1 << 20
	// readMemory is what a read can take, with its garbage, before it is checked against the heap.
	readMemory = 2 << 20
	// queryMemory is what a query is assumed to take. Larger parts and results are also checked against the heap.
	queryMemory = 16 << 20
	// However little is left, exchanges with small replies get 1/exchangeDivisor of the node's memory. They can take
	// that much from two groups, and a full node has it in reserve.
	exchangeDivisor = 16
	minExchanges    = 4
)

// An activity is something that clients take turns at.
type activity uint8

const (
	sending activity = iota
	reading
	exchanging
	querying
	receiving
	running
	runningOne
	relaying
	activities
)

// turnTimeouts limits how long a slow client holds up the next. A timeout doubles for each set of expired turns that are
// still in use, because an overloaded node must not admit ever more.
var turnTimeouts = [activities]struct {
	first        time.Duration
	maxDoublings int
}{
	sending:    {50 * time.Millisecond, 0},
	reading:    {100 * time.Millisecond, 5},
	exchanging: {500 * time.Millisecond, 2},
	querying:   {250 * time.Millisecond, 4},
	receiving:  {100 * time.Millisecond, 4},
	running:    {250 * time.Millisecond, 4},
	runningOne: {250 * time.Millisecond, 2},
	relaying:   {250 * time.Millisecond, 4},
}

// capacity returns how many clients may have a turn at once. It is at least 1.
func (b *BufferMemory) capacity(a activity) int {
	switch left := b.left(); a {
	case running, runningOne, relaying:
		return overloadedClients
	case querying:
		return max(int(left/queryMemory), 2*runtime.NumCPU())
	case reading:
		if b.largeReplies.Load() > 0 || b.overloaded.Load() {
			return runtime.NumCPU()
		}
		return max(int(left/readMemory), runtime.NumCPU())
	case exchanging:
		return int(b.exchangeCapacity(left))
	}
	return 1
}

func (b *BufferMemory) exchangeCapacity(left int64) int64 {
	const largeExchange = 4 * exchangeMemory
	large := max(left/largeExchange, min(b.limit.Load()/largeExchange, minExchanges), 1)
	small := max(max(left, b.nodeMemory.Load()/exchangeDivisor)/exchangeMemory, minExchanges)
	switch {
	case b.largeReplies.Load() > 0 || b.overloaded.Load():
		return large
	case b.Tight(): // the replies of a burst may be large, so it starts slowly
		return min(large+1+b.turns[exchanging].handovers(), small)
	}
	return small
}

// awaitInput waits until a client may enlarge its input buffer. Above a third of the limit, senders take turns, so that
// incomplete commands do not take all the memory. Above two thirds, each turn also waits for the commands in the log. The
// caller ends the turn when its command is complete.
func (b *BufferMemory) awaitInput(ctx context.Context) *Turn {
	if !b.aboveThirds(1) {
		return nil
	}
	return b.awaitTurn(ctx, sending, func() bool {
		for start := time.Now(); b.aboveThirds(2) && b.drains() && ctx.Err() == nil && time.Since(start) < maxDrainWait; {
			time.Sleep(budgetPeriod)
		}
		return b.aboveThirds(1)
	})
}

// drains reports whether commands that hold memory are running, in the log or at another node.
func (b *BufferMemory) drains() bool {
	return b.turns[receiving].count() > 0 || b.turns[exchanging].count() > 0 || b.Draining()
}

// LimitsReads reports whether reads must call AwaitRead.
func (b *BufferMemory) LimitsReads() bool {
	return b.largeReplies.Load() > 0 || b.Tight() || b.Exceeded()
}

// AwaitRead waits until a client may build a reply. The caller must pass the turn to EndRead.
func (b *BufferMemory) AwaitRead(ctx context.Context) *Turn { return b.awaitReply(ctx, reading) }

// EndRead charges the reply that a read has written to w. t is nil if the read did not call AwaitRead.
func (b *BufferMemory) EndRead(t *Turn, w *Writer) {
	if reply := w.Replies.Bytes(); len(reply) >= largeReply {
		w.replyMemory.Set(cap(reply))
		b.largeReplies.Store(quietReads)
	}
	t.End()
}

// AwaitExchange waits until a client may send requests to another node, whose replies begin to arrive whether or not there
// is memory for them. The caller ends the turn when it has received them.
func (b *BufferMemory) AwaitExchange(ctx context.Context) *Turn {
	if b.limit.Load() == 0 {
		return nil
	}
	return b.awaitReply(ctx, exchanging)
}

// AwaitQuery is like AwaitRead, for a search or a read that gathers parts from other nodes.
func (b *BufferMemory) AwaitQuery(ctx context.Context) *Turn {
	if b.limit.Load() == 0 {
		return nil
	}
	return b.awaitReply(ctx, querying)
}

func (b *BufferMemory) awaitReply(ctx context.Context, a activity) *Turn {
	return b.awaitTurn(ctx, a, func() bool {
		b.largeReplies.Add(-1)
		b.Await(ctx)
		return true
	})
}

// AwaitReceive waits until a client may allocate n more bytes for replies from another node or the log.
// Above two thirds of the limit,
// receivers take turns, so that incomplete replies do not take all the memory. A client that gets a turn need not ask
// again, and ends the turn when it has passed a reply on.
func (b *BufferMemory) AwaitReceive(ctx context.Context, n int) *Turn {
	if n >= largeReply {
		b.largeReplies.Store(quietReads)
	}
	if b.isLeft(n, 2) {
		return nil
	}
	return b.awaitTurn(ctx, receiving, func() bool { return !b.isLeft(n, 2) })
}

// A turnQueue gives out the turns at one activity, in order of arrival.
type turnQueue struct {
	passed, passedAt atomic.Int64 // see handovers

	mu      sync.Mutex // guards the fields below
	taken   int        // turns that have neither ended nor expired
	expired int        // turns that have expired but not ended
	waiters []chan struct{}
}

// handovers returns how many turns have passed to a waiting client during the current burst.
func (q *turnQueue) handovers() int64 {
	if time.Since(epoch)-time.Duration(q.passedAt.Load()) > burstGap {
		return 0
	}
	return q.passed.Load()
}

// A Turn is a client's permission to add to a BufferMemory. It is nil if the client needs none, or was killed while it waited.
// Clients are shed in groups, so a killed client must not proceed.
type Turn struct {
	budget   *BufferMemory
	activity activity
	expiry   *time.Timer
}

// End lets the next client proceed. It must be called once, unless t is nil.
func (t *Turn) End() {
	if t != nil {
		t.end()
	}
}

func (t *Turn) end() {
	if t.expiry.Stop() {
		t.budget.passTurn(t.activity, -1, 0)
	} else {
		t.budget.passTurn(t.activity, 0, -1)
	}
}

// awaitTurn waits for a turn, and calls prepare before its timeout starts. prepare reports whether the turn is still needed.
func (b *BufferMemory) awaitTurn(ctx context.Context, a activity, prepare func() bool) *Turn {
	q := &b.turns[a]
	if !q.take(ctx, b.capacity(a)) {
		return nil
	}
	if b.Tight() {
		b.pace()
	}
	if !prepare() {
		b.passTurn(a, -1, 0)
		return nil
	}
	maxDoublings := turnTimeouts[a].maxDoublings
	if b.overloaded.Load() {
		maxDoublings = max(maxDoublings, overloadedDoublings)
	}
	q.mu.Lock()
	doublings := min(max(q.expired, 0)/b.capacity(a), maxDoublings)
	q.mu.Unlock()
	return &Turn{b, a, time.AfterFunc(turnTimeouts[a].first<<doublings, func() { b.passTurn(a, -1, 1) })}
}

func (q *turnQueue) count() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.taken
}

// take reports whether the caller got a turn before ctx was done.
func (q *turnQueue) take(ctx context.Context, capacity int) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.waiters) == 0 && q.taken < capacity {
		q.taken++
		return true
	}
	granted := make(chan struct{})
	q.waiters = append(q.waiters, granted)
	q.mu.Unlock()
	select {
	case <-granted:
		q.mu.Lock()
		return true
	case <-ctx.Done():
		q.mu.Lock()
	}
	i := slices.Index(q.waiters, granted)
	if i >= 0 {
		q.waiters = slices.Delete(q.waiters, i, i+1)
	}
	return i < 0
}

// passTurn adds to the counts of an activity's queue, and wakes the waiters that then fit.
func (b *BufferMemory) passTurn(a activity, taken, expired int) {
	q := &b.turns[a]
	q.mu.Lock()
	defer q.mu.Unlock()
	q.taken, q.expired = q.taken+taken, q.expired+expired
	if taken < 0 && len(q.waiters) > 0 {
		q.passed.Store(q.handovers() + 1)
		q.passedAt.Store(int64(time.Since(epoch)))
	}
	for len(q.waiters) > 0 && q.taken < b.capacity(a) {
		close(q.waiters[0])
		q.taken, q.waiters = q.taken+1, q.waiters[1:]
	}
}
