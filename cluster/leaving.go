package cluster

import (
	"context"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/system"
)

// leaveRequest asks the leader to remove a node.
type leaveRequest struct {
	ID    string
	Force bool `json:",omitempty"` // even if no quorum remains
}

// leave removes a node; see server.Replicator.
func (m *members) leave(ctx context.Context, r leaveRequest) error {
	if r.ID == "" {
		r.ID = m.cfg.NodeID
	}
	if m.identity().State == datadir.Pristine {
		return refusedf("%s is alone; there is no cluster to leave", m.cfg.NodeID)
	}
	if _, self, ok := m.leadership.leader(); ok && !self && m.machine.Version() < feature.QuorumGuard {
		if err := m.mayRemove(ctx, r); err != nil {
			return err
		}
	}
	return m.leadership.atLeader(ctx, kindLeave, r, func(ctx context.Context) error { return m.leaveHere(ctx, r) })
}

// mayRemove refuses a removal that leaves no quorum, unless it is forced.
func (m *members) mayRemove(ctx context.Context, r leaveRequest) error {
	if r.Force {
		return nil
	}
	return m.guard.allowRemoval(ctx, r.ID)
}

// leaveHere removes a node, on the leader. If the leader itself is to leave, it hands over first,
// and its successor removes it.
func (m *members) leaveHere(ctx context.Context, r leaveRequest) error {
	id := r.ID
	if _, ok := m.leadership.serving(); !ok {
		return api.ErrNoLeader
	}
	if id == m.cfg.NodeID && m.configured(id) {
		if len(m.otherVoters()) == 0 {
			return refusedf("%s is the last voter; a cluster cannot be left without one", id)
		}
		if err := m.mayRemove(ctx, r); err != nil {
			return err
		}
		if err := m.transfers.to(ctx, ""); err != nil {
			return err
		}
		return m.leadership.atLeader(ctx, kindLeave, r, func(context.Context) error {
			return refusedf("leadership came back to %s; try again", id)
		})
	}
	if err := m.oneChange.lock(ctx); err != nil {
		return err
	}
	defer m.oneChange.unlock()
	_, known := m.machine.Member(id)
	configured := m.configured(id)
	if !known && !configured {
		return refusedf("no member has the id %q", id)
	}
	if configured {
		if err := m.mayChange(); err != nil {
			return err
		}
		if err := m.mayRemove(ctx, r); err != nil {
			return err
		}
	}
	// The log says that it has left before it leaves the configuration. So a member that is in
	// no configuration has never been in one, and reconcile can finish a leave that was cut off.
	if known {
		if err := m.proposer.logSystem(ctx, system.MemberLeft(id)); err != nil {
			return err
		}
	}
	if !configured { // a join that was interrupted
		return nil
	}
	return m.takeOut(ctx, id)
}

// takeOut removes a node that has left from the configuration. The caller holds
// m.oneChange.
func (m *members) takeOut(ctx context.Context, id string) error {
	if err := m.mayChange(); err != nil {
		return err
	}
	r := m.raft.Load()
	if err := membershipError(r.ask(func() raft.Future { return r.RemoveServer(raft.ServerID(id), 0, adminWait) })); err != nil {
		return err
	}
	m.log.Info("node removed", "node", id)
	// The node is told. If it is down, it does no harm, because it has no vote. It hears of it
	// when it asks to be let back in (announcer.here).
	tell, cancel := context.WithTimeout(ctx, roundWait)
	defer cancel()
	if err := m.ask(tell, id, request{kind: kindRemoved, body: m.leadership.outlook()}); err != nil {
		m.log.Info("the removed node could not be told; it learns of it when it comes back", "node", id, "error", err)
	}
	return nil
}

// finishLeaving removes a node that has left from the configuration. Voters may have failed since
// the leave began, so it asks the guard again, and returns its refusal.
func (m *members) finishLeaving(id string) error {
	ctx, cancel := context.WithTimeout(m.ctx, adminWait)
	defer cancel()
	if id == m.cfg.NodeID { // its successor does it
		if err := m.transfers.to(ctx, ""); err != nil {
			if m.stays.Due() {
				m.log.Warn("this node was removed and cannot hand leadership over; start a voter that has all entries", "error", err)
			}
			pause(m.ctx, time.Second)
		}
		return nil
	}
	if m.oneChange.lock(ctx) != nil {
		return nil
	}
	defer m.oneChange.unlock()
	if !m.configured(id) {
		return nil
	}
	if err := m.guard.allowRemoval(ctx, id); err != nil {
		return err
	}
	if err := m.takeOut(ctx, id); err != nil {
		m.log.Info("the removed node is still in the configuration; trying again", "node", id, "error", err)
		pause(m.ctx, time.Second)
	}
	return nil
}
