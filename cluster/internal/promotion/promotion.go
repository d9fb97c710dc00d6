// Package promotion is a node's part in replacing a lost region. Promoter checks and accepts the steps of raftkv
// promote and raftkv failback, and Notifier tells the old members. The package does not rewrite data
// directories: it asks the process for an api.Switch. See DESIGN.md.
package promotion

import (
	"cmp"
	"context"
	"net"
	"slices"
	"sync"
	"time"
	"uuid"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/cluster/transport"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/fsm/system"
)

const (
	// candidateLifetime is how long a node remembers which learner an attempt chose. That learner does not
	// answer while it writes its new snapshot, and must not be taken for lost.
	candidateLifetime = 10 * time.Minute
	// retryDelay is how long a node that failed to follow a promotion waits before it tries again.
	retryDelay = 10 * time.Second
	// maxAttempt caps the length of an attempt's name.
	maxAttempt = 64
)

// Promoter implements the methods of api.Promoter that need no quorum.
type Promoter struct {
	Replica *replica.State
	Machine *fsm.Machine
	Trans   *transport.Transport
	Book    *datadir.AddressBook
	Disk    *replica.DiskHealth
	Group   string // the group in the node's configuration, or ""
	Failure string // see api.PromotionState

	Groups        Groups
	Leadership    Leadership
	Lifecycle     Lifecycle
	Role          func() api.Role
	RecoveryPoint func() api.RecoveryPoint
	CheckSwitch   func() error // returns api.PromotionState.Obstacle; may be nil

	switches chan api.Switch // capacity 1
	started  time.Time

	mu         sync.Mutex // guards the fields below
	attempt    string
	candidate  string
	preparedAt time.Time
	switching  bool
	lastProbe  probe
}

// Init prepares the internal state. It must be called once, after the exported fields are set.
func (p *Promoter) Init() { p.switches, p.started = make(chan api.Switch, 1), time.Now() }

// Switches returns a channel that receives at most one request.
func (p *Promoter) Switches() <-chan api.Switch { return p.switches }

// State implements api.Promoter.
func (p *Promoter) State(ctx context.Context, probe bool) api.PromotionState {
	if s := p.describe(); !probe || !s.MayBePromoted() {
		return s
	}
	s := p.probed(ctx, 0)
	err := p.scanUnapplied(ctx, &s)
	if err == nil && p.CheckSwitch != nil {
		err = p.CheckSwitch()
	}
	if err != nil {
		s.Obstacle = err.Error()
	}
	return s
}

// describe returns the node's state without contacting peers.
func (p *Promoter) describe() api.PromotionState {
	id, shards := p.Replica.Identity(), p.Machine.Shards()
	s := api.PromotionState{
		Cluster: id.Cluster, Group: cmp.Or(p.Group, shard.Home), Version: max(id.ClusterVersion, p.Machine.Version()), Role: p.Role(),
		Groups: p.Groups.Contacts(), OneSlot: system.ConfinesToSlot(p.Machine.Setting(system.CrossSlot)),
		Losses: p.Groups.Losses(), Failure: p.Failure, Promotion: p.Machine.Promotion(),
	}
	if s.Self = p.Replica.Self(); shards != nil {
		s.Group, s.Revision = shards.Self, shards.Revision
	}
	if id.Successor != nil {
		s.Successor, s.Standby = id.Successor.Addresses, id.Successor.Standby
	}
	if point := p.RecoveryPoint(); point.Known {
		s.RecoveryPoint = time.Now().Add(-point.Age)
	}
	if r := p.Replica.Raft.Load(); r != nil && (!s.Role.HasLeft() || s.Standby) {
		s.Term, s.Index = r.LastEntry()
		s.Replayed = r.CommitIndex() > 0 || p.Replica.Applied.Index.Load() >= s.Index
		leader, _, _ := p.Leadership.Leader()
		s.Leader, s.Members = leader.ID, p.members()
	}
	s.Self.Learner = id.Learner // until the node has received the entry that adds it
	if i := slices.IndexFunc(s.Members, func(m api.PromotionMember) bool { return m.ID == id.NodeID }); i >= 0 {
		s.Self.Learner = s.Members[i].Learner
	}
	s.Provisional = p.mayFallBack() && s.Index == 0
	s.Followed = s.Index > 0 && !s.Self.Learner && p.hasFollowed()
	s.Problem = p.problem(&s)
	p.mu.Lock()
	defer p.mu.Unlock()
	if time.Since(p.preparedAt) < candidateLifetime {
		s.Candidate = p.candidate
	}
	return s
}

// hasFollowed reports whether another node's promotion has created this node's cluster, and that node still
// votes. After a failback it does not.
func (p *Promoter) hasFollowed() bool {
	own := p.Machine.Promotion()
	return own != nil && own.Node != p.Replica.ID && slices.Contains(p.Replica.Voters(), own.Node)
}

