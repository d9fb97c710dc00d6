package groups

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/internal/task"
	"github.com/raftkv/raftkv/cluster/sys/sleep"
	"github.com/raftkv/raftkv/fsm/shard"
)

const (
	// A hold delays moves while clients scan the groups. It lasts for holdTime, and a node renews it at
	// most every holdRenewal.
	holdTime    = 4 * time.Second
	holdRenewal = time.Second
	// holdTimeout is how long a command waits for a hold. It is shorter than clients' timeouts.
	holdTimeout = 2 * time.Second
	// maxHeld is how long holds may delay moves. Moves then ignore holds for the same time.
	maxHeld      = time.Minute
	maxCountHeld = 5 * time.Second // replaces maxHeld for api.CountHold
	// stopTime is how long moves pause for a cancellation, unless its plan arrives sooner.
	stopTime = 3 * callTimeout
	// gateInterval is how often a waiting move copies the latest changes.
	gateInterval = 50 * time.Millisecond
)

// holder remembers a node's last request for a hold.
type holder struct {
	mu      sync.Mutex
	sent    time.Time       // guarded by mu
	granted *sync.WaitGroup // guarded by mu; the requests that commands wait for
}

// HoldMoves implements api.Groups. It informs all groups, because the plan may change during a scan, but waits
// only for those that have slots to give.
func (c *Coordinator) HoldMoves(kind api.HoldKind) {
	h := &c.holders[kind]
	h.mu.Lock()
	if time.Since(h.sent) >= holdRenewal {
		h.sent, h.granted = time.Now(), new(sync.WaitGroup)
		s, down := c.state(), c.gossip.liveness.down()
		for _, g := range s.Groups {
			request := func() {
				ctx, cancel := context.WithTimeout(context.Background(), holdTimeout)
				defer cancel()
				_, _ = topicHold.Call(ctx, c.callOnce, g.Name, kind) // the command runs regardless
			}
			if len(leaving(&s.Map, g.Name)) > 0 && !slices.Contains(down, g.Name) {
				h.granted.Go(request)
			} else {
				go request()
			}
		}
	}
	granted := h.granted
	h.mu.Unlock()
	granted.Wait()
}

// gate delays the FREEZE of this group's moves, for scans and for cancellations.
type gate struct {
	*local
	freezing task.Mutex // held from finding the gate open until FREEZE is applied

	mu    sync.Mutex // guards the fields below
	holds [api.HoldKinds]hold
	// No move freezes before stoppedUntil, unless the directory is newer than stoppedRevision.
	stoppedUntil    time.Time
	stoppedRevision uint64
}

// hold is the state of one api.HoldKind.
type hold struct {
	until        time.Time
	ignoredUntil time.Time // holds have no effect before this time
	repaidAt     time.Time // when moves will have run for as long as these holds have delayed them
}

func (h hold) active() bool {
	now := time.Now()
	return now.Before(h.until) && !now.Before(h.ignoredUntil)
}

// pass calls catchUp until the gate is open, and then freeze.
func (g *gate) pass(ctx context.Context, move *shard.Move, catchUp func(context.Context) error, freeze func() error) error {
	for waitingSince := (time.Time{}); ; sleep.For(ctx, gateInterval) {
		if err := catchUp(ctx); err != nil {
			return err
		}
		if !waitingSince.IsZero() {
			g.charge(time.Since(waitingSince))
		}
		if closed, err := g.tryFreeze(ctx, move, freeze); !closed {
			return err
		}
		waitingSince = time.Now()
	}
}

func (g *gate) tryFreeze(ctx context.Context, move *shard.Move, freeze func() error) (closed bool, err error) {
	if err := g.freezing.Lock(ctx); err != nil {
		return false, err
	}
	defer g.freezing.Unlock()
	s := g.state()
	for planned := range s.Plan.Within(move.Slots) {
		if planned.Group != move.Target {
			return false, shard.ErrCanceled
		}
	}
	if g.held() || g.stopped(s.Revision) {
		return ctx.Err() == nil, ctx.Err()
	}
	return false, freeze()
}

// charge counts a wait that has just ended against the active holds, and suspends those that have used up
// their time.
func (g *gate) charge(waited time.Duration) {
	g.mu.Lock()
	defer g.mu.Unlock()
	now := time.Now()
	for kind, limit := range [...]time.Duration{api.ScanHold: maxHeld, api.CountHold: maxCountHeld} {
		if h := &g.holds[kind]; h.active() {
			debt := max(h.repaidAt.Sub(now.Add(-waited)), 0) + waited
			if h.repaidAt = now.Add(debt); debt >= limit {
				h.ignoredUntil = h.repaidAt
			}
		}
	}
}

func (g *gate) held() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return slices.ContainsFunc(g.holds[:], hold.active)
}

func (g *gate) stopped(revision uint64) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return revision <= g.stoppedRevision && time.Now().Before(g.stoppedUntil)
}

func (g *gate) handleHold(ctx context.Context, _ header, kind api.HoldKind) (struct{}, error) {
	g.mu.Lock()
	g.holds[min(kind, api.CountHold)].until = time.Now().Add(holdTime)
	g.mu.Unlock()
	if g.held() {
		g.awaitCommit(ctx)
	}
	return struct{}{}, nil
}

// handleStop keeps the group's slots in place until it has a directory that is newer than the given revision.
func (g *gate) handleStop(ctx context.Context, _ header, revision uint64) (struct{}, error) {
	g.mu.Lock()
	g.stoppedUntil, g.stoppedRevision = time.Now().Add(stopTime), max(revision, g.stoppedRevision)
	g.mu.Unlock()
	g.awaitCommit(ctx)
	return struct{}{}, nil
}

// awaitCommit waits for the end of a move that has passed the gate. It does not wait for a move that has
// been stuck after GIVE for holdTimeout, which would delay every caller.
func (g *gate) awaitCommit(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, holdTimeout)
	defer cancel()
	if g.freezing.Lock(ctx) != nil {
		return
	}
	defer g.freezing.Unlock()
	g.await(ctx, func() bool {
		out := g.state().Out
		now, _ := g.Replica.Clocks()
		return out == nil || out.Phase == shard.Copying || out.Phase == shard.Given && now-out.Stamp.Now > holdTimeout.Milliseconds()
	})
}
