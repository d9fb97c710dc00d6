package failover

import (
	"context"
	"log/slog"
	"sync/atomic"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/cluster/internal/task"
	"github.com/raftkv/raftkv/cluster/transport"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/system"
)

// DiskMonitor gives up leadership while the disk is full or hung.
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
	Transferer Transferer

	transferring atomic.Bool // a transfer to a node with more space is in progress
}

// WatchHang mutes this node while its disk is hung. hashicorp/raft sends heartbeats outside its
// main loop, so followers would otherwise wait out the hang. Once muted, they elect a new leader
// and clients are redirected.
func (w *DiskMonitor) WatchHang() {
	for w.Tasks.Ctx.Err() == nil {
		w.Tasks.AwaitTick(w.Disk.WritingSince() > 0 || w.Disk.Hung(), replica.HangCheckInterval)
		began := w.Disk.WritingSince()
		hanging := began > 0 && w.Disk.Now()-began > replica.HangTimeout
		if hanging != w.Disk.Hanging.Load() {
			w.setHanging(hanging)
		}
		if r := w.State.Raft.Load(); hanging && r != nil {
			w.findSuccessor(r.CurrentTerm())
		}
	}
}

func (w *DiskMonitor) setHanging(hanging bool) {
	w.Disk.Next.Store(nil)
	w.Disk.Hanging.Store(hanging)
	w.Trans.Mute(hanging)
	w.State.Changed.Broadcast()
	if !hanging {
		w.Log.Info("the disk answers again")
		return
	}
	w.Log.Error("the disk hangs: a write to the Raft log has not ended; until it does this node stores nothing and cannot lead", "after", replica.HangTimeout)
	w.Outbox.AbortInflight() // the outcome is unknown until the disk recovers
}

// findSuccessor asks the other voters which of them is the leader of term or a later term.
func (w *DiskMonitor) findSuccessor(term uint64) {
	ctx, cancel := context.WithTimeout(w.Tasks.Ctx, 4*replica.HangCheckInterval)
	defer cancel()
	var next *system.Member
	for id, p := range w.Peers.PollVoters(ctx) {
		if p.Role != api.Leader || p.Term < term {
			continue
		}
		if m, ok := w.Machine.Member(id); ok {
			next, term = &m, p.Term
		}
	}
	if was := w.Disk.Next.Swap(next); next != nil && (was == nil || was.ID != next.ID) {
		w.State.Changed.Broadcast()
	}
}

// WatchSpace keeps a node with a nearly full disk from leading while another voter has space. If
// none has, writes are rejected before they reach the log, so nothing is half applied and the
// remaining space is left for elections.
func (w *DiskMonitor) WatchSpace() {
	led := w.Disk.Now()
	w.Disk.Begin()
	var quiet replica.IdleFilter
	for w.Tasks.Ctx.Err() == nil {
		w.Tasks.Ticker.Await(w.Tasks.Ctx, replica.SpaceCheckInterval)
		if w.Disk.Short() || !quiet.Skip(w.State, w.Tasks.Ticker) {
			w.Disk.Measure()
		}
		if _, _, ok := w.Leadership.Leader(); ok {
			led = w.Disk.Now()
		}
		if !w.Disk.Short() || w.State.Raft.Load() == nil {
			w.Candidacy.Abstain(replica.LacksSpace, false)
			w.Disk.Rejecting.Store(w.Disk.Short())
			continue
		}
		// Let nodes with more space win the election, but not forever: they may lack entries that
		// only this node has.
		w.Yield(w.Disk.Now()-led > w.Timing.Leaderless)
	}
}

// Yield defers to a voter with more space, if there is one. leaderless indicates that the cluster
// has had no leader for a long time.
func (w *DiskMonitor) Yield(leaderless bool) {
	ctx, cancel := context.WithTimeout(w.Tasks.Ctx, replica.RoundTimeout)
	defer cancel()
	better, p := w.Peers.BestSuccessor(ctx)
	if p.Short {
		better = ""
	}
	w.Candidacy.Abstain(replica.LacksSpace, better != "" && !leaderless)
	w.Disk.Rejecting.Store(better == "")
	if _, leads := w.Leadership.Serving(); !leads || better == "" {
		return
	}
	if !w.transferring.CompareAndSwap(false, true) {
		return // the earlier transfer may be waiting for a membership change; keep monitoring
	}
	w.Tasks.Go(func() {
		defer w.transferring.Store(false)
		w.Log.Warn("handing leadership to a node with space", "to", better)
		ctx, cancel := context.WithTimeout(w.Tasks.Ctx, replica.AdminTimeout)
		defer cancel()
		if err := w.Transferer.TransferTo(ctx, better); err != nil {
			w.Log.Warn("leadership not handed over", "to", better, "error", err)
		}
	})
}
