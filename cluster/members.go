package cluster

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/internal/logadapter"
	"github.com/raftkv/raftkv/cluster/sys/ticker"
	"github.com/raftkv/raftkv/cluster/transport"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/system"
)

// admin adds and removes members. Requests may start on any node and are executed on the leader.
type admin struct {
	state   *core
	tasks   *taskGroup
	log     *slog.Logger
	machine *fsm.Machine
	trans   *transport.Transport
	dir     *datadir.Dir

	book       *datadir.Book
	disk       *diskHealth
	guard      *quorumGuard
	leadership *tracker
	lifecycle  *lifecycle
	peers      *peers
	proposer   *proposer
	tokens     *tokens
	transferer *transferer
	changeMu   ctxMutex

	warnStillLeader logadapter.OnceAMinute // rate-limits the warning that a removed node still leads
	warnPostponed   logadapter.OnceAMinute // rate-limits the warning that a change is waiting for a quorum
}

// join adds a node at an operator's request.
func (m *admin) join(ctx context.Context, r api.JoinRequest) error {
	return m.admit(ctx, admission{r, false})
}

// admit asks the leader to add a node.
func (m *admin) admit(ctx context.Context, r admission) error {
	if err := system.CheckNodeID(r.ID); err != nil {
		return api.RefuseFinalf("%v", err)
	}
	if host, port, err := net.SplitHostPort(r.Raft); err != nil || host == "" || port == "" || port == "0" {
		return api.Refusef("bad Raft address %q: host:port is needed", r.Raft)
	}
	kind := kindAddNode
	if r.selfRequested {
		kind = kindJoin
	}
	return m.leadership.atLeader(ctx, kind, r.JoinRequest, func(ctx context.Context) error { return m.addNode(ctx, r) })
}

// handleJoin handles a node's own request for admission, possibly forwarded by a member. If this
// node is itself waiting to join, it accepts only nodes with which it may bootstrap.
func (m *admin) handleJoin(ctx context.Context, r api.JoinRequest) error {
	if id := m.state.identity(); id.State == datadir.Pristine && m.lifecycle.shouldJoin(id) && !m.lifecycle.mayBootstrapWith(r.ID) {
		return api.Refusef("%s is itself waiting to join a cluster", m.state.id)
	}
	return m.admit(ctx, admission{r, true})
}

// addNode runs on the leader. It invites the node, adds it as a learner, and waits for its
// promotion. Every step is idempotent, and reconcile does the promotion, so a new leader finishes
// an interrupted join.
func (m *admin) addNode(ctx context.Context, r admission) error {
	if err := m.lifecycle.checkBootstrap(); err != nil {
		return err
	}
	if err := m.addLearner(ctx, r); err != nil || r.Learner {
		return err
	}
	return m.awaitVoter(ctx, r.ID, r.Force && !r.selfRequested)
}

// checkSpace rejects membership changes on a nearly full disk, because hashicorp/raft would adopt a
// configuration that it failed to store.
func (m *admin) checkSpace() error {
	if m.disk.Short() {
		return api.Refusef("the disk of the leader, %s, is nearly full: make space first", m.state.id)
	}
	return nil
}

