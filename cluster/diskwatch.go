package cluster

import (
	"context"
	"log/slog"
	"sync/atomic"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/transport"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/system"
)

// diskMonitor gives up leadership while the disk is full or hung.
type diskMonitor struct {
	state   *core
	tasks   *taskGroup
	log     *slog.Logger
	machine *fsm.Machine
	trans   *transport.Transport
	timing  timing

	disk       *diskHealth
	leadership *tracker
	outbox     *outbox
	peers      *peers
	candidacy  *candidacy
	transferer *transferer

	transferring atomic.Bool // a transfer to a node with more space is in progress
}

// watchHang mutes this node while its disk is hung. hashicorp/raft sends heartbeats outside its
// main loop, so followers would otherwise wait out the hang. Once muted, they elect a new leader
// and clients are redirected.
func (w *diskMonitor) watchHang() {
	for w.tasks.ctx.Err() == nil {
		w.tasks.awaitTick(w.disk.WritingSince() > 0 || w.disk.hung(), hangCheckInterval)
		began := w.disk.WritingSince()
		hanging := began > 0 && w.disk.now()-began > hangTimeout
		if hanging != w.disk.hanging.Load() {
			w.setHanging(hanging)
		}
		if r := w.state.raft.Load(); hanging && r != nil {
			w.findSuccessor(r.CurrentTerm())
		}
	}
}

func (w *diskMonitor) setHanging(hanging bool) {
	w.disk.next.Store(nil)
	w.disk.hanging.Store(hanging)
	w.trans.Mute(hanging)
	w.state.changed.Broadcast()
	if !hanging {
		w.log.Info("the disk answers again")
		return
	}
	w.log.Error("the disk hangs: a write to the Raft log has not ended; until it does this node stores nothing and cannot lead", "after", hangTimeout)
	w.outbox.abortInflight() // the outcome is unknown until the disk recovers
}

// findSuccessor asks the other voters which of them is the leader of term or a later term.
func (w *diskMonitor) findSuccessor(term uint64) {
	ctx, cancel := context.WithTimeout(w.tasks.ctx, 4*hangCheckInterval)
	defer cancel()
	var next *system.Member
	for id, p := range w.peers.pollVoters(ctx) {
		if p.Role != api.Leader || p.Term < term {
			continue
		}
		if m, ok := w.machine.Member(id); ok {
			next, term = &m, p.Term
		}
	}
	if was := w.disk.next.Swap(next); next != nil && (was == nil || was.ID != next.ID) {
		w.state.changed.Broadcast()
	}
}

// watchSpace keeps a node with a nearly full disk from leading while another voter has space. If
// none has, writes are rejected before they reach the log, so nothing is half applied and the
// remaining space is left for elections.
func (w *diskMonitor) watchSpace() {
	led := w.disk.now()
	w.disk.Begin()
	var quiet idleFilter
	for w.tasks.ctx.Err() == nil {
		w.tasks.ticker.Await(w.tasks.ctx, spaceCheckInterval)
		if w.disk.Short() || !quiet.skip(w.state, w.tasks.ticker) {
			w.disk.Measure()
		}
		if _, _, ok := w.leadership.leader(); ok {
			led = w.disk.now()
		}
		if !w.disk.Short() || w.state.raft.Load() == nil {
			w.candidacy.abstain(lacksSpace, false)
			w.disk.rejecting.Store(w.disk.Short())
			continue
		}
		// Let nodes with more space win the election, but not forever: they may lack entries that
		// only this node has.
		w.yield(w.disk.now()-led > w.timing.leaderless)
	}
}

// yield defers to a voter with more space, if there is one. leaderless indicates that the cluster
// has had no leader for a long time.
func (w *diskMonitor) yield(leaderless bool) {
	ctx, cancel := context.WithTimeout(w.tasks.ctx, roundTimeout)
	defer cancel()
	better, p := w.peers.bestSuccessor(ctx)
	if p.Short {
		better = ""
	}
	w.candidacy.abstain(lacksSpace, better != "" && !leaderless)
	w.disk.rejecting.Store(better == "")
	if _, leads := w.leadership.serving(); !leads || better == "" {
		return
	}
	if !w.transferring.CompareAndSwap(false, true) {
		return // the earlier transfer may be waiting for a membership change; keep monitoring
	}
	w.tasks.Go(func() {
		defer w.transferring.Store(false)
		w.log.Warn("handing leadership to a node with space", "to", better)
		ctx, cancel := context.WithTimeout(w.tasks.ctx, adminTimeout)
		defer cancel()
		if err := w.transferer.transferTo(ctx, better); err != nil {
			w.log.Warn("leadership not handed over", "to", better, "error", err)
		}
	})
}
