package cluster

import (
	"context"
	"errors"
	"log/slog"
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
type divergence struct {
	state *core
	log   *slog.Logger
	dir   *datadir.Dir

	outbox    *outbox
	candidacy *candidacy

	marker atomic.Pointer[datadir.Divergence] // nil if this node has not diverged

	mu      sync.Mutex // serializes changes to the marker
	rebuilt uint64     // guarded by mu; index at which the state was replaced; earlier findings are obsolete
	swapped bool       // guarded by mu; a rebuild has replaced the state, which may now be persisted
}

var errDiverged = errors.New("this node's state differs from the others'; RAFT.REBUILD replaces it")

const (
	alarmInterval = 10 * time.Second
	yieldInterval = 250 * time.Millisecond
)

// init loads the marker from disk. It must be called once, after the exported fields are set.
func (d *divergence) init() {
	mark, err := d.dir.Divergence()
	if err != nil {
		d.log.Warn("cannot read the file that marks this node's state as wrong; the mark still counts", "error", err)
	}
	d.marker.Store(mark)
}

// isDiverged reports whether this node is marked as diverged.
func (d *divergence) isDiverged() bool { return d.marker.Load() != nil }

// canSnapshot reports whether the state may be written to disk.
func (d *divergence) canSnapshot() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return !d.isDiverged() || d.swapped
}

// set marks this node as diverged, which stops it from serving immediately. If set returns nil, the
// marker survives a restart. Findings that predate a rebuild or an installed snapshot are ignored.
func (d *divergence) set(mark datadir.Divergence) error {
	d.mu.Lock()
	past := mark.Index <= d.rebuilt
	if !past {
		d.swapped = false
		d.marker.Store(&mark)
		d.candidacy.abstain(hasDiverged, true)
	}
	d.mu.Unlock()
	if past {
		return nil
	}
	d.state.changed.Broadcast()
	d.outbox.abortInflight() // its replies would come from the wrong state
	d.alarm()
	d.mu.Lock()
	defer d.mu.Unlock()
	if m := d.marker.Load(); m == nil || *m != mark {
		return nil // superseded concurrently
	}
	return d.dir.NoteDivergence(mark)
}

// replaced records that a rebuild replaced the state at index. The marker stays until the new state
// is on disk.
func (d *divergence) replaced(index uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.rebuilt, d.swapped = index, true
}

// installed records that the leader's snapshot at index replaced the state. The marker stays until
// the next audit.
func (d *divergence) installed(index uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.rebuilt, d.swapped = max(index, d.rebuilt), false
}

// clear removes the marker once the state rebuilt at index is on disk. It fails if a later audit
// has found another divergence.
func (d *divergence) clear(index uint64) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.isDiverged() && (d.rebuilt != index || !d.swapped) {
		return api.Refusef("an audit has found %s diverged again", d.state.id)
	}
	return d.remove()
}

// clearAfterAudit removes the marker because this node matched a majority of the voters at a later
// index. It is a no-op during a rebuild, which removes the marker itself.
func (d *divergence) clearAfterAudit(index uint64) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	m := d.marker.Load()
	if m == nil || index <= m.Index || d.swapped {
		return nil
	}
	d.log.Info("an audit finds this node's state to be that of most voters; it serves again", "index", index, "diverged-at", m.Index)
	return d.remove()
}

// remove deletes the marker, from disk first. The caller must hold mu.
func (d *divergence) remove() error {
	if err := d.dir.ForgetDivergence(); err != nil {
		return err
	}
	d.swapped = false
	d.marker.Store(nil)
	d.candidacy.abstain(hasDiverged, false)
	d.state.changed.Broadcast()
	return nil
}

func (d *divergence) alarm() {
	if m := d.marker.Load(); m != nil {
		d.log.Error("THIS NODE HAS DIVERGED: its state differs from the others' at the same log index; it serves no data until RAFT.REBUILD",
			"index", m.Index, "digest", m.Digest, "right", m.Right, "found", time.Unix(m.Found, 0).UTC())
	}
}

// divergenceMonitor keeps a diverged node from holding leadership.
type divergenceMonitor struct {
	state *core
	tasks *taskGroup
	log   *slog.Logger

	divergence *divergence
	peers      *peers
	transferer *transferer
}

// run logs the divergence periodically and transfers leadership whenever this node gains it.
func (w *divergenceMonitor) run() {
	w.divergence.alarm()
	last := time.Now()
	for w.tasks.ctx.Err() == nil {
		changed := w.state.changed.C()
		if !w.divergence.isDiverged() {
			select {
			case <-changed:
			case <-w.tasks.ctx.Done():
			}
			last = time.Now()
			continue
		}
		if time.Since(last) >= alarmInterval {
			w.divergence.alarm()
			last = time.Now()
		}
		if r := w.state.raft.Load(); r != nil && r.State() == raft.Leader {
			w.yield()
		}
		sleep(w.tasks.ctx, yieldInterval)
	}
}

// yield transfers leadership to a healthy voter.
func (w *divergenceMonitor) yield() {
	ctx, cancel := context.WithTimeout(w.tasks.ctx, adminTimeout)
	defer cancel()
	to, _ := w.peers.bestSuccessor(ctx)
	if to == "" {
		w.log.Debug("no voter answers that could lead instead of this node")
		return
	}
	if err := w.transferer.transferTo(ctx, to); err != nil {
		w.log.Warn("leadership not handed over", "to", to, "error", err)
	}
}
