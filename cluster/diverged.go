package cluster

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/datadir"
)

// divergence records that this node's state differs from the rest of the cluster. A diverged node
// serves no reads or writes, does not lead, and takes no snapshots. Its log is intact, so it still
// stores entries and votes. A rebuild clears the marker, as does an audit in which the node matches
// a majority.
type diverged struct {
	*core
	outbox   *outbox
	suffrage *suffrage

	mark atomic.Pointer[datadir.Divergence] // nil if this node has not diverged

	mu      sync.Mutex // serializes changes to the marker
	rebuilt uint64     // guarded by mu; index at which the state was replaced; earlier findings are obsolete
	replace bool       // guarded by mu; a rebuild has replaced the state, which may now be persisted
}

var errDiverged = errors.New("this node's state differs from the others'; RAFT.REBUILD replaces it")

const (
	alarmPause   = 10 * time.Second
	makeWayPause = 250 * time.Millisecond
)

// load reads the marker from the data directory.
func openDiverged(c *core, o *outbox, s *suffrage) *diverged {
	d := &diverged{core: c, outbox: o, suffrage: s}
	mark, err := c.dir.Divergence()
	if err != nil {
		c.log.Warn("cannot read the file that marks this node's state as wrong; the mark still counts", "error", err)
	}
	d.mark.Store(mark)
	return d
}

// isDiverged reports whether this node is marked as diverged.
func (d *diverged) on() bool { return d.mark.Load() != nil }

// canSnapshot reports whether the state may be written to disk.
func (d *diverged) keeps() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return !d.on() || d.replace
}

// set marks this node as diverged, which stops it from serving immediately. If set returns nil, the
// marker survives a restart. Findings that predate a rebuild or an installed snapshot are ignored.
func (d *diverged) set(mark datadir.Divergence) error {
	d.mu.Lock()
	past := mark.Index <= d.rebuilt
	if !past {
		d.replace = false
		d.mark.Store(&mark)
		d.suffrage.abstain(hasDiverged, true)
	}
	d.mu.Unlock()
	if past {
		return nil
	}
	d.changed.Broadcast()
	if f := d.outbox.flight.Load(); f != nil {
		d.outbox.giveUp(f, api.ErrUnknownOutcome) // its replies would come from the wrong state
	}
	d.alarm()
	d.mu.Lock()
	defer d.mu.Unlock()
	if m := d.mark.Load(); m == nil || *m != mark {
		return nil // superseded concurrently
	}
	return d.dir.NoteDivergence(mark)
}

// replaced records that a rebuild replaced the state at index. The marker stays until the new state
// is on disk.
func (d *diverged) replaced(index uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.rebuilt, d.replace = index, true
}

// installed records that the leader's snapshot at index replaced the state. The marker stays until
// the next audit.
func (d *diverged) installed(index uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.rebuilt, d.replace = max(index, d.rebuilt), false
}

// clear removes the marker once the state rebuilt at index is on disk. It fails if a later audit
// has found another divergence.
func (d *diverged) clear(index uint64) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.on() && (d.rebuilt != index || !d.replace) {
		return refusedf("an audit has found %s diverged again", d.cfg.NodeID)
	}
	return d.remove()
}

// clearAfterAudit removes the marker because this node matched a majority of the voters at a later
// index. It is a no-op during a rebuild, which removes the marker itself.
func (d *diverged) acquit(index uint64) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	m := d.mark.Load()
	if m == nil || index <= m.Index || d.replace {
		return nil
	}
	d.log.Info("an audit finds this node's state to be that of most voters; it serves again", "index", index, "diverged-at", m.Index)
	return d.remove()
}

// remove deletes the marker, from disk first. The caller must hold mu.
func (d *diverged) remove() error {
	if err := d.dir.ForgetDivergence(); err != nil {
		return err
	}
	d.replace = false
	d.mark.Store(nil)
	d.suffrage.abstain(hasDiverged, false)
	d.changed.Broadcast()
	return nil
}

func (d *diverged) alarm() {
	if m := d.mark.Load(); m != nil {
		d.log.Error("THIS NODE HAS DIVERGED: its state differs from the others' at the same log index; it serves no data until RAFT.REBUILD",
			"index", m.Index, "digest", m.Digest, "right", m.Right, "found", time.Unix(m.Found, 0).UTC())
	}
}

// divergenceMonitor keeps a diverged node from holding leadership.
type divergedWatch struct {
	*core
	diverged  *diverged
	peers     *peers
	transfers *transfers
}

// run logs the divergence periodically and transfers leadership whenever this node gains it.
func (w *divergedWatch) watch() {
	w.diverged.alarm()
	last := time.Now()
	for w.ctx.Err() == nil {
		changed := w.changed.C()
		if !w.diverged.on() {
			select {
			case <-changed:
			case <-w.ctx.Done():
			}
			last = time.Now()
			continue
		}
		if time.Since(last) >= alarmPause {
			w.diverged.alarm()
			last = time.Now()
		}
		if r := w.raft.Load(); r != nil && r.State() == raft.Leader {
			w.makeWay()
		}
		pause(w.ctx, makeWayPause)
	}
}

// yield transfers leadership to a healthy voter.
func (w *divergedWatch) makeWay() {
	ctx, cancel := context.WithTimeout(w.ctx, adminWait)
	defer cancel()
	to, _ := w.peers.fittest(ctx)
	if to == "" {
		w.log.Debug("no voter answers that could lead instead of this node")
		return
	}
	if err := w.transfers.to(ctx, to); err != nil {
		w.log.Warn("leadership not handed over", "to", to, "error", err)
	}
}
