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
func (m *admin) leave(ctx context.Context, r leaveRequest) error {
	if r.ID == "" {
		r.ID = m.state.id
	}
	if m.state.identity().State == datadir.Pristine {
		return api.Refusef("%s is alone; there is no cluster to leave", m.state.id)
	}
	if _, self, ok := m.leadership.leader(); ok && !self && m.machine.Version() < feature.QuorumGuard {
		if err := m.checkRemoval(ctx, r); err != nil {
			return err
		}
	}
	return m.leadership.atLeader(ctx, kindLeave, r, func(ctx context.Context) error { return m.handleLeave(ctx, r) })
}

// checkRemoval rejects a removal that would leave no quorum, unless it is forced.
func (m *admin) checkRemoval(ctx context.Context, r leaveRequest) error {
	if r.Force {
		return nil
	}
	return m.guard.allowRemoval(ctx, r.ID)
}

// handleLeave removes a node. It runs on the leader. To remove itself, the leader transfers
// leadership and asks its successor.
func (m *admin) handleLeave(ctx context.Context, r leaveRequest) error {
	id := r.ID
	if _, ok := m.leadership.serving(); !ok {
		return api.ErrNoLeader
	}
	if id == m.state.id && m.state.inConfig(id) {
		if len(m.state.otherVoters()) == 0 {
			return api.Refusef("%s is the last voter; a cluster cannot be left without one", id)
		}
		if err := m.checkRemoval(ctx, r); err != nil {
			return err
		}
		if err := m.transferer.transferTo(ctx, ""); err != nil {
			return err
		}
		return m.leadership.atLeader(ctx, kindLeave, r, func(context.Context) error {
			return api.Refusef("leadership came back to %s; try again", id)
		})
	}
	if err := m.changeMu.lock(ctx); err != nil {
		return err
	}
	defer m.changeMu.unlock()
	_, known := m.machine.Member(id)
	configured := m.state.inConfig(id)
	if !known && !configured {
		return api.Refusef("no member has the id %q", id)
	}
	if configured {
		if err := m.checkSpace(); err != nil {
			return err
		}
		if err := m.checkRemoval(ctx, r); err != nil {
			return err
		}
	}
	// Commit the departure before changing the configuration. That way a member missing from the
	// configuration was never in it, and reconcile can finish an interrupted leave.
	if known {
		if err := m.proposer.proposeSystem(ctx, system.MemberLeft(id)); err != nil {
			return err
		}
	}
	if !configured { // an interrupted join
		return nil
	}
	return m.removeServer(ctx, id)
}

// removeServer removes a departed node from the configuration. The caller must hold changeMu.
func (m *admin) removeServer(ctx context.Context, id string) error {
	if err := m.checkSpace(); err != nil {
		return err
	}
	r := m.state.raft.Load()
	if err := membershipError(r.do(func() raft.Future { return r.RemoveServer(raft.ServerID(id), 0, adminTimeout) })); err != nil {
		return err
	}
	m.log.Info("node removed", "node", id)
	// Notification is best effort. A node that is down has no vote and can do no harm; it learns of
	// its removal when it next announces itself.
	tell, cancel := context.WithTimeout(ctx, roundTimeout)
	defer cancel()
	if err := call(tell, m.trans, id, request{kind: kindRemoved, body: m.leadership.view()}); err != nil {
		m.log.Info("the removed node could not be told; it learns of it when it comes back", "node", id, "error", err)
	}
	return nil
}

// finishLeaving completes an interrupted leave. Voters may have failed since it began, so the
// quorum is checked again; only that check returns an error.
func (m *admin) finishLeaving(id string) error {
	ctx, cancel := context.WithTimeout(m.tasks.ctx, adminTimeout)
	defer cancel()
	if id == m.state.id { // the next leader removes this node
		if err := m.transferer.transferTo(ctx, ""); err != nil {
			if m.warnStillLeader.Due() {
				m.log.Warn("this node was removed and cannot hand leadership over; start a voter that has all entries", "error", err)
			}
			sleep(m.tasks.ctx, time.Second)
		}
		return nil
	}
	if m.changeMu.lock(ctx) != nil {
		return nil
	}
	defer m.changeMu.unlock()
	if !m.state.inConfig(id) {
		return nil
	}
	if err := m.guard.allowRemoval(ctx, id); err != nil {
		return err
	}
	if err := m.removeServer(ctx, id); err != nil {
		m.log.Info("the removed node is still in the configuration; trying again", "node", id, "error", err)
		sleep(m.tasks.ctx, time.Second)
	}
	return nil
}
