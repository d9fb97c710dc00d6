package replica

import (
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/internal/disk"
	"github.com/raftkv/raftkv/cluster/sys/ticker"
	"github.com/raftkv/raftkv/fsm/system"
)

const (
	// HangTimeout is how long a write may take before this node gives up leadership. It is far
	// above the latency of a busy disk and well below typical client timeouts.
	HangTimeout = 2 * time.Second
	// HangCheckInterval is how often a write in progress is checked for a hang.
	HangCheckInterval = ticker.MinPeriod
	// maxStoreTime is how long a follower keeps answering heartbeats during one log write.
	maxStoreTime       = time.Second
	SpaceCheckInterval = 250 * time.Millisecond
)

// DiskHealth records whether the disk is full or hung. In either condition the node stays a member,
// but avoids leading until the disk recovers. failover.DiskMonitor keeps DiskHealth up to date.
type DiskHealth struct {
	state *State

	*disk.Disk
	Now func() time.Duration // excludes time during which the process was stalled

	Hanging   atomic.Bool
	Next      atomic.Pointer[system.Member] // the leader while the disk is hung, if known
	Rejecting atomic.Bool                   // no quorum has disk space

	LogFull    atomic.Bool // this node's log rejects entries for lack of space
	QuorumFull atomic.Bool // so does another log in every quorum, and nothing can commit

	lastWrites [2]atomic.Int64 // durations, newest first; 0 if there was none
}

// NewDiskHealth returns a DiskHealth for cfg, filling in the fields of cfg that depend on Raft's
// state.
func NewDiskHealth(c *State, cfg disk.Config) *DiskHealth {
	cfg.LeaderOrStarting = func() bool {
		r := c.Raft.Load()
		return r == nil || r.State() == raft.Leader
	}
	cfg.IsLeader = func() bool {
		r := c.Raft.Load()
		return r != nil && r.State() == raft.Leader
	}
	d, onWrite := &DiskHealth{state: c, Now: cfg.Now}, cfg.OnWrite
	cfg.OnWrite = func(took time.Duration) {
		now := time.Now()
		c.Timings.Fsync(now.Add(-took), now)
		d.lastWrites[1].Store(d.lastWrites[0].Swap(max(1, int64(took))))
		if onWrite != nil {
			onWrite(took)
		}
	}
	cfg.OnTruncate = c.Applied.truncated
	d.Disk = disk.New(cfg)
	return d
}

// LastWrites returns how long the last two writes to the log or the vote took.
func (d *DiskHealth) LastWrites() (shorter, longer time.Duration) {
	a, b := time.Duration(d.lastWrites[0].Load()), time.Duration(d.lastWrites[1].Load())
	return min(a, b), max(a, b)
}

// Hung reports whether a write has been in progress for longer than the hang timeout. If so, this
// node no longer acts as leader, even if hashicorp/raft still thinks it is.
func (d *DiskHealth) Hung() bool { return d.Hanging.Load() }

// Deposed reports whether the disk is hung in a write that this node began as leader.
// hashicorp/raft cannot learn of a new leader until the write returns.
func (d *DiskHealth) Deposed() bool {
	r := d.state.Raft.Load()
	return d.Hung() && r != nil && (r.State() == raft.Leader || d.HasPendingAppend())
}

// Successor returns the current leader, as learned by polling peers while the local disk is hung.
// hashicorp/raft cannot track the leader then, even on a follower, because its main loop is blocked
// in the write.
func (d *DiskHealth) Successor() (m system.Member, ok bool) {
	if next := d.Next.Load(); next != nil {
		return *next, true
	}
	return system.Member{}, false
}

// RejectsWrites reports whether client writes are rejected for lack of space.
func (d *DiskHealth) RejectsWrites() bool { return d.Rejecting.Load() || d.QuorumFull.Load() }

// StoringFor returns the leader and term whose entries this follower is writing to disk. It reports
// false once the write has taken longer than maxStoreTime. The leader and term cannot change during
// the write, because it blocks hashicorp/raft's main loop.
func (d *DiskHealth) StoringFor() (leader string, term uint64, ok bool) {
	began := d.AppendingSince()
	r := d.state.Raft.Load()
	if began == 0 || d.Now()-began > maxStoreTime || r == nil || r.State() == raft.Leader {
		return "", 0, false
	}
	now, known := d.state.LeaderTerm()
	return now.Leader, now.Term, known && d.AppendingSince() == began
}
