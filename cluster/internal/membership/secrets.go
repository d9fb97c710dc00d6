package membership

import (
	"cmp"
	"context"
	"encoding/hex"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/cluster/internal/rpc"
	"github.com/raftkv/raftkv/cluster/internal/task"
	"github.com/raftkv/raftkv/cluster/secret"
	"github.com/raftkv/raftkv/cluster/transport"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/fsm/system"
)

// tokenListInterval limits how often peers that have proved nothing yet can make a node ask for the join tokens.
const tokenListInterval = 100 * time.Millisecond

// Gatekeeper tells the transport which peers to accept. See ../../secret/DESIGN.md.
type Gatekeeper struct {
	State *replica.State
	// JoinPassword, Passwords and Token are as in secret.Access.
	JoinPassword string
	Passwords    []string
	Token        string
	Tokens       func(context.Context) ([]system.Token, bool, error) // Tokens.List
	Wall         func() time.Time

	// Logins holds the server's view of the users. Without it, the cluster needs no login.
	Logins atomic.Pointer[func() secret.Logins]

	mu     sync.Mutex
	listed time.Time     // guarded by mu; when the last request for the tokens began
	hashes []secret.Hash // guarded by mu; its result
}

// Access implements transport.Auth.Access.
func (g *Gatekeeper) Access() *secret.Access {
	id, r := g.State.Identity(), g.State.Raft.Load()
	a := &secret.Access{Set: id.Secrets(), Open: true, JoinPassword: g.JoinPassword, Passwords: g.Passwords, Token: g.Token}
	if logins := g.Logins.Load(); logins != nil {
		a.Logins = (*logins)()
	}
	switch {
	case id.State == datadir.Uninitialized:
		a.Empty, a.Required = true, g.State.MaxVersion >= feature.ClusterSecret
	case id.State == datadir.Joiner && r != nil && hasReceivedNothing(id, r), isProvisional(a.Set):
		a.Empty = true
	}
	return a
}

