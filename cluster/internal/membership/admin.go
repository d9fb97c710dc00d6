package membership

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net"
	"slices"
	"time"

	"github.com/hashicorp/raft"
	"golang.org/x/time/rate"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/cluster/internal/rpc"
	"github.com/raftkv/raftkv/cluster/internal/task"
	"github.com/raftkv/raftkv/cluster/secret"
	"github.com/raftkv/raftkv/cluster/sys/sleep"
	"github.com/raftkv/raftkv/cluster/sys/ticker"
	"github.com/raftkv/raftkv/cluster/transport"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/system"
)

// Admin adds and removes members. Requests may start on any node and are executed on the leader.
type Admin struct {
	State   *replica.State
	Tasks   *task.Group
	Log     *slog.Logger
	Machine *fsm.Machine
	Trans   *transport.Transport
	Dir     *datadir.Dir

	Acks       Acks
	Book       *datadir.AddressBook
	Disk       *replica.DiskHealth
	Guard      *QuorumGuard
	Leadership Leadership
	Lifecycle  *Lifecycle
	Peers      Peers
	Proposer   Proposer
	Tokens     *Tokens
	Transferer Transferer
	ChangeMu   task.Mutex // serializes membership changes, transfers and upgrades

	warnStillLeader rate.Sometimes // rate-limits the warning that a removed node still leads
	warnPostponed   rate.Sometimes // rate-limits the warning that a change is waiting for a quorum
}

// Init prepares the internal state. It must be called once, after the exported fields are set.
func (m *Admin) Init() {
	m.warnStillLeader.Interval, m.warnPostponed.Interval = time.Minute, time.Minute
}

// Join adds a node at an operator's request.
func (m *Admin) Join(ctx context.Context, r api.JoinRequest) error {
	r.Author = cmp.Or(r.Author, api.AuthorOf(ctx))
	before, _ := m.Machine.Member(r.ID)
	err := m.admit(ctx, admission{JoinRequest: r})
	if after, _ := m.Machine.Member(r.ID); errors.Is(err, api.ErrNoLeader) && after != before {
		return api.ErrUnknownOutcome // the node was admitted, and the next leader may promote it
	}
	return err
}

// admit asks the leader to add a node.
func (m *Admin) admit(ctx context.Context, r admission) error {
	if err := system.CheckNodeID(r.ID); err != nil {
		return api.RefuseFinalf("%v", err)
	}
	if host, port, err := net.SplitHostPort(r.Raft); err != nil || host == "" || port == "" || port == "0" {
		return api.Refusef("bad Raft address %q: host:port is needed", r.Raft)
	}
	topic := TopicAddNode
	if r.selfRequested {
		topic = TopicJoin
	}
	return m.Leadership.AtLeader(ctx, rpc.NewRequest(topic, r.JoinRequest, nil), func(ctx context.Context) error { return m.addNode(ctx, r) })
}

// HandleJoin handles a node's own request for admission, possibly forwarded by a member. If this
// node is itself waiting to join, it accepts only nodes with which it is allowed to form a new
// cluster.
func (m *Admin) HandleJoin(ctx context.Context, r api.JoinRequest) error {
	if proof := transport.ProofOf(ctx); proof.Kind != secret.ClusterSecret {
		r.Proof = &proof
	}
	// The leader checks a forwarded request again, because the member may have had outdated users.
	if r.Proof != nil && (r.Proof.Kind == secret.KnowsHash || !m.Trans.Admits(ctx, *r.Proof)) {
		return api.Refusef("%s requires a login: set --join-password to the password of a user who may run RAFT.JOIN; see raftkv help security", m.State.ID)
	}
	if id := m.State.Identity(); id.State == datadir.Uninitialized && m.Lifecycle.shouldJoin(id) && !m.Lifecycle.mayBootstrapWith(r.ID) {
		return &api.RefusedError{Reason: m.State.ID + " is itself waiting to join a cluster", Learner: m.Lifecycle.Learner}
	}
	// The member that called the node has lost its data since. To admit the node would bootstrap a second cluster.
	if r.Claimed && m.State.Identity().State == datadir.Uninitialized {
		return api.Refusef("%s has no data, so it is not a member of the cluster that has called %s", m.State.ID, r.ID)
	}
	if m.awaitsAsLearner(r.ID) { // the inviter has missed the acceptance, and must not count this node toward expect=N
		return &api.RefusedError{Reason: m.State.ID + " is itself waiting to join a cluster", Learner: true}
	}
	return m.admit(ctx, admission{JoinRequest: r, selfRequested: true})
}

