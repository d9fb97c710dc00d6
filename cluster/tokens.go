package cluster

import (
	"context"
	"crypto/rand"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/internal/clock"
	"github.com/raftkv/raftkv/cluster/internal/logadapter"
	"github.com/raftkv/raftkv/fsm/system"
)

// tokenPrefix makes a join token recognisable if it turns up where it should not be.
const tokenPrefix = "raftkv-join-"

// tokens are the join tokens.
type tokens struct {
	*core
	clock      *clock.Clock
	former     *formerCluster
	leadership *leadership
	lifecycle  *lifecycle
	proposer   *proposer
	reader     *reader

	turnedAway logadapter.OnceAMinute // limits warnings about nodes that were refused
}

// tokenRequest asks the leader to add a join token with that hash, or to drop all.
type tokenRequest struct {
	Hash string
	TTL  int64 // milliseconds
	Off  bool
}

// create makes a join token; see server.Replicator. Only its hash leaves this
// node.
func (t *tokens) create(ctx context.Context, ttl time.Duration) (string, error) {
	token := tokenPrefix + rand.Text()
	err := t.ask(ctx, tokenRequest{Hash: system.HashToken(token), TTL: ttl.Milliseconds()})
	if err != nil {
		return "", err
	}
	return token, nil
}

// drop removes all join tokens, so that nodes need none; see server.Replicator.
func (t *tokens) drop(ctx context.Context) error {
	return t.ask(ctx, tokenRequest{Off: true})
}

// list returns what is kept of the join tokens; see server.Replicator.
func (t *tokens) list(ctx context.Context) (open []system.Token, required bool, err error) {
	if _, err := t.reader.followerBarrier(ctx); err != nil {
		return nil, false, err
	}
	open, required = t.machine.Tokens()
	for i := range open { // they expire by the logged clock
		open[i].Expires += t.machine.Clocks().Ahead
	}
	return open, required, nil
}

func (t *tokens) ask(ctx context.Context, r tokenRequest) error {
	if err := t.former.refusal(); err != nil {
		return err
	}
	return t.leadership.atLeader(ctx, kindToken, r, func(ctx context.Context) error { return t.here(ctx, r) })
}

// here runs the request on the leader, whose clock counts. A fresh node founds its
// cluster first.
func (t *tokens) here(ctx context.Context, r tokenRequest) error {
	if t.identity().State == datadir.Pristine {
		if r.Off {
			return nil // there is no cluster, and no token
		}
		if err := t.foundCluster(ctx); err != nil {
			return err
		}
	}
	if _, ok := t.leadership.serving(); !ok {
		return api.ErrNoLeader
	}
	if r.Off {
		return t.proposer.logSystem(ctx, system.TokensOff())
	}
	now := t.clock.Now()
	return t.proposer.logSystem(ctx, system.TokenAdd(system.Token{Hash: r.Hash, Expires: now + r.TTL}, now))
}

// foundCluster makes a fresh node a cluster that can have tokens.
func (t *tokens) foundCluster(ctx context.Context) error {
	if t.lifecycle.joins(t.identity()) {
		return refusedf("%s is itself waiting to join a cluster", t.cfg.NodeID)
	}
	if err := t.lifecycle.foundCluster(); err != nil {
		return err
	}
	if t.identity().State != datadir.Founded {
		return refusedf("%s has joined another cluster in the meantime", t.cfg.NodeID)
	}
	ctx, cancel := context.WithTimeout(ctx, adminWait)
	defer cancel()
	return t.leadership.awaitServing(ctx)
}

// admission is a request to add a node.
type admission struct {
	api.JoinRequest
	// asked: the node itself asks, so it needs a token if the cluster requires one. An
	// operator needs none: anyone who may change the members may also make tokens.
	asked bool
}

// check refuses a node that asks for admission without a valid token. A node that is
// already a member has used its token, and returns because its join was interrupted.
func (t *tokens) check(a admission, member bool) error {
	if !a.asked || member {
		return nil
	}
	err := t.machine.CheckToken(a.hash(), t.clock.Now())
	if err == nil {
		return nil
	}
	if t.turnedAway.Due() {
		t.log.Warn("a node that asks to join was turned away", "node", a.ID, "raft", a.Raft, "reason", err)
	}
	return refusedForGood("%v", err)
}

// hash returns the hash of the node's token, or "" if it has none.
func (a admission) hash() string {
	if a.Token == "" {
		return ""
	}
	return system.HashToken(a.Token)
}

// entry returns the command that makes a node a member. The same entry uses up the token,
// so if two nodes present it, only one gets in.
func (t *tokens) entry(a admission, m system.Member) api.Command {
	if _, required := t.machine.Tokens(); a.asked && (required || t.machine.HasAccess()) {
		return system.MemberAdmit(m, a.hash(), t.clock.Now())
	}
	return system.MemberSet(m)
}
