package conn

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// LargeBuffer is the size from which a buffer counts toward a BufferMemory. Smaller buffers are bounded by
	// maxclients, and never touch the counter that all connections share.
	LargeBuffer = 16 << 10
	// shedAfter is how long a BufferMemory may be exceeded without interruption before clients are shed.
	shedAfter    = 500 * time.Millisecond
	budgetPeriod = 5 * time.Millisecond
)

// A BufferMemory bounds the total size of all clients' large buffers. As it fills, only a few clients at a time may add
// to it; see Turn. While the limit is exceeded, read commands wait, which gives clients time to accept their replies.
// If that does not help, the largest clients are shed, that is, disconnected.
//
// The client with the most memory is not counted, because a single huge reply is already allocated
// and harms no other client. A BufferMemory is safe for concurrent use, and has no limit before SetLimit.
type BufferMemory struct {
	// Largest returns the memory of the client that has the most.
	Largest func() int64
	// Shed disconnects the largest clients, until the others hold at most keep bytes.
	Shed func(keep int64)
	// Draining reports whether any client with large buffers is waiting for a commit, which will free memory.
	Draining func() bool
	// Fits reports whether the heap can grow by n bytes. It may collect garbage first.
	Fits func(n int) bool

	turns [activities]turnQueue
	// Replies count as large while largeReplies is positive. A large reply sets it to quietReads, and each turn to
	// read, exchange or query decrements it.
	largeReplies atomic.Int64

	process    atomic.Pointer[Process]
	tight      atomic.Bool
	overloaded atomic.Bool  // the last result of Process.Overloaded
	measuredAt atomic.Int64 // when pace last measured the process, as the time since epoch

	used, limit atomic.Int64
	nodeMemory  atomic.Int64
	buffers     atomic.Int64 // the number of large buffers
	copied      atomic.Int64 // the total size of all Copy values
	exempt      atomic.Int64 // the last result of Largest
	relieved    atomic.Bool  // used has been within the limit since enforce last checked
	enforcing   atomic.Bool
	shedding    atomic.Bool // see shedLargerThan
	http        sync.Map    // its keys are the open HTTPConns
}

// SetLimit sets the limit in bytes; 0 means none.
func (b *BufferMemory) SetLimit(limit int64) {
	if b.exempt.Load() > 0 {
		b.exempt.Store(min(b.exempt.Load(), b.Largest()))
	}
	b.limit.Store(limit)
	b.measure()
	b.add(0)
}

// SetNodeMemory records the memory limit of the whole node.
func (b *BufferMemory) SetNodeMemory(bytes int64) { b.nodeMemory.Store(bytes) }

// Used returns the total size of the large buffers.
func (b *BufferMemory) Used() int64 { return b.used.Load() }

// Free returns how far the buffers are below the limit. known is false if there is no limit.
func (b *BufferMemory) Free() (bytes int64, known bool) {
	limit := b.limit.Load()
	return max(limit-b.Used(), 0), limit != 0
}

// Exceeded reports whether the buffers are over the limit.
func (b *BufferMemory) Exceeded() bool {
	limit := b.limit.Load()
	return limit != 0 && b.used.Load()-b.exempt.Load() > limit
}

// Await waits until the buffers are within the limit or ctx is done.
func (b *BufferMemory) Await(ctx context.Context) {
	for pause := budgetPeriod; b.Exceeded() && ctx.Err() == nil; pause = min(2*pause, 4*budgetPeriod) {
		time.Sleep(pause)
	}
}

// canSpare reports whether a queue may grow to n bytes when its producer could just as well wait. The queue may be as
// large as the free part of the first third of the limit, so the largest queues stop growing first. Together such
// queues stay within that third, where they slow no other client. b may be nil.
func (b *BufferMemory) canSpare(n int) bool { return b.isLeft(n, 1) }

// canAfford is like canSpare, for a client that may deadlock unless its buffers grow. The buffers may be four times as
// large as the free part of the first two thirds of the limit. The last third stays free, so that such buffers alone
// never cause a client to be shed.
func (b *BufferMemory) canAfford(n int) bool { return b.isLeft(n/4, 2) }