// awaitsAsLearner reports whether this node has accepted inviter's invitation as a learner, and has received nothing since.
func (m *Admin) awaitsAsLearner(inviter string) bool {
	id, r := m.State.Identity(), m.State.Raft.Load()
	return id.State == datadir.Joiner && id.Learner && id.Inviter == inviter && (r == nil || r.HasNoState())
}

// addNode runs on the leader. It invites the node, adds it as a learner, and waits for its
// promotion. Every step is idempotent, and Reconcile does the promotion, so a new leader finishes
// an interrupted join.
func (m *Admin) addNode(ctx context.Context, r admission) error {
	if err := m.Lifecycle.checkBootstrap(); err != nil {
		return err
	}
	if r.selfRequested && !r.Learner && m.wasReplaced(r.JoinRequest) {
		r.Learner = true
		m.Log.Warn("a promotion has replaced this node, so it joins as a learner; raftkv failback makes it a voter", "node", r.ID)
	}
	if err := m.addLearner(ctx, r); err != nil || r.Learner {
		return err
	}
	return m.awaitVoter(ctx, r.ID, r.Force && !r.selfRequested)
}

// wasReplaced reports whether a promotion has left behind a node with r's ID or address. Such a node may have
// been restarted with an empty disk and its old flags, and must not take the majority back to its region.
func (m *Admin) wasReplaced(r api.JoinRequest) bool {
	if member, known := m.Machine.Member(r.ID); known && !member.Learner { // an operator has added it
		return false
	}
	matches := func(old system.OldMember) bool { return old.NewDir == "" && (old.ID == r.ID || old.Raft == r.Raft) }
	return slices.ContainsFunc(m.Machine.PendingNotices(), matches) || slices.ContainsFunc(m.Machine.Timeline().Former, func(old system.FormerMember) bool {
		return old.Cause == system.CausePromote && matches(old.OldMember)
	})
}

// checkSpace rejects membership changes on a nearly full disk, because hashicorp/raft would adopt a
// configuration that it failed to store.
func (m *Admin) checkSpace() error {
	if m.Disk.Low() {
		return api.Refusef("the disk of the leader, %s, is nearly full: make space first", m.State.ID)
	}
	return nil
}

// addLearner invites a node and adds it as a non-voter.
func (m *Admin) addLearner(ctx context.Context, r admission) error {
	if err := m.ChangeMu.Lock(ctx); err != nil {
		return err
	}
	defer m.ChangeMu.Unlock()
	if err := m.checkSpace(); err != nil {
		return err
	}
	servers := m.State.Servers()
	at := slices.IndexFunc(servers, func(s raft.Server) bool { return string(s.ID) == r.ID })
	if r.ID == m.State.ID {
		return api.RefuseFinalf("node id %q is in use by the node at %s; start the new one with another --node-id", r.ID, m.Trans.Addr())
	}
	if at >= 0 && servers[at].Suffrage == raft.Voter && r.Learner {
		return api.Refusef("%s is a voter already", r.ID)
	}
	gone, rejoining := m.Machine.Departure(r.ID)
	if version := m.Machine.Version(); rejoining && version < feature.ReusedNodeIDs {
		return api.RefuseFinalf("%s", system.RemovedIDMessage(r.ID, version))
	}
	if rejoining && at >= 0 { // finish its interrupted removal
		if err := m.Guard.allowRemoval(ctx, r.ID); err != nil {
			return err
		}
		if err := m.removeServer(ctx, r.ID); err != nil {
			return err
		}
		at = -1
	}
	// If the node is in the member list but not in the Raft configuration, its earlier join was
	// interrupted.
	known, ok := m.Machine.Member(r.ID)
	r.known = at >= 0 || ok
	if err := m.Tokens.check(ctx, r); err != nil {
		return err
	}
	member, err := m.Invite(ctx, r.JoinRequest, r.known)
	if err != nil {
		return err
	}
	if ok && known.Dir != "" && known.Dir != member.Dir {
		return api.RefuseFinalf("node id %q is in use by another node, at %s; start this one with a fresh --data-dir and another --node-id; if the other is lost, remove it with raftkv members remove %s", r.ID, known.Raft, r.ID)
	}
	if rejoining && system.Incarnation(member.Dir) <= system.Incarnation(gone.Dir) {
		return api.RefuseFinalf("%s", system.RemovedIDMessage(r.ID, m.Machine.Version()))
	}
	for _, other := range m.Machine.Members() {
		in := slices.ContainsFunc(servers, func(s raft.Server) bool { return string(s.ID) == other.ID })
		if in && other.ID != member.ID && other.Raft == member.Raft {
			return api.Refusef("address %s is in use by member %s", member.Raft, other.ID)
		}
	}
	if at < 0 {
		m.Acks.Forget(member.ID) // a removed node may have had this ID, and the new node lacks what that node stored
	}
	member.Learner = r.Learner
	m.Book.Learn(member.ID, member.Raft)
	if err := m.Tokens.admit(ctx, r, member); err != nil {
		return err
	}
	if at < 0 {
		rn := m.State.Raft.Load()
		if err := membershipError(rn.Do(func() raft.Future {
			return rn.AddNonvoter(raft.ServerID(member.ID), raft.ServerAddress(member.ID), 0, replica.AdminTimeout)
		})); err != nil {
			return err
		}
		m.Log.Info("node added as learner", "node", member.ID, "raft", member.Raft)
	}
	return nil
}

