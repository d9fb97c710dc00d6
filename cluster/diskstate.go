package cluster

import (
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/internal/disk"
	"github.com/raftkv/raftkv/cluster/sys/ticker"
	"github.com/raftkv/raftkv/fsm/system"
)

const (
	// hangTimeout is how long a write may take before this node gives up leadership. It is far
	// above the latency of a busy disk and well below typical client timeouts.
	hangTimeout       = 2 * time.Second
	hangCheckInterval = ticker.Shortest
	// maxStoreTime is how long a follower keeps answering heartbeats during one log write.
	maxStoreTime       = time.Second
	spaceCheckInterval = 250 * time.Millisecond
)

// diskHealth records whether the disk is full or hung. Either condition costs the node only its
// leadership, and only until the disk recovers. failover.DiskMonitor keeps it up to date.
type diskHealth struct {
	state *core

	*disk.Disk
	now func() time.Duration // excludes time during which the process was stalled

	hanging   atomic.Bool
	next      atomic.Pointer[system.Member] // the leader while the disk is hung, if known
	rejecting atomic.Bool                   // the disk is nearly full and no other voter can lead
}

// newDiskHealth creates the disk guard, filling in the fields of cfg that depend on Raft's state.
func newDiskHealth(c *core, cfg disk.Config) *diskHealth {
	cfg.Leads = func() bool {
		r := c.raft.Load()
		return r == nil || r.State() == raft.Leader
	}
	cfg.Proposes = func() bool {
		r := c.raft.Load()
		return r != nil && r.State() == raft.Leader
	}
	cfg.Cut = c.applied.truncated
	return &diskHealth{state: c, now: cfg.Now, Disk: disk.New(cfg)}
}

// hung reports whether a write has been in progress for longer than the hang timeout. If so, this
// node no longer acts as leader, even if hashicorp/raft still thinks it is.
func (d *diskHealth) hung() bool { return d.hanging.Load() }

// deposed reports whether the disk is hung in a write that this node began as leader.
// hashicorp/raft cannot learn of a new leader until the write returns.
func (d *diskHealth) deposed() bool {
	r := d.state.raft.Load()
	return d.hung() && r != nil && (r.State() == raft.Leader || d.Overlaps())
}

// successor returns the leader while the disk is hung. hashicorp/raft cannot know it, even on a
// follower, because its main loop is blocked in the write.
func (d *diskHealth) successor() (m system.Member, ok bool) {
	if next := d.next.Load(); next != nil {
		return *next, true
	}
	return system.Member{}, false
}

// rejectsWrites reports whether client writes are rejected for lack of space.
func (d *diskHealth) rejectsWrites() bool { return d.rejecting.Load() }

// storingFor returns the leader and term whose entries this follower is writing, for up to
// maxStoreTime. Neither can change during the write, because it blocks hashicorp/raft's main loop.
func (d *diskHealth) storingFor() (leader string, term uint64, ok bool) {
	began := d.StoringSince()
	r := d.state.raft.Load()
	if began == 0 || d.now()-began > maxStoreTime || r == nil || r.State() == raft.Leader {
		return "", 0, false
	}
	now, known := d.state.leaderTerm()
	return now.Leader, now.Term, known && d.StoringSince() == began
}
