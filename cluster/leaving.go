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

// leave removes a node, by default this one. It may be called on any member.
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

// checkRemoval rejects a removal that would leave no quorum, unless it is forced.
func (m *members) mayRemove(ctx context.Context, r leaveRequest) error {
	if r.Force {
		return nil
	}
	return m.guard.allowRemoval(ctx, r.ID)
}

// handleLeave removes a node. It runs on the leader. To remove itself, the leader transfers
// leadership and asks its successor.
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
	// Commit the departure before changing the configuration. That way a member missing from the
	// configuration was never in it, and reconcile can finish an interrupted leave.
	if known {
		if err := m.proposer.logSystem(ctx, system.MemberLeft(id)); err != nil {
			return err
		}
	}
	if !configured { // an interrupted join
		return nil
	}
	return m.takeOut(ctx, id)
}

// removeServer removes a departed node from the configuration. The caller must hold changeMu.
func (m *members) takeOut(ctx context.Context, id string) error {
	if err := m.mayChange(); err != nil {
		return err
	}
	r := m.raft.Load()
	if err := membershipError(r.ask(func() raft.Future { return r.RemoveServer(raft.ServerID(id), 0, adminWait) })); err != nil {
		return err
	}
	m.log.Info("node removed", "node", id)
	// Notification is best effort. A node that is down has no vote and can do no harm; it learns of
	// its removal when it next announces itself.
	tell, cancel := context.WithTimeout(ctx, roundWait)
	defer cancel()
	if err := m.ask(tell, id, request{kind: kindRemoved, body: m.leadership.outlook()}); err != nil {
		m.log.Info("the removed node could not be told; it learns of it when it comes back", "node", id, "error", err)
	}
	return nil
}

// finishLeaving completes an interrupted leave. Voters may have failed since it began, so the
// quorum is checked again; only that check returns an error.
func (m *members) finishLeaving(id string) error {
	ctx, cancel := context.WithTimeout(m.ctx, adminWait)
	defer cancel()
	if id == m.cfg.NodeID { // the next leader removes this node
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
