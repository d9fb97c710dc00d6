package failover

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/cluster/internal/task"
)

// Timeouts owns hashicorp/raft's heartbeat and election timeouts, and raises them to suit the measured network. See
// "Measured timeouts" in DESIGN.md.
type Timeouts struct {
	State *replica.State
	Tasks *task.Group
	Base  replica.Timing // the shortest timeouts
	// RoundTrip returns the round trip that the timeouts must allow for.
	RoundTrip func() time.Duration

	mu        sync.Mutex
	roundTrip time.Duration // guarded by mu; the round trip that the timeouts are set for
	suspended bool          // guarded by mu; see Ballot
	floor     time.Duration // guarded by mu; see RaiseTo
}

// Run adjusts the timeouts whenever the round trip or this node's role changes.
func (t *Timeouts) Run() {
	for t.Tasks.Ctx.Err() == nil {
		changed := t.State.Changed.C()
		t.update()
		select {
		case <-changed:
		case <-t.Tasks.Ticker.Next(task.IdleInterval):
		case <-t.Tasks.Ctx.Done():
		}
	}
}

// Current returns the timeouts for the measured round trip.
func (t *Timeouts) Current() replica.Timing {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.Base.Stretched(t.roundTrip)
}

// RaiseTo keeps Raft's own timeouts at d or above from now on. Tests use it to show that an election needs no timer.
func (t *Timeouts) RaiseTo(d time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.floor = d
	t.applyLocked()
}

// update adapts the timeouts to the current round trip. It ignores changes of up to a quarter, because each adjustment
// restarts a candidate's timer.
func (t *Timeouts) update() {
	roundTrip := t.RoundTrip()
	t.mu.Lock()
	defer t.mu.Unlock()
	if (roundTrip - t.roundTrip).Abs() > t.roundTrip/4 {
		t.roundTrip = roundTrip
	}
	t.applyLocked()
}

// suspend raises the election timeout to maxElection, or restores it.
func (t *Timeouts) suspend(on bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.suspended = on
	t.applyLocked()
}

// applyLocked reloads Raft's configuration if it is out of date, and then restarts the timer of a candidate.
func (t *Timeouts) applyLocked() {
	r := t.State.Raft.Load()
	if r == nil {
		return
	}
	heartbeat := max(t.Base.Stretched(t.roundTrip).Heartbeat, t.floor)
	election := heartbeat
	if t.suspended {
		election = max(election, maxElection)
	}
	if r.State() == raft.Leader { // a leader only derives the interval of its heartbeats, which must suit the lease
		heartbeat = t.Base.Heartbeat
	}
	if conf := r.ReloadableConfig(); conf.HeartbeatTimeout == heartbeat && conf.ElectionTimeout == election {
		return
	}
	// hashicorp/raft rereads the election timeout during an election only when the heartbeat timeout is lowered
	// (api.go, ReloadConfig), so that timeout is first raised by a nanosecond. Neither reload can fail: the heartbeat
	// timeout is never below the lease or above the election timeout.
	if r.State() == raft.Candidate {
		_ = r.Reload(func(c *raft.ReloadableConfig) { c.HeartbeatTimeout, c.ElectionTimeout = heartbeat+1, election+1 })
	}
	_ = r.Reload(func(c *raft.ReloadableConfig) { c.HeartbeatTimeout, c.ElectionTimeout = heartbeat, election })
}
