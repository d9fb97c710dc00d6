package conn

import (
	"context"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// This file makes clients wait before they add to a BufferMemory. The size of a command or reply is known only when it
// is complete, so thousands of clients could otherwise exceed the limit together. They take turns instead: each
// activity has a FIFO semaphore, and a turn is one of its permits. A turn expires, so that a slow client delays the
// others only briefly.

const (
	// maxDrainWait is how long a sender waits for running commands to finish and free their memory.
	maxDrainWait = time.Second
	// A burst is a period in which clients have to wait for turns. It ends when no turn has passed to a waiting client
	// for burstGap.
	burstGap = 5 * time.Second
	// After a reply of at least largeReply bytes, all replies are expected to be large, until quietReads smaller ones
	// have followed.
	largeReply = 128 << 10
	quietReads = 4096
	// exchangeMemory is the memory assumed for an exchange, which is one round of requests to other nodes and their
	// replies. It is twice what another node can send before the client has reserved memory for the replies.
	exchangeMemory = 1 << 20
	// readMemory is how much a read command can allocate, garbage included, before it is checked against the free heap.
	readMemory = 2 << 20
	// queryMemory is the memory assumed for a query; see AwaitQuery. Larger partial and final results are also checked
	// against the free heap.
	queryMemory = 16 << 20
	// However little memory is left, exchanges with small replies may together use 1/exchangeDivisor of the node's
	// memory. That covers replies from two groups for each exchange, and even a full node has that much in reserve.
	exchangeDivisor = 16
	minExchanges    = 4
)

// An activity is something that clients take turns at.
type activity uint8

const (
	sending activity = iota
	sendingRelayed
	reading
	exchanging
	copying
	querying
	receiving
	running
	runningOne
	relaying
	activities
)

// turnTimeouts holds the time after which a turn expires, so that a slow client does not hold up the next. A client
// whose turn has expired keeps running, so on an overloaded node ever more clients would run at once. The timeout
// therefore doubles for each full set of expired turns that are still in use; see capacity for the size of a set.
var turnTimeouts = [activities]struct {
	first        time.Duration
	maxDoublings int
}{
	sending:        {50 * time.Millisecond, 0},
	sendingRelayed: {50 * time.Millisecond, 0},
	reading:        {100 * time.Millisecond, 5},
	exchanging:     {500 * time.Millisecond, 2},
	copying:        {500 * time.Millisecond, 2},
	querying:       {250 * time.Millisecond, 4},
	receiving:      {100 * time.Millisecond, 4},
	running:        {250 * time.Millisecond, 4},
	runningOne:     {250 * time.Millisecond, 2},
	relaying:       {250 * time.Millisecond, 4},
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
	case b.Tight(): // the replies may turn out large, so start a burst with few turns, and add one per handover
		return min(large+1+b.turns[exchanging].handovers(), small)
	}
	return small
}

// awaitInput waits until a client may enlarge its input buffer. Above a third of the limit, senders take turns, so that
// incomplete commands do not take all the memory. Above two thirds, a sender also waits up to maxDrainWait for running
// commands to free memory. The caller ends the turn when its command is complete.
//
// A relayed command may be the one that an exchange of this node is waiting for. Relayed commands therefore have their
// own turns, and wait only for commands that are in the log.
func (b *BufferMemory) awaitInput(ctx context.Context, relayed bool) *Turn {
	if !b.aboveThirds(1) {
		return nil
	}
	a, drains := sending, b.drains
	if relayed {
		a, drains = sendingRelayed, b.Draining
	}
	return b.awaitTurn(ctx, a, func() bool {
		for start := time.Now(); b.aboveThirds(2) && drains() && ctx.Err() == nil && time.Since(start) < maxDrainWait; {
			time.Sleep(budgetPeriod)
		}
		return b.aboveThirds(1)
	})
}

// drains reports whether commands that hold memory are running, in the log or at another node.
func (b *BufferMemory) drains() bool {
	return b.turns[receiving].count() > 0 || b.turns[exchanging].count() > 0 || b.turns[copying].count() > 0 || b.Draining()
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

// AwaitExchange waits until a client may send requests to another node. The wait must precede the requests, because the
// replies begin to arrive whether or not there is memory for them. The caller ends the turn when it has received the
// replies.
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

// AwaitReceive waits until a client may allocate n more bytes for replies from another node or the log. Above two
// thirds of the limit, receivers take turns, so that incomplete replies do not take all the memory. A client that holds
// a turn need not call AwaitReceive again. It ends the turn when it has passed a reply on.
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

// A Turn is a client's permission to add to a BufferMemory; only a few clients hold one at a time. The Await methods
// return nil if the client needs no turn, and also if it was killed while it waited. A killed client must not proceed:
// many clients are shed at once, and would all allocate together.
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

// awaitTurn waits for a turn at activity a. It then calls prepare, whose duration does not count toward the turn's
// timeout. If prepare returns false, the turn is no longer needed, and awaitTurn returns nil.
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

// passTurn adds the deltas taken and expired to the counts of a's queue, and gives any free turns to the waiting
// clients.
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