// Invite sends an invitation to the node at r.Raft. If this node is uninitialized, it bootstraps a
// cluster only after the invitation is accepted, so a refusal leaves it uninitialized.
func (m *Admin) Invite(ctx context.Context, r api.JoinRequest, known bool) (member system.Member, err error) {
	ctx, cancel := context.WithTimeout(ctx, replica.AdminTimeout)
	defer cancel()
	m.Lifecycle.mu.Lock()
	id := m.Dir.Identity()
	fresh := id.State == datadir.Uninitialized
	if fresh {
		m.Lifecycle.inviting = r.ID
	}
	m.Lifecycle.mu.Unlock()
	cluster := id.Cluster
	if fresh {
		cluster = id.UUID
	}
	member, err = m.sendInvitation(ctx, r, cluster, known)
	if fresh {
		defer func() {
			m.Lifecycle.mu.Lock()
			m.Lifecycle.inviting = ""
			m.Lifecycle.mu.Unlock()
		}()
	}
	var refused *api.RefusedError
	var handshake *transport.HandshakeError
	switch {
	case errors.As(err, &refused):
		return member, err
	case errors.As(err, &handshake) && handshake.Reason == transport.RefusedPlaintext:
		return member, api.RefuseFinalf("%s runs an older version of raftkv, and the cluster is at %d: start it with the version that the members run", r.ID, m.State.Version())
	case errors.Is(err, transport.ErrSelf):
		return member, api.Refusef("the node at that address is %q, not %q", m.State.ID, r.ID)
	case err != nil:
		return member, api.Refusef("cannot reach node %s at %s: %v", r.ID, r.Raft, err)
	case !fresh:
		return member, nil
	}
	if err := m.Lifecycle.Bootstrap(); err != nil {
		return member, err
	}
	if m.State.Identity().State != datadir.Bootstrapper {
		return member, api.Refusef("%s has joined another cluster meanwhile", m.State.ID)
	}
	return member, m.Leadership.AwaitServing(ctx)
}

// sendInvitation invites a node to the cluster with the given UUID. The node need not prove anything, because an
// administrator or an accepted request has named its address.
func (m *Admin) sendInvitation(ctx context.Context, r api.JoinRequest, cluster string, known bool) (system.Member, error) {
	secrets, err := m.Lifecycle.secretsForInvitation()
	if err != nil {
		return system.Member{}, api.Refusef("%v", err)
	}
	ctx = secret.WithOptions(ctx, func(o *secret.DialOptions) { o.Outsider, o.Private, o.Token = true, secrets != nil, r.Token })
	former, _ := m.Machine.Departure(r.ID)
	return TopicInvitation.Call(ctx, rpc.ByAddr(m.Trans), r.Raft, Invitation{
		Cluster: cluster, Inviter: m.State.ID, ID: r.ID, Known: known, Learner: r.Learner, Version: m.State.Version(), Secrets: secrets,
		Seeds: append(m.Book.Others(r.ID), m.Trans.Addr()), Incarnation: m.nextIncarnation(r.ID), FormerDir: former.Dir,
	})
}

