package repair

import (
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/datadir"
)

// Fork marks this node as diverged because its log differs from the leader's, starting at index. Its data may be the
// only copy of acknowledged writes, so neither an audit nor a rebuild removes this marker. If Fork returns nil, the
// marker survives a restart.
func (d *Divergence) Fork(leader string, index uint64) error {
	mark := datadir.Divergence{Index: index, DetectedAt: time.Now().Unix(), ForkedFrom: leader, Cluster: d.State.Identity().Cluster}
	d.mu.Lock()
	d.setMarker(&mark)
	d.mu.Unlock()
	d.State.Changed.Broadcast()
	d.Outbox.AbortInflight()
	d.logDivergence()
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.Dir.SaveDivergence(mark)
}

// ForkIndex returns the index that Fork was called with, in this process or an earlier one, or 0.
func (d *Divergence) ForkIndex() uint64 { return d.Marker.Load().ForkIndex() }

// checkReplaceable refuses to replace the state of a node that has forked.
func (d *Divergence) checkReplaceable() error {
	if index := d.ForkIndex(); index > 0 {
		return api.Refusef("%s %s", d.State.ID, api.DescribeFork(index))
	}
	return nil
}