// left returns how far the buffers are below two thirds of the limit. The result may be negative.
func (b *BufferMemory) left() int64 { return b.limit.Load()/3*2 - b.Used() }

// isLeft reports whether the buffers can grow by n bytes and stay within the given number of thirds of the limit.
func (b *BufferMemory) isLeft(n int, thirds int64) bool {
	if b == nil {
		return true
	}
	limit := b.limit.Load()
	return limit == 0 || int64(n) <= limit/3*thirds-b.Used()
}

// aboveThirds reports whether the buffers take more than the given number of thirds of the limit, or the process is
// overloaded. b may be nil.
func (b *BufferMemory) aboveThirds(thirds int64) bool {
	if b == nil {
		return false
	}
	limit := b.limit.Load()
	return limit != 0 && b.Used()-b.exempt.Load() > limit/3*thirds || b.overloaded.Load()
}

// mustRefuse reports whether a queue whose producer cannot wait must not grow to n bytes. Shedding takes time, and such
// queues keep growing meanwhile. So once the buffers exceed the limit by a quarter, a queue of at least average size is
// refused. b may be nil.
func (b *BufferMemory) mustRefuse(n int) bool {
	if b == nil || n < LargeBuffer {
		return false
	}
	limit, others := b.limit.Load(), b.Used()-max(b.exempt.Load(), int64(n))
	return limit != 0 && others > limit+limit/4 && int64(n)*b.buffers.Load() >= others
}

// shedLargerThan disconnects the largest client in the background, if it holds more than n bytes.
func (b *BufferMemory) shedLargerThan(n int) {
	if b.shedding.Swap(true) {
		return
	}
	go func() {
		defer b.shedding.Store(false)
		if largest := b.Largest(); largest > int64(n) {
			b.Shed(b.Used() - largest/2)
		}
		time.Sleep(shedAfter) // give the client's memory time to be freed before shedding another client
	}()
}

// add does not block, and may be called with any lock held.
func (b *BufferMemory) add(bytes int64) {
	b.used.Add(bytes)
	b.updateTight()
	switch exceeded := b.Exceeded(); {
	case exceeded && !b.enforcing.Swap(true):
		go b.enforce()
	case !exceeded && b.enforcing.Load():
		b.relieved.Store(true)
	}
}

// enforce runs while the limit is exceeded. Messages cannot wait, so it sheds at once if the
// excess reaches a quarter.
func (b *BufferMemory) enforce() {
	for since := time.Now(); b.Exceeded(); time.Sleep(budgetPeriod) {
		largest, limit := b.Largest(), b.limit.Load()
		if b.exempt.Store(largest); b.relieved.Swap(false) {
			since = time.Now()
		}
		if b.Exceeded() && (time.Since(since) > shedAfter || b.Used()-largest > limit+limit/4) {
			b.Shed(limit / 2)
		}
	}
	b.enforcing.Store(false)
	b.add(0)
}

// A Gauge is the size of one of a client's buffers. It is safe for concurrent use, and must be set to 0
// when the client leaves.
type Gauge struct {
	Budget *BufferMemory // may be nil
	// OnSet, if set, is called after every Set, even if the size is the same. It must not block.
	OnSet func()
	bytes atomic.Int64
}

// Bytes returns the size.
func (g *Gauge) Bytes() int { return int(g.bytes.Load()) }

// Set records the size. It never blocks.
func (g *Gauge) Set(bytes int) {
	if g.Bytes() != bytes {
		if before, after := charge(g.bytes.Swap(int64(bytes))), charge(int64(bytes)); before != after && g.Budget != nil {
			if before == 0 || after == 0 {
				g.Budget.buffers.Add(min(after, 1) - min(before, 1))
			}
			g.Budget.add(after - before)
		}
	}
	if g.OnSet != nil {
		g.OnSet()
	}
}

func charge(bytes int64) int64 {
	if bytes < LargeBuffer {
		return 0
	}
	return bytes
}