// addLearner invites a node and adds it as a non-voter.
func (m *admin) addLearner(ctx context.Context, r admission) error {
	if err := m.changeMu.lock(ctx); err != nil {
		return err
	}
	defer m.changeMu.unlock()
	if err := m.checkSpace(); err != nil {
		return err
	}
	servers := m.state.servers()
	at := slices.IndexFunc(servers, func(s raft.Server) bool { return string(s.ID) == r.ID })
	if r.ID == m.state.id {
		return api.RefuseFinalf("node id %q is in use by the node at %s; start the new one with another --node-id", r.ID, m.trans.Addr())
	}
	if at >= 0 && servers[at].Suffrage == raft.Voter && r.Learner {
		return api.Refusef("%s is a voter already", r.ID)
	}
	gone, rejoining := m.machine.Departure(r.ID)
	if version := m.machine.Version(); rejoining && version < feature.ReusedNodeIDs {
		return api.RefuseFinalf("%s", system.IDIsSpent(r.ID, version))
	}
	if rejoining && at >= 0 { // finish its interrupted removal
		if err := m.guard.allowRemoval(ctx, r.ID); err != nil {
			return err
		}
		if err := m.removeServer(ctx, r.ID); err != nil {
			return err
		}
		at = -1
	}
	// A member that is missing from the configuration had its join interrupted.
	known, ok := m.machine.Member(r.ID)
	if err := m.tokens.check(r, at >= 0 || ok); err != nil {
		return err
	}
	member, err := m.invite(ctx, r.JoinRequest, at >= 0 || ok)
	if err != nil {
		return err
	}
	if ok && known.Dir != "" && known.Dir != member.Dir {
		return api.RefuseFinalf("node id %q is in use by another node, at %s; start this one with a fresh --data-dir and another --node-id; if the other is lost, remove it with RAFT.LEAVE %s", r.ID, known.Raft, r.ID)
	}
	if rejoining && system.Incarnation(member.Dir) <= system.Incarnation(gone.Dir) {
		return api.RefuseFinalf("%s", system.IDIsSpent(r.ID, m.machine.Version()))
	}
	for _, other := range m.machine.Members() {
		in := slices.ContainsFunc(servers, func(s raft.Server) bool { return string(s.ID) == other.ID })
		if in && other.ID != member.ID && other.Raft == member.Raft {
			return api.Refusef("address %s is in use by member %s", member.Raft, other.ID)
		}
	}
	member.Learner = r.Learner
	m.book.Learn(member.ID, member.Raft)
	if err := m.proposer.proposeSystem(ctx, m.tokens.admitCommand(r, member)); err != nil {
		return err
	}
	if at < 0 {
		rn := m.state.raft.Load()
		if err := membershipError(rn.do(func() raft.Future {
			return rn.AddNonvoter(raft.ServerID(member.ID), raft.ServerAddress(member.ID), 0, adminTimeout)
		})); err != nil {
			return err
		}
		m.log.Info("node added as learner", "node", member.ID, "raft", member.Raft)
	}
	return nil
}

// invite sends an invitation to r.Raft. An uninitialized inviter bootstraps only after the
// invitation is accepted, so a refusal leaves it uninitialized.
func (m *admin) invite(ctx context.Context, r api.JoinRequest, known bool) (member system.Member, err error) {
	ctx, cancel := context.WithTimeout(ctx, adminTimeout)
	defer cancel()
	m.lifecycle.mu.Lock()
	id := m.dir.Identity()
	fresh := id.State == datadir.Pristine
	if fresh {
		m.lifecycle.inviting = r.ID
	}
	m.lifecycle.mu.Unlock()
	cluster := id.Cluster
	if fresh {
		cluster = id.UUID
	}
	err = callAddr(ctx, m.trans, r.Raft, request{kind: kindInvitation, result: &member, body: invitation{
		Cluster: cluster, Inviter: m.state.id, ID: r.ID, Known: known, Learner: r.Learner, Version: m.state.version(),
		Seeds: append(m.book.Others(r.ID), m.trans.Addr()), Incarnation: m.nextIncarnation(r.ID),
	}})
	if fresh {
		defer func() {
			m.lifecycle.mu.Lock()
			m.lifecycle.inviting = ""
			m.lifecycle.mu.Unlock()
		}()
	}
	var refused *api.RefusedError
	switch {
	case errors.As(err, &refused):
		return member, err
	case errors.Is(err, transport.ErrSelf):
		return member, api.Refusef("the node at that address is %q, not %q", m.state.id, r.ID)
	case err != nil:
		return member, api.Refusef("cannot reach node %s at %s: %v", r.ID, r.Raft, err)
	case !fresh:
		return member, nil
	}
	if err := m.lifecycle.bootstrap(); err != nil {
		return member, err
	}
	if m.state.identity().State != datadir.Founded {
		return member, api.Refusef("%s has joined another cluster meanwhile", m.state.id)
	}
	return member, m.leadership.awaitServing(ctx)
}

// nextIncarnation returns the incarnation for a rejoining ID: the next log index, which exceeds all
// earlier incarnations. It returns 0 for a new ID.
func (m *admin) nextIncarnation(id string) uint64 {
	if _, rejoining := m.machine.Departure(id); !rejoining {
		return 0
	}
	return m.state.raft.Load().LastIndex() + 1
}

