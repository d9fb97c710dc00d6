// Package peerusers compares the default user that the members' configurations define, while it is not in the log. It
// restricts the default user of a node that is more open than its cluster. It knows nothing of sessions or groups.
// See "A node that is more open than its cluster" in server/internal/acl/DESIGN.md.
package peerusers

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/server/users"
)

const (
	// askTimeout limits one exchange.
	askTimeout = time.Second
	// retryInterval is the delay between attempts to reach a member.
	retryInterval = time.Second
	// olderInterval is how often a member with an older binary is asked again, because it does not announce a restart.
	olderInterval = 5 * time.Second
	// pollInterval is how often Settle checks for the decision.
	pollInterval = 2 * time.Millisecond
)

var topicExchange = api.NewTopic[*report, *report]("users.configured", api.JSON{})

// Cluster describes the node's group from local state.
type Cluster interface {
	Members() []api.MemberStatus
	Leader() (m system.Member, self, ok bool)
}

// Config configures a Peers. All fields but Inherited are required.
type Config struct {
	NodeID  string
	Users   *users.Users
	Cluster Cluster
	Queries api.Queries
	// NeedsLogin asks a member with an older binary whether its default user needs a password.
	NeedsLogin func(ctx context.Context, node string) (bool, error)
	Log        *slog.Logger
	// Inherited is what the cluster required before a promotion restarted this node.
	Inherited users.Restrictions
}

// Peers tracks the other members' default users. A configuration is fixed for the life of a process, so two
// processes exchange their reports once, and again only if a policy changes. Peers is safe for concurrent use. A nil
// *Peers is a node without a cluster.
type Peers struct {
	cfg Config
	own func() report // without the policy; first called after the node has defined its users

	mu      sync.Mutex
	policy  policy           // guarded by mu
	peers   map[string]*peer // guarded by mu; by node ID
	settled bool             // guarded by mu; Settle has succeeded since the node started or joined
}

type peer struct {
	report *report   // the latest, or nil
	told   *policy   // this node's policy in the last exchange, or nil
	asked  time.Time // when the last attempt ended
	asking bool
}

// New returns a Peers that answers the other members. If the node was restricted before, it stays so for now.
func New(cfg Config) *Peers {
	p := &Peers{cfg: cfg, peers: make(map[string]*peer)}
	p.own = sync.OnceValue(p.describe)
	p.policy = inheritedPolicy(cfg.Inherited)
	initial := p.policy.restrictions()
	initial.Unknown = !p.policy.Decided && cfg.Users.WasRestricted()
	cfg.Users.Restrict(initial)
	api.Handle(cfg.Queries, topicExchange, func(_ context.Context, r *report) (*report, error) {
		if r == nil {
			return nil, errors.New("empty report")
		}
		p.lock()
		defer p.mu.Unlock()
		p.receiveLocked(r)
		return p.reportLocked(), nil
	})
	return p
}

// Run keeps the reports up to date until ctx is done.
func (p *Peers) Run(ctx context.Context) {
	for delay := 10 * time.Millisecond; ; delay = min(2*delay, retryInterval) {
		p.lock()
		p.updateLocked(false)
		p.askLocked(ctx, time.Now())
		p.mu.Unlock()
		select {
		case <-time.After(delay):
		case <-ctx.Done():
			return
		}
	}
}

// Settle waits until the default user is as restricted as the cluster's. The caller has passed a read barrier, so the
// node knows the members and can reach the leader.
func (p *Peers) Settle(ctx context.Context) error {
	for began := time.Now(); p != nil; time.Sleep(pollInterval) {
		if done, err := p.trySettle(ctx, began); done || err != nil {
			return err
		}
		if err := ctx.Err(); err != nil {
			return err
		}
	}
	return nil
}

func (p *Peers) trySettle(ctx context.Context, began time.Time) (done bool, err error) {
	p.lock()
	defer p.mu.Unlock()
	if p.settled {
		return true, nil
	}
	p.updateLocked(false)
	if !p.policy.Decided && !p.cfg.Users.Table().Logged(users.Default) {
		if p.askLocked(context.WithoutCancel(ctx), began) {
			return false, nil
		}
		if leader, self, _ := p.cfg.Cluster.Leader(); !self && p.peerLocked(leader.ID).report == nil {
			return false, api.ErrNoLeader
		}
	}
	if p.updateLocked(true); p.policy.Suspect && p.cfg.Users.Table().Inherits() {
		p.cfg.Log.Warn("the default user is disabled, because it was restricted before the restart and a voter has not answered; " +
			"start that voter, or restart this node with the former --requirepass or --aclfile")
	}
	p.settled = true
	return true, nil
}

