package membership

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/cluster/internal/rpc"
	"github.com/raftkv/raftkv/cluster/sys/sleep"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/system"
)

// LeaveRequest asks the leader to remove a node.
type LeaveRequest struct {
	ID     string
	Force  bool          `json:",omitempty"` // remove the node even if no quorum remains
	Author *system.Stamp `json:",omitempty"`
}

// Leave removes a node, by default this one. It may be called on any member.
func (m *Admin) Leave(ctx context.Context, r LeaveRequest) error {
	if r.Author = api.AuthorOf(ctx); r.ID == "" {
		r.ID = m.State.ID
	}
	if m.State.Identity().State == datadir.Uninitialized {
		return api.Refusef("%s is alone; there is no cluster to leave", m.State.ID)
	}
	if _, self, ok := m.Leadership.Leader(); ok && !self && m.Machine.Version() < feature.QuorumGuard {
		if err := m.checkRemoval(ctx, r); err != nil {
			return err
		}
	}
	return m.Leadership.AtLeader(ctx, rpc.NewRequest(TopicLeave, r, nil), func(ctx context.Context) error { return m.HandleLeave(ctx, r) })
}

// checkRemoval rejects a removal that would leave no quorum, unless it is forced.
func (m *Admin) checkRemoval(ctx context.Context, r LeaveRequest) error {
	if r.Force {
		return nil
	}
	return m.Guard.allowRemoval(ctx, r.ID)
}

// HandleLeave removes a node. It runs on the leader. To remove itself, the leader transfers
// leadership and asks its successor.
func (m *Admin) HandleLeave(ctx context.Context, r LeaveRequest) error {
	id := r.ID
	if _, ok := m.Leadership.Serving(); !ok {
		return api.ErrNoLeader
	}
	if id == m.State.ID && m.State.InConfig(id) {
		if len(m.State.OtherVoters()) == 0 {
			return api.Refusef("%s is the last voter; a cluster cannot be left without one", id)
		}
		if err := cmp.Or(m.State.CheckAuthor(r.Author), m.checkRemoval(ctx, r)); err != nil {
			return err
		}
		if err := m.Transferer.TransferTo(ctx, ""); err != nil {
			return err
		}
		return m.Leadership.AtLeader(ctx, rpc.NewRequest(TopicLeave, r, nil), func(context.Context) error {
			return api.Refusef("leadership came back to %s; try again", id)
		})
	}
	if err := m.ChangeMu.Lock(ctx); err != nil {
		return err
	}
	defer m.ChangeMu.Unlock()
	if err := m.State.CheckAuthor(r.Author); err != nil {
		return err
	}
	_, known := m.Machine.Member(id)
	configured := m.State.InConfig(id)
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
	// Commit the departure before changing the Raft configuration. This order lets Reconcile finish
	// an interrupted removal, and it means that a listed member missing from the configuration is
	// still joining, not leaving.
	if known {
		if err := m.Proposer.ProposeSystem(api.OnBehalfOf(ctx, r.Author), system.MemberLeft(id)); err != nil {
			return err
		}
	}
	if !configured { // the node's join was interrupted before it reached the configuration
		return nil
	}
	if err := m.removeServer(ctx, id); err != nil {
		return fmt.Errorf("%w: the next leader with a quorum and disk space completes the removal: %v", api.ErrUnknownOutcome, err)
	}
	return nil
}

// removeServer removes a departed node from the configuration. The caller must hold ChangeMu.
func (m *Admin) removeServer(ctx context.Context, id string) error {
	if err := m.checkSpace(); err != nil {
		return err
	}
	r := m.State.Raft.Load()
	if err := membershipError(r.Do(func() raft.Future { return r.RemoveServer(raft.ServerID(id), 0, replica.AdminTimeout) })); err != nil {
		return err
	}
	m.Log.Info("node removed", "node", id)
	// Notification is best effort. A node that is down has no vote and can do no harm; it learns of
	// its removal when it next announces itself.
	notifyCtx, cancel := context.WithTimeout(ctx, replica.RoundTimeout)
	defer cancel()
	if _, err := TopicRemoved.Call(notifyCtx, rpc.ByID(m.Trans), id, m.Leadership.View()); err != nil {
		m.Log.Info("cannot notify the removed node; it will find out when it reconnects", "node", id, "error", err)
	}
	return nil
}

// finishRemoval completes an interrupted removal. Voters may have failed since the removal began,
// so the quorum is checked again. An error is returned only if that check fails.
func (m *Admin) finishRemoval(id string) error {
	ctx, cancel := context.WithTimeout(m.Tasks.Ctx, replica.AdminTimeout)
	defer cancel()
	if id == m.State.ID { // the next leader removes this node
		if err := m.Transferer.TransferTo(ctx, ""); err != nil {
			m.warnStillLeader.Do(func() {
				m.Log.Warn("this node was removed but cannot transfer leadership; start a voter with an up-to-date log", "error", err)
			})
			sleep.For(m.Tasks.Ctx, time.Second)
		}
		return nil
	}
	if m.ChangeMu.Lock(ctx) != nil {
		return nil
	}
	defer m.ChangeMu.Unlock()
	if !m.State.InConfig(id) {
		return nil
	}
	if err := m.Guard.allowRemoval(ctx, id); err != nil {
		return err
	}
	if err := m.removeServer(ctx, id); err != nil {
		m.Log.Info("cannot remove node from the Raft configuration; retrying", "node", id, "error", err)
		sleep.For(m.Tasks.Ctx, time.Second)
	}
	return nil
}