// nextIncarnation returns the incarnation number for a node that reuses the ID of a removed member.
// The number is the next log index, which exceeds all earlier incarnations. It is 0 for a new ID.
func (m *Admin) nextIncarnation(id string) uint64 {
	if _, rejoining := m.Machine.Departure(id); !rejoining {
		return 0
	}
	return m.State.Raft.Load().LastIndex() + 1
}

// awaitVoter waits until a node is a voter. If force is set, it promotes the node directly, because
// Reconcile would wait for a quorum.
func (m *Admin) awaitVoter(ctx context.Context, id string, force bool) error {
	wait, cancel := context.WithTimeout(ctx, 3*replica.AdminTimeout)
	defer cancel()
	for {
		servers := m.State.Servers()
		for _, s := range servers {
			if string(s.ID) == id && s.Suffrage == raft.Voter {
				return nil
			}
		}
		term, ok := m.Leadership.Serving()
		switch {
		case !ok:
			return api.ErrNoLeader
		case wait.Err() != nil:
			return m.notPromotedError(ctx, id, term)
		case force && m.caughtUp(id, term):
			_ = m.promote(raft.ServerID(id), true) // fails only in the quorum check, which force skips
		}
		sleep.For(wait, replica.RetryInterval)
	}
}

// notPromotedError returns the refusal for a node that was not promoted in time.
func (m *Admin) notPromotedError(ctx context.Context, id string, term uint64) error {
	if ctx.Err() == nil && m.caughtUp(id, term) {
		if err := m.Guard.allowPromotion(ctx, id); err != nil {
			return err
		}
	}
	return api.Refusef("%s is a learner now, and becomes a voter once it has caught up", id)
}

// postpone logs why a membership change must wait, and then sleeps so that other changes can
// acquire ChangeMu.
func (m *Admin) postpone(why error) {
	if m.Tasks.Ctx.Err() == nil {
		m.warnPostponed.Do(func() { m.Log.Warn("membership change postponed", "error", why) })
	}
	sleep.For(m.Tasks.Ctx, time.Second)
}

// Reconcile completes membership changes, including those begun by earlier leaders. It promotes
// learners that have caught up, demotes voters that are to be learners, and removes departed nodes.
func (m *Admin) Reconcile() {
	for m.Tasks.Ctx.Err() == nil {
		m.Tasks.AwaitTick(m.State.HasPeers(), 2*ticker.MinPeriod)
		term, ok := m.Leadership.Serving()
		if !ok {
			continue
		}
		for _, s := range m.State.Servers() {
			var err error
			if _, gone := m.Machine.Departure(string(s.ID)); gone {
				err = m.finishRemoval(string(s.ID))
			} else if m.demotable(s) {
				err = m.finishDemotion(s)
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
func (m *Admin) promotable(s raft.Server) bool {
	logged, known := m.Machine.Member(string(s.ID))
	return s.Suffrage != raft.Voter && known && !logged.Learner
}

// promote makes a learner a voter, unless it has been removed. Only a failed quorum check returns
// an error; the caller retries after other failures.
func (m *Admin) promote(id raft.ServerID, force bool) error {
	if m.ChangeMu.Lock(m.Tasks.Ctx) != nil {
		return nil
	}
	defer m.ChangeMu.Unlock()
	if m.checkSpace() != nil || !slices.ContainsFunc(m.State.Servers(), func(s raft.Server) bool { return s.ID == id && m.promotable(s) }) {
		return nil
	}
	if !force {
		if err := m.Guard.allowPromotion(m.Tasks.Ctx, string(id)); err != nil {
			return err
		}
	}
	r := m.State.Raft.Load()
	if err := r.Do(func() raft.Future { return r.AddVoter(id, raft.ServerAddress(id), 0, replica.AdminTimeout) }); err != nil {
		m.Log.Info("cannot promote learner; retrying", "node", id, "error", err)
		return nil
	}
	m.Log.Info("promoted learner to voter", "node", id)
	m.State.Changed.Broadcast()
	return nil
}

// caughtUp reports whether a learner is within a few entries of the commit index.
func (m *Admin) caughtUp(id string, term uint64) bool {
	const maxLag = 64
	target := m.State.Raft.Load().CommitIndex()
	ctx, cancel := context.WithTimeout(m.Tasks.Ctx, replica.RoundTimeout)
	defer cancel()
	p, err := m.Peers.FetchProgress(ctx, id)
	return err == nil && p.Term == term && p.Commit+maxLag >= target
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
