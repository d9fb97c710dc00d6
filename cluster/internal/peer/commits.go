package peer

import (
	"slices"
	"sync/atomic"

	"github.com/raftkv/raftkv/cluster/api"
)

// CommitHealth is what a node reports about its ability to commit entries as the leader.
// leadership.CommitMonitor keeps it up to date.
type CommitHealth struct {
	Stalled atomic.Bool // the node leads, but a majority stores none of its pending entries
	GaveWay atomic.Bool // the node recently gave up leadership for that reason

	stuck atomic.Pointer[[]string]
}

// Stuck returns the voters that respond to this leader and report no trouble, but store none of the
// entries that they lack. The caller must not modify the result.
func (h *CommitHealth) Stuck() []string {
	if ids := h.stuck.Load(); ids != nil {
		return *ids
	}
	return nil
}

// SetStuck sets the result of Stuck.
func (h *CommitHealth) SetStuck(ids []string) {
	if !slices.Equal(ids, h.Stuck()) {
		h.stuck.Store(new(ids))
	}
}

// LeaderStalled reports whether the current leader cannot commit. A follower knows that from its last
// poll of the leader.
func (p *Monitor) LeaderStalled() bool {
	now, known := p.State.LeaderTerm()
	if !known {
		return false
	}
	if now.Leader == p.State.ID {
		return p.Commits.Stalled.Load()
	}
	c, recent := p.Liveness.LastContact(now.Leader)
	return recent && c.progress.Term == now.Term && c.progress.Stalled
}

// OthersLackLeader reports whether other voters have answered recent polls, and none of them led or followed.
func (p *Monitor) OthersLackLeader() (lack bool) {
	for _, id := range p.State.OtherVoters() {
		c, recent := p.Liveness.LastContact(id)
		if recent && (c.progress.Role == api.Leader || c.progress.Role == api.Follower) {
			return false
		}
		lack = lack || recent
	}
	return lack
}
