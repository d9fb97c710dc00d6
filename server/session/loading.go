package session

import (
	"context"
	"slices"
	"time"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/internal/catalog"
)

// A Loader is a node that serves clients while it restores its state. *cluster.Node implements it.
type Loader interface {
	// Loading reports whether the state is being restored: at startup, when the Replicator reports
	// the leader found by PollLeaderHints, or from a leader's snapshot.
	Loading() bool
	// PollLeaderHints polls the other nodes for the current leader until ctx is canceled.
	PollLeaderHints(ctx context.Context)
	// LeaderACLRevision returns the ACL revision that a leader recently reported.
	LeaderACLRevision() (revision uint64, ok bool)
}

const (
	// loadingTimeout is how long a command waits for the state before it fails with LOADING. Clients
	// tolerate a delay better than an error, but many time out after three seconds.
	loadingTimeout      = 2 * time.Second
	loadingPollInterval = 5 * time.Millisecond
	// maxLoadingRefusal bounds how long the rest of a pipeline is refused after one of its commands
	// got LOADING. The bound is needed because some clients never stop sending.
	maxLoadingRefusal = time.Second
	// usersTimeout is how long after startup new clients wait for the node to catch up. After that,
	// the node authenticates them against its last known ACL.
	usersTimeout = 3 * time.Second
)

const errLoading resp.Error = "LOADING Redis is loading the dataset in memory"

// statelessCommands do not need the replicated state. Clients use them to connect and to find the
// leader.
var statelessCommands = []string{
	"asking", "auth", "client|capa", "client|getname", "client|id", "client|setinfo", "client|setname",
	"cluster|info", "cluster|keyslot", "cluster|myid", "cluster|nodes", "cluster|shards", "cluster|slots",
	"discard", "echo", "hello", "info", "multi", "ping", "quit", "readonly", "readwrite", "reset", "role", "select",
	"sentinel|ckquorum", "sentinel|get-master-addr-by-name", "sentinel|master", "sentinel|masters", "sentinel|myid",
	"sentinel|replicas", "sentinel|sentinels", "sentinel|slaves",
}

// Loading reports whether the node is still restoring its state.
func (sh *Shared) Loading() bool { return sh.Loader != nil && sh.Loader.Loading() }

// AwaitUsers waits, after startup, until the node's users are known to be current: it has caught
// up with the log, or the leader confirms that they have not changed. If it has caught up, it also waits for the
// configured settings, on which the effect of a first write may depend.
func (sh *Shared) AwaitUsers() {
	if !sh.Users.CaughtUp() {
		sh.awaitCatchUp()
	}
	if proposed := sh.SettingsProposed.Load(); proposed != nil && sh.Users.CaughtUp() {
		select {
		case <-*proposed:
		case <-sh.Stopping.Done():
		}
	}
}

func (sh *Shared) awaitCatchUp() {
	deadline := time.Now().Add(usersTimeout - sh.Now().Sub(sh.Started))
	for !sh.Users.CaughtUp() && sh.Stopping.Err() == nil {
		if known, match := sh.compareLeaderUsers(); match && sh.Auth.Peers.Known() || (match || !known) && time.Now().After(deadline) {
			return
		}
		ctx, cancel := context.WithTimeout(sh.Stopping, loadingPollInterval)
		sh.Users.Await(ctx)
		cancel()
	}
}

// compareLeaderUsers reports whether a leader's ACL revision is known, and whether it matches this
// node's. After a mismatch, it keeps reporting a mismatch until the node catches up.
func (sh *Shared) compareLeaderUsers() (known, match bool) {
	if sh.Loader == nil {
		return false, false
	}
	revision, known := sh.Loader.LeaderACLRevision()
	if known && revision != sh.Users.Revision() {
		sh.staleUsers.Store(true)
	}
	return known, known && !sh.staleUsers.Load()
}

// RedirectsWhileLoading reports whether a loading node sends this client to the leader.
func (s *Session) RedirectsWhileLoading() bool {
	_, _, known := s.shared.Replicator.Leader()
	return known && !s.Forwards()
}

// mustAwaitLoading reports whether the current command needs state that is not restored yet, or the
// node knows that its ACL is stale. After one LOADING error it also returns true for the rest of
// the pipeline. Shared.Loader must be set.
func (s *Session) mustAwaitLoading(decl *spec.Command) bool {
	if s.Trusted() {
		return false
	}
	refused, caughtUp := s.batch.Refusal == error(errLoading), s.shared.Users.CaughtUp()
	if !caughtUp {
		if known, match := s.shared.compareLeaderUsers(); known && !match {
			return decl.Name != "MULTI" // if MULTI failed, the commands after it would run individually
		}
	}
	if !refused && !s.shared.Loading() {
		return false
	}
	if slices.Contains(statelessCommands, decl.FullName()) || decl.Name == "COMMAND" || decl.Container == "COMMAND" {
		return false
	}
	var keyed, writes bool
	switch {
	case s.txn != nil && decl.Name == "EXEC":
		keyed, writes = s.txn.Keyed, s.txn.Writes
	case s.txn != nil:
		return false // the command is only queued
	case decl.Kind != spec.Session:
		_, keyed = spec.FirstKey(decl, s.args)
		writes = catalog.Modifies(decl)
	}
	return refused || !keyed || !writes && s.ReadsLocally() || !s.RedirectsWhileLoading()
}

// awaitLoading waits until the current command may run. On timeout it also refuses the rest of the
// pipeline, so that no command takes effect without its predecessors.
func (s *Session) awaitLoading(decl *spec.Command) error {
	if s.batch.Refusal == error(errLoading) {
		return errLoading
	}
	s.Block(func(ctx context.Context) {
		ctx, cancel := context.WithTimeout(ctx, loadingTimeout)
		defer cancel()
		for ctx.Err() == nil && s.mustAwaitLoading(decl) {
			time.Sleep(loadingPollInterval)
		}
	})
	if s.mustAwaitLoading(decl) {
		s.batch.Refusal, s.loadingErrorAt = errLoading, time.Now()
		return errLoading
	}
	return nil
}

// stillLoadingPipeline reports whether a command got LOADING and more of the same pipeline is
// waiting to be read. The client will resend the whole pipeline, so no part of it may run. Call it
// before writing the replies.
func (s *Session) stillLoadingPipeline() bool {
	return s.batch.Refusal == error(errLoading) && time.Since(s.loadingErrorAt) < maxLoadingRefusal && s.in.Pending()
}
