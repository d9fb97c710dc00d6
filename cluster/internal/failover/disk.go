package failover

import (
	"context"
	"log/slog"
	"slices"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/internal/ranking"
	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/cluster/internal/task"
	"github.com/raftkv/raftkv/cluster/transport"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/system"
)

// DiskMonitor records whether the disk is full or hung, and keeps this node out of elections while it is.
type DiskMonitor struct {
	State   *replica.State
	Tasks   *task.Group
	Log     *slog.Logger
	Machine *fsm.Machine
	Trans   *transport.Transport
	Timing  replica.Timing

	Disk       *replica.DiskHealth
	Leadership Leadership
	Outbox     Outbox
	Peers      Peers
	Candidacy  *replica.Candidacy
	Surveyor   Surveyor
}

// WatchHang stops this node from sending Raft traffic while its disk is hung. hashicorp/raft sends
// heartbeats outside its main loop, so followers would otherwise keep following the stuck leader.
// Without heartbeats they elect a new leader, and clients are redirected.
func (mon *DiskMonitor) WatchHang() {
	for mon.Tasks.Ctx.Err() == nil {
		mon.Tasks.AwaitTick(mon.Disk.WritingSince() > 0 || mon.Disk.Hung(), replica.HangCheckInterval)
		began := mon.Disk.WritingSince()
		hanging := began > 0 && mon.Disk.Now()-began > replica.HangTimeout
		if hanging != mon.Disk.Hanging.Load() {
			mon.setHanging(hanging)
		}
		if r := mon.State.Raft.Load(); hanging && r != nil {
			mon.findSuccessor(r.CurrentTerm())
		}
	}
}

func (mon *DiskMonitor) setHanging(hanging bool) {
	mon.Disk.Next.Store(nil)
	mon.Disk.Hanging.Store(hanging)
	mon.Trans.Mute(hanging)
	mon.State.Changed.Broadcast()
	if !hanging {
		mon.Log.Info("disk is responding again")
		return
	}
	mon.Log.Error("disk is not responding; this node cannot store entries or lead until the pending Raft log write completes", "after", replica.HangTimeout)
	mon.Outbox.AbortInflight() // the outcome is unknown until the disk recovers
}

// findSuccessor polls the other voters to find a leader whose term is at least the given term.
func (mon *DiskMonitor) findSuccessor(term uint64) {
	ctx, cancel := context.WithTimeout(mon.Tasks.Ctx, 4*replica.HangCheckInterval)
	defer cancel()
	var next *system.Member
	for id, p := range mon.Peers.PollVoters(ctx) {
		if p.Role != api.Leader || p.Term < term {
			continue
		}
		if m, ok := mon.Machine.Member(id); ok {
			next, term = &m, p.Term
		}
	}
	if was := mon.Disk.Next.Swap(next); next != nil && (was == nil || was.ID != next.ID) {
		mon.State.Changed.Broadcast()
	}
}

// WatchSpace keeps a node with a nearly full disk from campaigning while another voter has free space.
// If no quorum has space, writes are rejected before they reach the log, so nothing is partially
// applied and the remaining space is left for elections and deletes.
func (mon *DiskMonitor) WatchSpace() {
	lastLeaderAt := mon.Disk.Now()
	mon.Disk.Start()
	var quiet replica.IdleFilter
	for mon.Tasks.Ctx.Err() == nil {
		mon.Tasks.Ticker.Await(mon.Tasks.Ctx, replica.SpaceCheckInterval)
		if mon.Disk.Low() || !quiet.Skip(mon.State, mon.Tasks.Ticker) {
			mon.Disk.Measure()
		}
		mon.checkRejections()
		if _, _, ok := mon.Leadership.Leader(); ok {
			lastLeaderAt = mon.Disk.Now()
		}
		if !mon.Disk.Low() || mon.State.Raft.Load() == nil {
			mon.Candidacy.Abstain(replica.LacksSpace, false)
			mon.Disk.Rejecting.Store(mon.Disk.Low() || mon.Peers.QuorumLacksSpace())
			continue
		}
		// Let nodes with more space win the election, but not forever: they may lack entries that
		// only this node has.
		mon.Yield(mon.Disk.Now()-lastLeaderAt > mon.Timing.Leaderless)
	}
}

// Yield abstains from elections if another voter has free disk space, and otherwise rejects writes. The
// node still campaigns if leaderless is set, which means that the cluster has had no leader for a
// long time.
func (mon *DiskMonitor) Yield(leaderless bool) {
	view := mon.Surveyor.Poll(mon.Tasks.Ctx)
	view.Leader = mon.State.ID
	relieved := slices.ContainsFunc(view.Rank(), func(g ranking.Grade) bool { return !g.Short })
	mon.Candidacy.Abstain(replica.LacksSpace, relieved && !leaderless)
	mon.Disk.Rejecting.Store(!relieved)
}
