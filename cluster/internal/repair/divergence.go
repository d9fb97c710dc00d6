package repair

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
	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/cluster/sys/sleep"
)

// Divergence records that this node's state differs from the rest of the cluster. A diverged node
// serves no reads or writes, does not lead, and takes no snapshots. Its log is intact, so it still
// stores entries and votes. A rebuild clears the marker, as does an audit in which the node matches
// a majority.
type Divergence struct {
	State *replica.State
	Log   *slog.Logger
	Dir   *datadir.Dir

	Outbox    Outbox
	Candidacy *replica.Candidacy

	Marker atomic.Pointer[datadir.Divergence] // nil if this node has not diverged
	lost   atomic.Pointer[lostKeys]           // set from a start without the keys until the rebuild

	mu         sync.Mutex // serializes changes to the marker
	replacedAt uint64     // guarded by mu; index at which the state was replaced; audit results up to it are obsolete
	swapped    bool       // guarded by mu; a rebuild has replaced the state, which may now be persisted
	installed  bool       // guarded by mu; like swapped, but a snapshot from the leader replaced the state

	onChange func(api.Divergence) // guarded by mu, and called with it held; may be nil
}

type lostKeys struct {
	cause error
	bytes int64
	// marker is the marker that LoseKeys has set, or nil if the node had already diverged.
	marker *datadir.Divergence
}

// ErrDiverged rejects a snapshot of a diverged state.
var ErrDiverged = errors.New("this node's state differs from the others'; RAFT.REBUILD replaces it")

const divergenceLogInterval = 10 * time.Second

// Init loads the marker from disk. It must be called once, after the exported fields are set.
func (d *Divergence) Init() {
	mark, err := d.Dir.Divergence()
	if err != nil {
		d.Log.Warn("cannot read the divergence marker; treating this node as diverged", "error", err)
	}
	d.Marker.Store(mark)
}

// OnChange calls fn with this node's divergence, and again after each change. fn must not block.
func (d *Divergence) OnChange(fn func(api.Divergence)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.onChange = fn
	d.report()
}

// setMarker replaces the marker in memory. mark may be nil. The caller must hold mu.
func (d *Divergence) setMarker(mark *datadir.Divergence) {
	d.swapped, d.installed = false, false
	d.Marker.Store(mark)
	d.Candidacy.Abstain(replica.HasDiverged, mark != nil)
	d.report()
}

// report calls the OnChange callback. The caller must hold mu.
func (d *Divergence) report() {
	switch {
	case d.onChange == nil:
	case d.ForkIndex() > 0:
		d.onChange(api.LogForked)
	case d.IsDiverged():
		d.onChange(api.StateDiverged)
	default:
		d.onChange(api.NotDiverged)
	}
}

// IsDiverged reports whether this node is marked as diverged.
func (d *Divergence) IsDiverged() bool { return d.Marker.Load() != nil }

// CanSnapshot reports whether the state may be written to disk.
func (d *Divergence) CanSnapshot() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return !d.IsDiverged() || d.swapped || d.installed
}

// Set marks this node as diverged, which stops it from serving immediately. If Set returns nil, the
// marker survives a restart. Audit results that predate a rebuild or an installed snapshot are
// ignored.
func (d *Divergence) Set(mark datadir.Divergence) error {
	d.mu.Lock()
	past := mark.Index <= d.replacedAt || d.ForkIndex() > 0
	if !past {
		d.setMarker(&mark)
	}
	d.mu.Unlock()
	if past {
		return nil
	}
	d.State.Changed.Broadcast()
	d.Outbox.AbortInflight() // the in-flight entry's replies would come from the diverged state
	d.logDivergence()
	d.mu.Lock()
	defer d.mu.Unlock()
	if m := d.Marker.Load(); m == nil || *m != mark {
		return nil // superseded concurrently
	}
	return d.Dir.SaveDivergence(mark)
}