// Known reports whether the node knows what its cluster requires of the default user.
func (p *Peers) Known() bool {
	if p == nil || p.cfg.Users.Table().Logged(users.Default) {
		return true
	}
	p.lock()
	defer p.mu.Unlock()
	return p.policy.Decided
}

// Reset forgets the policy, because the node is joining another cluster.
func (p *Peers) Reset() {
	if p == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.policy, p.peers, p.settled = policy{}, make(map[string]*peer), false
}

func (p *Peers) describe() report {
	r := report{Node: p.cfg.NodeID}
	own := p.cfg.Users.OwnDefault()
	rules := strings.Join(own.At(0).Stored(), "\n") // the peer may run an older binary
	if !own.Open() {
		r.Own[login] = rules
	}
	if !own.All() {
		r.Own[permissions] = rules
	}
	r.Policy.Suspect = p.cfg.Users.WasRestricted() && r.Own == [aspects]string{}
	return r
}

// lock acquires mu, and starts an undecided policy from the node's own suspicion.
func (p *Peers) lock() {
	own := p.own()
	p.mu.Lock()
	p.policy.learn(own.Policy)
}

func (p *Peers) reportLocked() *report {
	r := p.own()
	r.Policy = p.policy
	return &r
}

func (p *Peers) peerLocked(id string) *peer {
	if p.peers[id] == nil {
		p.peers[id] = new(peer)
	}
	return p.peers[id]
}

// askLocked starts the exchanges that are due and have not been attempted since the given time. It reports whether
// any exchange is in flight.
func (p *Peers) askLocked(ctx context.Context, since time.Time) (asking bool) {
	logged := p.cfg.Users.Table().Logged(users.Default)
	for _, m := range p.membersLocked() {
		if m.id == p.cfg.NodeID {
			continue
		}
		to := p.peerLocked(m.id)
		due := to.told == nil || !logged && (*to.told != p.policy || !p.policy.Decided)
		if to.report != nil && to.report.older {
			due = !logged && time.Since(to.asked) > olderInterval
		}
		if due && !to.asking && to.asked.Before(since) {
			to.asking = true
			go p.exchange(ctx, m.id, to, p.reportLocked())
		}
		asking = asking || to.asking && to.asked.Before(since)
	}
	return asking
}

func (p *Peers) exchange(ctx context.Context, id string, with *peer, own *report) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	r, err := topicExchange.Call(ctx, api.Ask(p.cfg.Queries), id, own)
	if errors.Is(err, api.ErrUnknownTopic) {
		r, err = p.askOlder(ctx, id)
	}
	p.lock()
	defer p.mu.Unlock()
	with.asking, with.asked = false, time.Now()
	if err == nil && r != nil && r.Node == id && p.peers[id] == with {
		with.told = &own.Policy
		p.receiveLocked(r)
	}
}

func (p *Peers) askOlder(ctx context.Context, id string) (*report, error) {
	r := &report{Node: id, older: true}
	needsLogin, err := p.cfg.NeedsLogin(ctx, id)
	if needsLogin {
		r.Own[login] = users.Disabled
	}
	return r, err
}

func (p *Peers) receiveLocked(r *report) {
	p.peerLocked(r.Node).report = r
	p.policy.learn(r.Policy)
	p.updateLocked(false)
}

// updateLocked applies the reports to the policy, and the policy to the users.
func (p *Peers) updateLocked(caughtUp bool) {
	// A starting or joining node lists only itself, or an earlier membership.
	members := p.membersLocked()
	listed := len(members) > 1 && slices.ContainsFunc(members, func(m member) bool { return m.id == p.cfg.NodeID })
	if caughtUp || listed || p.settled && p.cfg.Users.Table().Standing() == users.Serving {
		p.policy.update(members, caughtUp || p.settled)
	}
	before := p.cfg.Users.Table()
	p.cfg.Users.Restrict(p.policy.restrictions())
	switch after := p.cfg.Users.Table(); {
	case before == after || p.policy.Suspect || after.Logged(users.Default):
	case after.Inherits():
		p.cfg.Log.Warn("this node's default user is more open than the cluster's, so the other members' password and permissions apply; " +
			"give all nodes the same --requirepass and --aclfile")
	case before.Inherits():
		p.cfg.Log.Info("the other members do not restrict the default user, so this node's own configuration applies")
	}
}

func (p *Peers) membersLocked() (members []member) {
	for _, m := range p.cfg.Cluster.Members() {
		next := member{id: m.ID, voter: m.Voter || m.Suspended}
		if m.ID == p.cfg.NodeID {
			next.report = p.reportLocked()
		} else if known := p.peers[m.ID]; known != nil {
			next.report = known.report
		}
		members = append(members, next)
	}
	return members
}
