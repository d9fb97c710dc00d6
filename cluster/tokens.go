package cluster

import (
	"context"
	"crypto/rand"
	"log/slog"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/internal/clock"
	"github.com/raftkv/raftkv/cluster/internal/logadapter"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/system"
)

// tokenPrefix makes a leaked join token recognizable.
const tokenPrefix = "raftkv-join-"

// tokens manages join tokens.
type tokens struct {
	state   *core
	log     *slog.Logger
	machine *fsm.Machine

	clock      *clock.Clock
	leadership *tracker
	lifecycle  *lifecycle
	proposer   *proposer
	reader     *reader

	warnRejected logadapter.OnceAMinute // rate-limits warnings about rejected nodes
}

// tokenRequest asks the leader to add a token hash, or to drop all tokens.
type tokenRequest struct {
	Hash string
	TTL  int64 // milliseconds
	Off  bool
}

// create creates a join token. Only its hash leaves this node.
func (t *tokens) create(ctx context.Context, ttl time.Duration) (string, error) {
	token := tokenPrefix + rand.Text()
	err := t.send(ctx, tokenRequest{Hash: system.HashToken(token), TTL: ttl.Milliseconds()})
	if err != nil {
		return "", err
	}
	return token, nil
}

// drop deletes all join tokens and stops requiring them.
func (t *tokens) drop(ctx context.Context) error {
	return t.send(ctx, tokenRequest{Off: true})
}

// list returns the stored token hashes and reports whether a token is required.
func (t *tokens) list(ctx context.Context) (open []system.Token, required bool, err error) {
	if _, err := t.reader.followerBarrier(ctx); err != nil {
		return nil, false, err
	}
	open, required = t.machine.Tokens()
	for i := range open { // convert from the log clock to wall time
		open[i].Expires += t.machine.Clocks().Ahead
	}
	return open, required, nil
}

func (t *tokens) send(ctx context.Context, r tokenRequest) error {
	if err := t.leadership.checkRemoved(); err != nil {
		return err
	}
	return t.leadership.atLeader(ctx, kindToken, r, func(ctx context.Context) error { return t.handleToken(ctx, r) })
}

// handleToken runs on the leader, whose clock determines expiry. An uninitialized node bootstraps
// first.
func (t *tokens) handleToken(ctx context.Context, r tokenRequest) error {
	if t.state.identity().State == datadir.Pristine {
		if r.Off {
			return nil // no cluster, so no tokens
		}
		if err := t.bootstrap(ctx); err != nil {
			return err
		}
	}
	if _, ok := t.leadership.serving(); !ok {
		return api.ErrNoLeader
	}
	if r.Off {
		return t.proposer.proposeSystem(ctx, system.TokensOff())
	}
	now := t.clock.Now()
	return t.proposer.proposeSystem(ctx, system.TokenAdd(system.Token{Hash: r.Hash, Expires: now + r.TTL}, now))
}

// bootstrap turns an uninitialized node into a cluster that can store tokens.
func (t *tokens) bootstrap(ctx context.Context) error {
	if t.lifecycle.shouldJoin(t.state.identity()) {
		return api.Refusef("%s is itself waiting to join a cluster", t.state.id)
	}
	if err := t.lifecycle.bootstrap(); err != nil {
		return err
	}
	if t.state.identity().State != datadir.Founded {
		return api.Refusef("%s has joined another cluster in the meantime", t.state.id)
	}
	ctx, cancel := context.WithTimeout(ctx, adminTimeout)
	defer cancel()
	return t.leadership.awaitServing(ctx)
}

// admission is a request to add a node.
type admission struct {
	api.JoinRequest
	// selfRequested is set if the node itself asked to join, and so may need a token. Operators
	// need none, since they could create one anyway.
	selfRequested bool
}

// check rejects a self-requested join without a valid token. An existing member has already spent
// its token and is retrying an interrupted join.
func (t *tokens) check(a admission, member bool) error {
	if !a.selfRequested || member {
		return nil
	}
	err := t.machine.CheckToken(a.hash(), t.clock.Now())
	if err == nil {
		return nil
	}
	if t.warnRejected.Due() {
		t.log.Warn("a node that asks to join was turned away", "node", a.ID, "raft", a.Raft, "reason", err)
	}
	return api.RefuseFinalf("%v", err)
}

// hash returns the hash of the node's token, or "" if it has none.
func (a admission) hash() string {
	if a.Token == "" {
		return ""
	}
	return system.HashToken(a.Token)
}

// admitCommand returns the command that adds a member. The same command spends the token, so only
// one of two nodes with the same token is admitted.
func (t *tokens) admitCommand(a admission, m system.Member) api.Command {
	if _, required := t.machine.Tokens(); a.selfRequested && (required || t.machine.HasAccess()) {
		return system.MemberAdmit(m, a.hash(), t.clock.Now())
	}
	return system.MemberSet(m)
}
