package cluster

import (
	"context"
	"sync/atomic"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/system"
)

// diskMonitor gives up leadership while the disk is full or hung.
type diskWatch struct {
	*core
	disk       *diskState
	leadership *leadership
	outbox     *outbox
	peers      *peers
	suffrage   *suffrage
	transfers  *transfers

	moving atomic.Bool // a transfer to a node with more space is in progress
}

// watchHang mutes this node while its disk is hung. hashicorp/raft sends heartbeats outside its
// main loop, so followers would otherwise wait out the hang. Once muted, they elect a new leader
// and clients are redirected.
func (w *diskWatch) watchHang() {
	for w.ctx.Err() == nil {
		w.awaitBeat(w.disk.WritingSince() > 0 || w.disk.hangs(), hangPause)
		began := w.disk.WritingSince()
		hanging := began > 0 && w.disk.now()-began > hangLimit
		if hanging != w.disk.hanging.Load() {
			w.setHanging(hanging)
		}
		if r := w.raft.Load(); hanging && r != nil {
			w.findSuccessor(r.CurrentTerm())
		}
	}
}

func (w *diskWatch) setHanging(hanging bool) {
	w.disk.next.Store(nil)
	w.disk.hanging.Store(hanging)
	w.trans.Mute(hanging)
	w.changed.Broadcast()
	if !hanging {
		w.log.Info("the disk answers again")
		return
	}
	w.log.Error("the disk hangs: a write to the Raft log has not ended; until it does this node stores nothing and cannot lead", "after", hangLimit)
	if f := w.outbox.flight.Load(); f != nil {
		w.outbox.giveUp(f, api.ErrUnknownOutcome) // the outcome is unknown until the disk recovers
	}
}

// findSuccessor asks the other voters which of them is the leader of term or a later term.
func (w *diskWatch) findSuccessor(term uint64) {
	ctx, cancel := context.WithTimeout(w.ctx, 4*hangPause)
	defer cancel()
	var next *system.Member
	for id, p := range w.peers.askVoters(ctx) {
		if p.Role != api.Leader || p.Term < term {
			continue
		}
		if m, ok := w.machine.Member(id); ok {
			next, term = &m, p.Term
		}
	}
	if was := w.disk.next.Swap(next); next != nil && (was == nil || was.ID != next.ID) {
		w.changed.Broadcast()
	}
}

// watchSpace keeps a node with a nearly full disk from leading while another voter has space. If
// none has, writes are rejected before they reach the log, so nothing is half applied and the
// remaining space is left for elections.
func (w *diskWatch) watchSpace() {
	led := w.disk.now()
	w.disk.Begin()
	var quiet lull
	for w.ctx.Err() == nil {
		w.cfg.Ticker.Await(w.ctx, spacePause)
		if w.disk.Short() || !quiet.lasts(w.core) {
			w.disk.Measure()
		}
		if _, _, ok := w.leadership.leader(); ok {
			led = w.disk.now()
		}
		if !w.disk.Short() || w.raft.Load() == nil {
			w.suffrage.abstain(lacksSpace, false)
			w.disk.refuse.Store(w.disk.Short())
			continue
		}
		// Let nodes with more space win the election, but not forever: they may lack entries that
		// only this node has.
		w.makeWay(w.disk.now()-led > w.timing.leaderless)
	}
}

// yield defers to a voter with more space, if there is one. leaderless indicates that the cluster
// has had no leader for a long time.
func (w *diskWatch) makeWay(alone bool) {
	ctx, cancel := context.WithTimeout(w.ctx, roundWait)
	defer cancel()
	better, p := w.peers.fittest(ctx)
	if p.Short {
		better = ""
	}
	w.suffrage.abstain(lacksSpace, better != "" && !alone)
	w.disk.refuse.Store(better == "")
	if _, leads := w.leadership.serving(); !leads || better == "" {
		return
	}
	if !w.moving.CompareAndSwap(false, true) {
		return // the earlier transfer may be waiting for a membership change; keep monitoring
	}
	w.wg.Go(func() {
		defer w.moving.Store(false)
		w.log.Warn("handing leadership to a node with space", "to", better)
		ctx, cancel := context.WithTimeout(w.ctx, adminWait)
		defer cancel()
		if err := w.transfers.to(ctx, better); err != nil {
			w.log.Warn("leadership not handed over", "to", better, "error", err)
		}
	})
}