// LoseKeys marks this node as diverged, because it starts from a snapshot without its keys, which from.Size includes.
// The marker is not saved: each start finds the damage again.
func (d *Divergence) LoseKeys(from *raft.SnapshotMeta, cause error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	lost := &lostKeys{cause: cause, bytes: from.Size}
	if !d.IsDiverged() {
		lost.marker = &datadir.Divergence{Index: from.Index, DetectedAt: time.Now().Unix()}
	}
	if d.lost.Store(lost); lost.marker != nil {
		d.setMarker(lost.marker)
	}
}

// LacksKeys reports whether LoseKeys was called, and the node has not received the leader's state since.
func (d *Divergence) LacksKeys() bool { return d.lost.Load() != nil }

// lostBytes returns the size of the data that this node lacks.
func (d *Divergence) lostBytes() int64 {
	if lost := d.lost.Load(); lost != nil {
		return lost.bytes
	}
	return 0
}

// Replaced records that a rebuild replaced the state at index. The marker stays until a snapshot of the
// new state is on disk.
func (d *Divergence) Replaced(index uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.replacedAt, d.swapped = index, true
}

// Installed records that the leader's snapshot at index replaced the state, which brings back any lost keys. A marker
// with another cause stays until the next audit.
func (d *Divergence) Installed(index uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.replacedAt, d.swapped, d.installed = max(index, d.replacedAt), false, true
	lost := d.lost.Swap(nil)
	if lost == nil {
		return
	}
	_ = d.Dir.ClearColdSuspicion() // otherwise the next start verifies the new files
	if lost.marker == d.Marker.Load() {
		d.setMarker(nil)
	}
}

// clearOnDisk deletes the saved marker, because the leader's state has become the newest snapshot. The running state
// stays marked until it is replaced.
func (d *Divergence) clearOnDisk() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if err := d.checkReplaceable(); err != nil {
		return err
	}
	return d.Dir.ClearDivergence()
}

// Clear removes the marker once the state rebuilt at index is on disk. It fails if a later audit
// has found another divergence.
func (d *Divergence) Clear(index uint64) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.IsDiverged() && (d.replacedAt != index || !d.swapped) {
		return api.Refusef("an audit has found %s diverged again", d.State.ID)
	}
	return d.remove()
}

// clearAfterAudit removes the marker because this node matched a majority of the voters at a later
// index. It is a no-op during a rebuild, which removes the marker itself.
func (d *Divergence) clearAfterAudit(index uint64) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	m := d.Marker.Load()
	if m == nil || index <= m.Index || d.swapped {
		return nil
	}
	d.Log.Info("audit found that this node matches a majority of voters; resuming service", "index", index, "diverged-at", m.Index)
	return d.remove()
}

// remove deletes the marker, from disk first. The caller must hold mu.
func (d *Divergence) remove() error {
	if err := d.checkReplaceable(); err != nil {
		return err
	}
	if err := d.Dir.ClearDivergence(); err != nil {
		return err
	}
	if d.lost.Swap(nil) != nil {
		_ = d.Dir.ClearColdSuspicion() // otherwise the next start verifies the new files
	}
	d.setMarker(nil)
	d.State.Changed.Broadcast()
	return nil
}

func (d *Divergence) logDivergence() {
	if m := d.Marker.Load(); m.ForkIndex() > 0 {
		d.Log.Error("THIS NODE HAS DIVERGED: it "+api.DescribeFork(m.Index), "leader", m.ForkedFrom, "found", time.Unix(m.DetectedAt, 0).UTC())
	} else if lost := d.lost.Load(); lost != nil {
		d.Log.Error("this node has lost cold values; it serves no data until it has been rebuilt from the leader", "error", lost.cause)
	} else if m := d.Marker.Load(); m != nil {
		d.Log.Error("THIS NODE HAS DIVERGED: its state differs from the other members at the same log index; it serves no data until RAFT.REBUILD",
			"index", m.Index, "digest", m.Digest, "right", m.Expected, "found", time.Unix(m.DetectedAt, 0).UTC())
	}
}

// Remind logs the divergence periodically, until ctx is done.
func (d *Divergence) Remind(ctx context.Context) {
	for d.logDivergence(); d.State.Changed.Until(ctx, d.IsDiverged) == nil && sleep.For(ctx, divergenceLogInterval); {
		d.logDivergence()
	}
}
