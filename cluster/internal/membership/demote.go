package membership

import (
	"context"
	"errors"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/cluster/internal/rpc"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/system"
)

// DemoteRequest asks the leader to make a voter a permanent learner.
type DemoteRequest struct {
	ID     string
	Author *system.Stamp `json:",omitempty"`
}

// Demote makes a voter a permanent learner. It may be called on any member.
func (m *Admin) Demote(ctx context.Context, id string) error {
	if v := m.State.Version(); v < feature.Promotion {
		return api.Refusef("%s", feature.Unavailable(feature.Promotion, v))
	}
	r := DemoteRequest{id, api.AuthorOf(ctx)}
	return m.Leadership.AtLeader(ctx, rpc.NewRequest(TopicDemote, r, nil), func(ctx context.Context) error { return m.HandleDemote(ctx, r) })
}

// HandleDemote runs on the leader. It marks the member as a learner before it changes the Raft
// configuration, because Reconcile would otherwise promote it again.
func (m *Admin) HandleDemote(ctx context.Context, r DemoteRequest) error {
	if r.ID == m.State.ID {
		return api.Refusef("%s is the leader; transfer leadership first", r.ID)
	}
	if err := m.ChangeMu.Lock(ctx); err != nil {
		return err
	}
	defer m.ChangeMu.Unlock()
	member, known := m.Machine.Member(r.ID)
	if !known || !m.State.InConfig(r.ID) {
		return api.Refusef("no member has the id %.64q", r.ID)
	}
	if err := m.checkDemotion(ctx, r); err != nil {
		return err
	}
	if !member.Learner {
		member.Learner = true
		if err := m.Proposer.ProposeSystem(api.OnBehalfOf(ctx, r.Author), system.MemberSet(member)); err != nil {
			return err
		}
	}
	if err := m.demoteServer(r.ID); err != nil {
		return errors.Join(api.ErrUnknownOutcome, err) // Reconcile retries
	}
	return nil
}

func (m *Admin) checkDemotion(ctx context.Context, r DemoteRequest) error {
	if _, ok := m.Leadership.Serving(); !ok {
		return api.ErrNoLeader
	}
	if err := m.State.CheckAuthor(r.Author); err != nil {
		return err
	}
	if err := m.checkSpace(); err != nil {
		return err
	}
	return m.Guard.allowDemotion(ctx, r.ID)
}

// demoteServer takes a member's vote. The caller must hold ChangeMu.
func (m *Admin) demoteServer(id string) error {
	if !slices.Contains(m.State.Voters(), id) {
		return nil
	}
	r := m.State.Raft.Load()
	if err := membershipError(r.Do(func() raft.Future { return r.DemoteVoter(raft.ServerID(id), 0, replica.AdminTimeout) })); err != nil {
		return err
	}
	m.Log.Info("demoted voter to learner", "node", id)
	m.State.Changed.Broadcast()
	return nil
}

// demotable reports whether s is a voter whose demotion was interrupted.
func (m *Admin) demotable(s raft.Server) bool {
	logged, _ := m.Machine.Member(string(s.ID))
	return s.Suffrage == raft.Voter && logged.Learner && m.Machine.Version() >= feature.Promotion
}

// finishDemotion completes an interrupted demotion.
func (m *Admin) finishDemotion(s raft.Server) error {
	ctx, cancel := context.WithTimeout(m.Tasks.Ctx, replica.AdminTimeout)
	defer cancel()
	id := string(s.ID)
	if id == m.State.ID { // the next leader demotes this node
		return m.Transferer.TransferTo(ctx, "")
	}
	if err := m.ChangeMu.Lock(ctx); err != nil {
		return err
	}
	defer m.ChangeMu.Unlock()
	if !m.demotable(s) {
		return nil
	}
	if err := m.checkDemotion(ctx, DemoteRequest{ID: id}); err != nil {
		return err
	}
	return m.demoteServer(id)
}