// awaitVoter waits until a node is a voter. With force it promotes the node itself, because
// reconcile would wait for a quorum.
func (m *admin) awaitVoter(ctx context.Context, id string, force bool) error {
	wait, cancel := context.WithTimeout(ctx, 3*adminTimeout)
	defer cancel()
	for {
		servers := m.state.servers()
		for _, s := range servers {
			if string(s.ID) == id && s.Suffrage == raft.Voter {
				return nil
			}
		}
		term, ok := m.leadership.serving()
		switch {
		case !ok:
			return api.ErrNoLeader
		case wait.Err() != nil:
			return m.explainLearner(ctx, id, term)
		case force && m.caughtUp(id, term):
			_ = m.promote(raft.ServerID(id), true) // fails only in the quorum check, which force skips
		}
		sleep(wait, retryInterval)
	}
}

// explainLearner returns the refusal for a node that was not promoted in time.
func (m *admin) explainLearner(ctx context.Context, id string, term uint64) error {
	if ctx.Err() == nil && m.caughtUp(id, term) {
		if err := m.guard.allowPromotion(ctx, id); err != nil {
			return err
		}
	}
	return api.Refusef("%s is a learner now, and becomes a voter once it has caught up", id)
}

// postpone logs a deferred change and sleeps, so that other changes can take changeMu.
func (m *admin) postpone(why error) {
	if m.warnPostponed.Due() && m.tasks.ctx.Err() == nil {
		m.log.Warn("a membership change is postponed", "error", why)
	}
	sleep(m.tasks.ctx, time.Second)
}

// reconcile completes membership changes, including those begun by earlier leaders. It promotes
// learners that have caught up and removes departed nodes from the configuration.
func (m *admin) reconcile() {
	for m.tasks.ctx.Err() == nil {
		m.tasks.awaitTick(m.state.hasPeers(), 2*ticker.Shortest)
		term, ok := m.leadership.serving()
		if !ok {
			continue
		}
		for _, s := range m.state.servers() {
			var err error
			if _, gone := m.machine.Departure(string(s.ID)); gone {
				err = m.finishLeaving(string(s.ID))
			} else if m.promotable(s) && m.caughtUp(string(s.ID), term) {
				err = m.promote(s.ID, false)
			}
			if err != nil {
				m.postpone(err)
			}
		}
	}
}

// promotable reports whether s is a non-voter that is meant to become a voter.
func (m *admin) promotable(s raft.Server) bool {
	logged, known := m.machine.Member(string(s.ID))
	return s.Suffrage != raft.Voter && known && !logged.Learner
}

// promote makes a learner a voter, unless it has been removed. Only a failed quorum check returns
// an error; the caller retries after other failures.
func (m *admin) promote(id raft.ServerID, force bool) error {
	if m.changeMu.lock(m.tasks.ctx) != nil {
		return nil
	}
	defer m.changeMu.unlock()
	if m.checkSpace() != nil || !slices.ContainsFunc(m.state.servers(), func(s raft.Server) bool { return s.ID == id && m.promotable(s) }) {
		return nil
	}
	if !force {
		if err := m.guard.allowPromotion(m.tasks.ctx, string(id)); err != nil {
			return err
		}
	}
	r := m.state.raft.Load()
	if err := r.do(func() raft.Future { return r.AddVoter(id, raft.ServerAddress(id), 0, adminTimeout) }); err != nil {
		m.log.Info("learner not made a voter yet; trying on", "node", id, "error", err)
		return nil
	}
	m.log.Info("learner made a voter", "node", id)
	m.state.changed.Broadcast()
	return nil
}

// caughtUp reports whether a learner is within a few entries of the commit index.
func (m *admin) caughtUp(id string, term uint64) bool {
	const few = 64
	target := m.state.raft.Load().CommitIndex()
	ctx, cancel := context.WithTimeout(m.tasks.ctx, roundTimeout)
	defer cancel()
	p, err := m.peers.fetchProgress(ctx, id)
	return err == nil && p.Term == term && p.Commit+few >= target
}

// membershipError translates the hashicorp/raft error from a configuration change.
func membershipError(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, raft.ErrNotLeader):
		return api.ErrNoLeader
	case errors.Is(err, raft.ErrLeadershipLost), errors.Is(err, raft.ErrRaftShutdown):
		return api.ErrUnknownOutcome
	}
	return api.Refusef("membership not changed: %v", err)
}
