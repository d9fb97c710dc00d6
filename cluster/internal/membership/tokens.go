package membership

import (
	"cmp"
	"context"
	"crypto/rand"
	"log/slog"
	"time"

	"golang.org/x/time/rate"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/internal/clock"
	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/cluster/internal/rpc"
	"github.com/raftkv/raftkv/cluster/internal/task"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/system"
)

// tokenPrefix makes a leaked join token recognizable.
const tokenPrefix = "raftkv-join-"

// Tokens manages join tokens.
type Tokens struct {
	State   *replica.State
	Log     *slog.Logger
	Machine *fsm.Machine

	Clock      *clock.Clock
	Leadership Leadership
	Lifecycle  *Lifecycle
	Proposer   Proposer
	Reader     Reader
	// AskGroup sends a request to HandleGroup in a group.
	AskGroup func(ctx context.Context, group string, request []byte) ([]byte, error)

	claimMu      task.Mutex     // held from checking a token until its receipt is applied
	warnRejected rate.Sometimes // rate-limits warnings about rejected nodes
}

// TokenRequest asks the leader to add a token hash, or to drop all tokens.
type TokenRequest struct {
	Hash   string
	TTL    int64 // milliseconds
	Off    bool
	Author *system.Stamp `json:",omitempty"`
}

// Init prepares the internal state. It must be called once, after the exported fields are set.
func (t *Tokens) Init() { t.claimMu, t.warnRejected.Interval = task.NewMutex(), time.Minute }

// Create creates a join token. Only its hash leaves this node.
func (t *Tokens) Create(ctx context.Context, ttl time.Duration) (string, error) {
	token := tokenPrefix + rand.Text()
	err := t.send(ctx, TokenRequest{Hash: system.HashToken(token), TTL: ttl.Milliseconds()})
	if err != nil {
		return "", err
	}
	return token, nil
}

// Drop deletes all join tokens and stops requiring them.
func (t *Tokens) Drop(ctx context.Context) error {
	err := t.send(ctx, TokenRequest{Off: true})
	if err == nil {
		t.dropInOtherGroups(ctx)
	}
	return err
}

// List returns the stored token hashes and reports whether a token is required.
func (t *Tokens) List(ctx context.Context) (open []system.Token, required bool, err error) {
	if home, _, err := t.askHome(ctx, homeRequest{}); err != nil || home.Required {
		return home.Unspent, home.Required, err
	}
	if _, err := t.Reader.FollowerBarrier(ctx); err != nil {
		return nil, false, err
	}
	open, required = t.Machine.Tokens()
	open = system.Unspent(open)
	for i := range open { // convert from the log clock to wall time
		open[i].Expires += t.Machine.Clocks().WallOffset
	}
	return open, required, nil
}

func (t *Tokens) send(ctx context.Context, r TokenRequest) error {
	if err := t.Leadership.CheckRemoved(); err != nil {
		return err
	}
	r.Author = api.AuthorOf(ctx)
	// A group may also have tokens of its own, from before it was added. Off drops those too.
	if _, asked, err := t.askHome(ctx, homeRequest{Change: &r}); err != nil || asked && !r.Off {
		return err
	}
	return t.Leadership.AtLeader(ctx, rpc.NewRequest(TopicToken, r, nil), func(ctx context.Context) error { return t.HandleToken(ctx, r) })
}

// HandleToken runs on the leader, whose clock determines expiry. An uninitialized node bootstraps
// first.
func (t *Tokens) HandleToken(ctx context.Context, r TokenRequest) error {
	if t.State.Identity().State == datadir.Uninitialized {
		if r.Off {
			return nil // no cluster, so no tokens
		}
		if err := t.bootstrap(ctx); err != nil {
			return err
		}
	}
	if _, ok := t.Leadership.Serving(); !ok {
		return api.ErrNoLeader
	}
	if err := t.claimMu.Lock(ctx); err != nil { // a receipt after Off would require tokens again
		return err
	}
	defer t.claimMu.Unlock()
	if err := t.State.CheckAuthor(r.Author); err != nil {
		return err
	}
	if ctx = api.OnBehalfOf(ctx, r.Author); r.Off {
		return t.Proposer.ProposeSystem(ctx, system.TokensOff())
	}
	now := t.Clock.Now()
	return t.Proposer.ProposeSystem(ctx, system.TokenAdd(system.Token{Hash: r.Hash, Expires: now + r.TTL}, now))
}

// bootstrap turns an uninitialized node into a cluster that can store tokens.
func (t *Tokens) bootstrap(ctx context.Context) error {
	if t.Lifecycle.shouldJoin(t.State.Identity()) {
		return api.Refusef("%s is itself waiting to join a cluster", t.State.ID)
	}
	if err := t.Lifecycle.Bootstrap(); err != nil {
		return err
	}
	if t.State.Identity().State != datadir.Bootstrapper {
		return api.Refusef("%s has joined another cluster in the meantime", t.State.ID)
	}
	ctx, cancel := context.WithTimeout(ctx, replica.AdminTimeout)
	defer cancel()
	return t.Leadership.AwaitServing(ctx)
}

// admission is a request to add a node.
type admission struct {
	api.JoinRequest
	// selfRequested is set if the node itself asked to join, and so may need a token. Operators
	// need none, since they could create one anyway.
	selfRequested bool
	// known is set for a member, which has already used its token and is retrying an interrupted join.
	known bool
}

func (a admission) needsToken() bool { return a.selfRequested && !a.known }

// check rejects a node's own join request if it lacks a valid token, and an operator's request if the operator's
// user has changed.
func (t *Tokens) check(ctx context.Context, a admission) error {
	if !a.selfRequested {
		return t.State.CheckAuthor(a.Author)
	}
	if granted, err := t.claim(ctx, a, ""); err != nil || granted || a.known {
		return err
	}
	if err := t.Machine.CheckToken(a.hash(), t.Clock.Now()); err != nil {
		return t.reject(a, err)
	}
	return nil
}

func (t *Tokens) reject(a admission, err error) error {
	t.warnRejected.Do(func() {
		t.Log.Warn("rejected a join request", "node", a.ID, "raft", a.Raft, "reason", err)
	})
	if a.Claimed && !a.known { // it must keep running, so that an operator can add it
		return api.Refusef("%v", err)
	}
	return api.RefuseFinalf("%v", err)
}

// operator returns the author of an operator's request. A node that asks for itself cannot name one.
func (a admission) operator() *system.Stamp {
	if a.selfRequested {
		return nil
	}
	return a.Author
}

// hash returns the hash of the node's token, or "" if it has none.
func (a admission) hash() string {
	if a.Token == "" {
		return ""
	}
	return system.HashToken(a.Token)
}

// admit adds a member and spends its join token, so that two nodes cannot both be admitted with one token.
func (t *Tokens) admit(ctx context.Context, a admission, m system.Member) error {
	ctx = api.OnBehalfOf(ctx, a.operator())
	spent, err := t.claim(ctx, a, cmp.Or(m.Dir, m.ID))
	if err != nil {
		return err
	}
	spent = spent && !t.Machine.Shards().IsHome() // MemberAdmit also spends it for binaries that ignore receipts
	if _, required := t.Machine.Tokens(); a.selfRequested && !spent && (required || t.Machine.HasAccess()) {
		return t.Proposer.ProposeSystem(ctx, system.MemberAdmit(m, a.hash(), t.Clock.Now()))
	}
	return t.Proposer.ProposeSystem(ctx, system.MemberSet(m))
}