func (p *Promoter) members() (all []api.PromotionMember) {
	voters := p.Replica.Voters()
	for _, server := range p.Replica.Servers() {
		m := api.PromotionMember{Voter: slices.Contains(voters, string(server.ID))}
		known := false
		if m.Member, known = p.record(string(server.ID)); !known {
			m.ID, m.Learner = string(server.ID), !m.Voter
		}
		if addr, ok := p.Book.Address(m.ID); ok {
			m.Raft = addr
		}
		all = append(all, m)
	}
	return all
}

// record returns a member's replicated record. After a restart without a leader, the log is not applied, and
// the cached list may lack the newest members.
func (p *Promoter) record(id string) (system.Member, bool) {
	members, newer := p.Book.Members(p.Replica.Applied.Index.Load())
	if !newer {
		members = p.Machine.Members()
	}
	if i := slices.IndexFunc(members, func(m system.Member) bool { return m.ID == id }); i >= 0 {
		return members[i], true
	}
	return system.Member{}, false
}

// problem returns api.PromotionState.Problem.
func (p *Promoter) problem(s *api.PromotionState) string {
	switch {
	case s.Index == 0:
		return "has no data"
	case s.Role == api.Diverged:
		return "has diverged"
	case p.Disk.Low() || p.Disk.Hung():
		return "has a full or stalled disk"
	}
	return ""
}

// Prepare implements api.Promoter.
func (p *Promoter) Prepare(attempt, candidate string, without []string) error {
	if s := p.describe(); !s.MayBePromoted() {
		return api.Refusef("%s is not a permanent learner", s.Self.ID)
	}
	if attempt == "" || len(attempt) > maxAttempt || system.CheckNodeID(candidate) != nil {
		return api.Refusef("invalid attempt or node ID")
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.switching {
		return p.errSwitching()
	}
	if time.Since(p.preparedAt) < candidateLifetime && slices.Contains(without, p.candidate) {
		return api.Refusef("another run has just chosen the learner %s, which this run leaves out", p.candidate)
	}
	p.attempt, p.candidate, p.preparedAt = attempt, candidate, time.Now()
	return nil
}

// Commit implements api.Promoter.
func (p *Promoter) Commit(ctx context.Context, r api.PromoteRequest) error {
	s := p.probed(ctx, probeLifetime)
	named := []string{s.Self.ID}
	for _, m := range r.Learners {
		if system.CheckNodeID(m.ID) != nil || !isAddress(m.Raft) || slices.Contains(named, m.ID) {
			return api.Refusef("invalid or repeated learner %.64q", m.ID)
		}
		named = append(named, m.ID)
	}
	switch err := cmp.Or(ctx.Err(), s.CheckPromotion(named, r.Without, r.Minority)); {
	case err != nil:
		return err
	case r.Cluster != s.Cluster:
		return api.Refusef("%s belongs to cluster %s", s.Self.ID, s.Cluster)
	case s.Problem != "":
		return api.Refusef("%s %s", s.Self.ID, s.Problem)
	}
	r.RecoveryPoint = s.RecoveryPoint
	p.mu.Lock()
	defer p.mu.Unlock()
	if r.Attempt == "" || r.Attempt != p.attempt || p.candidate != s.Self.ID {
		return api.Refusef("another run of raftkv promote has interrupted this one")
	}
	return p.switchLocked(api.Switch{Promote: &r})
}

// Rejoin implements api.Promoter.
func (p *Promoter) Rejoin(cluster, seed string) error {
	switch id := p.Replica.Identity(); {
	case id.Successor == nil:
		return api.Refusef("%s is not retired", id.NodeID)
	case !isUUID(cluster) || cluster == id.Cluster || !isAddress(seed):
		return api.Refusef("the ID and a Raft address of the new cluster are needed")
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.switchLocked(api.Switch{Cluster: cluster, Dir: uuid.NewV4().String(), Seed: seed})
}

// switchLocked passes s to the process, unless the node is switching already. The caller must hold mu.
func (p *Promoter) switchLocked(s api.Switch) error {
	if p.switching {
		return p.errSwitching()
	}
	p.switching = true
	p.switches <- s
	return nil
}

func (p *Promoter) errSwitching() error {
	return api.Refusef("%s is moving to the new cluster already", p.Replica.ID)
}

// isUUID reports whether text is a UUID in canonical form, which is safe in a file name.
func isUUID(text string) bool {
	id, err := uuid.Parse(text)
	return err == nil && id.String() == text
}

func isAddress(addr string) bool {
	const maxAddress = 255 // the limit of the handshake
	host, port, err := net.SplitHostPort(addr)
	return err == nil && host != "" && port != "" && len(addr) <= maxAddress
}
