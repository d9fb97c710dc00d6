package cluster

import (
	"context"
	"sync/atomic"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/system"
)

// diskWatch lets another node lead while this one's disk is full or hangs.
type diskWatch struct {
	*core
	disk       *diskState
	leadership *leadership
	outbox     *outbox
	peers      *peers
	suffrage   *suffrage
	transfers  *transfers

	moving atomic.Bool // leadership is being handed over to a node with more space
}

// watchHang takes leadership away from this node if its disk hangs. The library sends
// heartbeats outside its main loop, so the other nodes would wait as long as the disk
// hangs. So this node stops sending Raft messages, the others elect a new leader, and
// clients are redirected there.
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
		w.outbox.giveUp(f, api.ErrUnknownOutcome) // its outcome will be known when the disk answers again
	}
}

// findSuccessor asks the other voters which of them leads now, in this term or a later one.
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

// watchSpace prevents that a node with a nearly full disk leads while another voter has
// more space. If none has, it refuses writes. That happens before the log, so that
// nothing is done by halves, and the remaining space can be used for elections.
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
		// Nodes with more space should win the election. But this node does not wait for
		// ever, because they may lack entries that only this node has.
		w.makeWay(w.disk.now()-led > w.timing.leaderless)
	}
}

// makeWay lets a voter with more space lead, if there is one. alone means that there has
// been no leader for a long time.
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
		return // it may be waiting for a change of membership, and the disk must still be watched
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
