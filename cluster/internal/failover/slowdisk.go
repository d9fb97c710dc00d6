package failover

import (
	"context"
	"maps"
	"time"

	"github.com/raftkv/raftkv/cluster/internal/peer"
	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/cluster/internal/task"
	"github.com/raftkv/raftkv/cluster/sys/sleep"
)

const (
	// slowDiskFactor is how much faster the other disks must be. Large entries and a shared disk slow all alike.
	slowDiskFactor = 8
	// slowDiskPause is the time between two transfers because of a slow disk.
	slowDiskPause = 10 * time.Second
)

// WatchSpeed transfers leadership if this node's last two writes each took a heartbeat timeout, while a majority
// without it has much faster disks. Every commit waits for the leader's disk, but not for the slowest follower's.
func (mon *DiskMonitor) WatchSpeed() {
	for mon.Tasks.Ctx.Err() == nil {
		mon.Tasks.Ticker.Await(mon.Tasks.Ctx, task.IdleInterval)
		took, _ := mon.Disk.LastWrites()
		if took < mon.Timing.Heartbeat {
			continue
		}
		if _, leads := mon.Leadership.Serving(); !leads {
			continue
		}
		if id := mon.fasterVoter(took / slowDiskFactor); id != "" {
			mon.Log.Warn("transferring leadership to a node with a faster disk", "to", id, "write", took.Round(time.Millisecond))
			mon.transferTo(id)
			sleep.For(mon.Tasks.Ctx, slowDiskPause)
		}
	}
}

// fasterVoter returns the best of the other voters whose writes take at most limit, or "" if they are no majority.
func (mon *DiskMonitor) fasterVoter(limit time.Duration) string {
	ctx, cancel := context.WithTimeout(mon.Tasks.Ctx, mon.Timing.Heartbeat)
	defer cancel()
	committed := mon.State.Raft.Load().CommitIndex()
	voters := mon.Peers.PollVoters(ctx)
	maps.DeleteFunc(voters, func(_ string, p peer.Progress) bool {
		return p.LastWrites == 0 || p.LastWrites > limit || p.Last < committed || p.Short || p.Ending
	})
	if len(voters) <= len(mon.State.Voters())/2 {
		return ""
	}
	id, _ := peer.PickSuccessor(voters)
	return id
}

func (mon *DiskMonitor) transferTo(id string) {
	ctx, cancel := context.WithTimeout(mon.Tasks.Ctx, replica.AdminTimeout)
	defer cancel()
	if err := mon.Transferer.TransferTo(ctx, id); err != nil {
		mon.Log.Warn("cannot transfer leadership", "to", id, "error", err)
	}
}