// TokenHashes implements transport.Auth.Tokens. Its result may be tokenListInterval old.
func (g *Gatekeeper) TokenHashes(ctx context.Context) []secret.Hash {
	if r := g.State.Raft.Load(); r == nil || r.HasNoState() { // it has no leader to ask
		return nil
	}
	g.mu.Lock()
	last, due := g.hashes, time.Since(g.listed) >= tokenListInterval
	if due {
		g.listed = time.Now()
	}
	g.mu.Unlock()
	if !due {
		return last
	}
	tokens, _, _ := g.Tokens(ctx) // without an answer no token is valid, and the peer tries again
	var hashes []secret.Hash
	for _, t := range tokens {
		if hash, _ := hex.DecodeString(t.Hash); len(hash) == len(secret.Hash{}) && t.Expires > g.Wall().UnixMilli() {
			hashes = append(hashes, secret.Hash(hash))
		}
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.hashes = hashes
	return hashes
}

// provisionalGeneration marks the secret that protects a new group until a cluster adds it.
const provisionalGeneration = 0

func isProvisional(s secret.Set) bool {
	return s.Required && s.Newest().Generation == provisionalGeneration
}

// withInitialSecrets returns the identity of an uninitialized node with the secret of the cluster that it would
// bootstrap. It keeps a secret that the node has already sent with an invitation.
func (l *Lifecycle) withInitialSecrets(id datadir.Identity) (datadir.Identity, error) {
	initial := secret.Initial()
	if l.State.InitialVersion < feature.ClusterSecret {
		initial.Secrets[0].Generation = provisionalGeneration
	}
	if have := id.Secrets(); l.State.MaxVersion < feature.ClusterSecret || have.Required && isProvisional(have) == isProvisional(initial) {
		return id, nil
	}
	return id.WithSecrets(initial, l.Keys)
}

// secretsForInvitation returns the secrets that a new member needs, or nil.
func (l *Lifecycle) secretsForInvitation() (*secret.Set, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	id := l.Dir.Identity()
	if id.State == datadir.Uninitialized {
		var err error
		if id, err = l.withInitialSecrets(id); err == nil {
			err = l.Dir.Save(id)
		}
		if err != nil {
			return nil, fmt.Errorf("data dir: %w", err)
		}
	}
	if s := id.Secrets(); s.Required || s.Newest().Generation != provisionalGeneration {
		return &s, nil
	}
	return nil, nil
}

// saveSecrets stores id with other secrets, and closes the connections that they do not justify. The caller must hold
// mu.
func (l *Lifecycle) saveSecrets(id datadir.Identity, s secret.Set) error {
	id, err := id.WithSecrets(s, l.Keys)
	if err == nil {
		err = l.Dir.Save(id)
	}
	if err != nil {
		return fmt.Errorf("data dir: %w", err)
	}
	l.Trans.CloseUnproved()
	return nil
}

// HandleSecrets takes one step of distributing secrets on this node. It returns the generation of a secret that is
// newer than those in u, or 0. The step locks out older binaries, which could not prove a secret.
func (l *Lifecycle) HandleSecrets(ctx context.Context, u secret.Update) (newer uint64, err error) {
	if err := l.State.CheckVersion(feature.ClusterSecret); err != nil {
		return 0, err
	}
	switch u.Step {
	case secret.Poll:
		return 0, nil
	case secret.Renew:
		l.Trans.Renew(ctx)
		return 0, nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	id := l.Dir.Identity()
	next, err := id.Secrets().With(u)
	if err != nil {
		return 0, err
	}
	return next.NewerThan(u), l.saveSecrets(id.WithVersion(feature.ClusterSecret), next)
}

// releaseProvisional stops requiring the provisional secret once a cluster that has no secret has added this group.
// The node keeps proving it, because another member may not know that yet.
func (l *Lifecycle) releaseProvisional() error {
	if s := l.State.Machine.Shards(); s == nil || s.Status == shard.Waiting || !isProvisional(l.State.Identity().Secrets()) {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	id := l.Dir.Identity()
	if !isProvisional(id.Secrets()) {
		return nil
	}
	return l.saveSecrets(id, secret.Set{Secrets: id.Secrets().Secrets})
}

// Distributor passes secrets to the members of this node's group. Package groups coordinates it with the others.
type Distributor struct {
	State *replica.State
	Trans *transport.Transport

	Lifecycle *Lifecycle
	Reader    Reader
	ChangeMu  task.Mutex // held during each step, so that a new member gets its result with the invitation
}

// Current returns this node's secrets.
func (d *Distributor) Current() secret.Set { return d.State.Identity().Secrets() }

// Distribute runs on the leader, and makes every member take a step. Its result is as for Lifecycle.HandleSecrets.
func (d *Distributor) Distribute(ctx context.Context, u secret.Update) (newer uint64, err error) {
	if err := d.ChangeMu.Lock(ctx); err != nil {
		return 0, err
	}
	defer d.ChangeMu.Unlock()
	if _, err := d.Reader.LeaderBarrier(ctx); err != nil { // a deposed leader could miss a member
		return 0, err
	}
	if id := d.watchedNode(); id != "" && u.Step == secret.Poll {
		return 0, api.Refusef("the former member %s may return as a second cluster, which this one could no longer detect or retire; "+
			"let it join again, or run RAFT.PROMOTE FORGET %[1]s in its group", id)
	}
	ids := allMembers(d.State)
	generations, errs := make([]uint64, len(ids)), make([]error, len(ids))
	var wg sync.WaitGroup
	for i, id := range ids {
		wg.Go(func() { generations[i], errs[i] = d.send(ctx, id, u) })
	}
	wg.Wait()
	return slices.Max(append(generations, 0)), cmp.Or(errs...)
}

func (d *Distributor) send(ctx context.Context, id string, u secret.Update) (newer uint64, err error) {
	if id == d.State.ID {
		newer, err = d.Lifecycle.HandleSecrets(ctx, u)
	} else {
		newer, err = TopicSecrets.Call(secret.Private(ctx), rpc.ByIDFresh(d.Trans), id, u)
	}
	if err != nil {
		return 0, api.Refusef("node %s cannot store the cluster secret (%v); start it, or remove it", id, err)
	}
	return newer, nil
}

// watchedNode returns the ID of a node that a promotion or recovery has left behind, or "". Package promotion keeps
// calling such nodes, which answer only a peer that has their secret.
func (d *Distributor) watchedNode() string {
	m := d.State.Machine
	if pending := m.PendingNotices(); len(pending) > 0 {
		return pending[0].ID
	}
	for _, former := range m.Timeline().Former {
		if _, returned := m.Member(former.ID); !returned {
			return former.ID
		}
	}
	return ""
}
