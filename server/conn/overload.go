package conn

import (
	"context"
	"time"
)

// This file bounds the memory that no Gauge counts: stacks, small buffers, replies in progress and garbage. One client
// uses little such memory, but hundreds of clients use more than a full node has left. So while memory is tight,
// clients measure the size of the process before they run commands.

const (
	// Memory is tight if the buffers are within tightBytes of their limit, or within 1/tightDivisor of the node's
	// memory if that is more.
	tightBytes, tightDivisor = 64 << 20, 25
	// measureInterval is how long a measurement of the process is reused. A client cannot allocate much more than a
	// megabyte in that time.
	measureInterval = 250 * time.Microsecond
	// overloadedClients is the number of clients that may run commands at once while the process is overloaded.
	overloadedClients = 16
	// While the process is overloaded, the timeout of every kind of turn may double at least overloadedDoublings times;
	// see turnTimeouts.
	overloadedDoublings = 3
	// maxAcceptWait limits the delay of a new connection, so that an operator can connect to a node that stays
	// overloaded.
	maxAcceptWait = 50 * time.Millisecond
	// While memory is tight, a pipeline may have one command for each commandShare bytes that are left. commandShare is
	// four times the memory of a command.
	commandShare             = 2 << 10
	minCommands, maxCommands = 16, 4096
)

// A Process measures the memory of the node's process. It must be safe for concurrent use.
type Process interface {
	// Overloaded reports whether the process has grown past its limit.
	Overloaded() bool
	// Pace waits for a garbage collection if garbage may be what has taken the process past its limit.
	Pace()
}

// epoch is the origin of the times that are stored atomically.
var epoch = time.Now()

// SetProcess makes clients wait while p is overloaded.
func (b *BufferMemory) SetProcess(p Process) { b.process.Store(&p) }

// AwaitAccept delays a new connection while the process is overloaded. The connections behind it wait in the kernel, where
// they take no stacks or buffers. b may be nil.
func (b *BufferMemory) AwaitAccept() {
	for start := time.Now(); b != nil && b.Tight() && b.pace() && time.Since(start) < maxAcceptWait; {
		time.Sleep(budgetPeriod)
	}
}

// AwaitRun waits until a client may run a pipeline. The caller ends the turn when it has written the replies. Pipelines
// that a router relays have a separate set of turns, because the clients that wait for them may hold all the ordinary
// turns.
func (b *BufferMemory) AwaitRun(ctx context.Context, relayed bool) *Turn {
	return b.awaitRun(ctx, runningActivity(relayed))
}

// AwaitCommand is like AwaitRun for a client's single command, such as a health check, which must not wait behind pipelines.
func (b *BufferMemory) AwaitCommand(ctx context.Context) *Turn { return b.awaitRun(ctx, runningOne) }

func (b *BufferMemory) awaitRun(ctx context.Context, a activity) *Turn {
	if !b.Tight() || !b.pace() {
		return nil
	}
	return b.awaitTurn(ctx, a, func() bool { return true })
}

// Crowded reports whether AwaitRun is likely to wait for other clients. If so, the caller should free as much memory as
// it can before it calls AwaitRun.
func (b *BufferMemory) Crowded(relayed bool) bool {
	return b.overloaded.Load() && max(b.turns[runningActivity(relayed)].count(), b.turns[runningOne].count()) >= overloadedClients
}

func runningActivity(relayed bool) activity {
	if relayed {
		return relaying
	}
	return running
}

// Tight reports whether so little memory is left that clients could exhaust it between two calls of SetLimit.
func (b *BufferMemory) Tight() bool { return b.tight.Load() }

// MaxReplies returns how many replies a client may build before it sends them, while memory is tight.
func (b *BufferMemory) MaxReplies() int {
	if b.largeReplies.Load() > 0 || b.overloaded.Load() {
		return 1
	}
	return max(int(b.left()/readMemory), 1)
}

// updateTight is called when the limit or the buffers have changed.
func (b *BufferMemory) updateTight() {
	free, known := b.Free()
	tight := known && b.process.Load() != nil && (free < max(tightBytes, b.nodeMemory.Load()/tightDivisor) || b.overloaded.Load())
	if tight != b.Tight() {
		b.tight.Store(tight)
	}
}

// pace waits for a garbage collection if the process is overloaded, and reports whether the process is still overloaded
// afterwards. Call it only while Tight reports true.
func (b *BufferMemory) pace() bool {
	if !b.overloaded.Load() {
		now := time.Since(epoch)
		if now-time.Duration(b.measuredAt.Load()) < measureInterval {
			return false
		}
		if b.measuredAt.Store(int64(now)); !b.measure() {
			return false
		}
	}
	(*b.process.Load()).Pace()
	return b.measure()
}

func (b *BufferMemory) measure() (overloaded bool) {
	p := b.process.Load()
	overloaded = p != nil && (*p).Overloaded()
	b.overloaded.Store(overloaded)
	return overloaded
}

// MaxCommands returns how many commands a client may run as one pipeline. b may be nil.
func (b *BufferMemory) MaxCommands() int {
	if b == nil || !b.Tight() {
		return maxCommands
	}
	if b.overloaded.Load() {
		return minCommands
	}
	return int(min(max((b.left()+b.exempt.Load())/commandShare, minCommands), maxCommands))
}
