package session

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

// Loader is a node that serves clients before it has restored its state. *cluster.Node is one.
type Loader interface {
	// Loading says whether the state is still being restored. Meanwhile the Replicator names the
	// leader that Scout has found.
	Loading() bool
	// Scout asks the other nodes who leads, until ctx ends.
	Scout(ctx context.Context)
	// LeadersUsers returns the revision of the users that a leader has told of lately.
	LeadersUsers() (revision uint64, ok bool)
}

// Startup is the time until a node has caught up. The zero value has no effect.
type Startup struct {
	Loader
	outdated atomic.Bool // the users have changed since this node knew them last
}

const (
	// loadWait is how long a command waits for the state before it gets LOADING. Clients mind a
	// pause less than an error, but many give up after three seconds.
	loadWait = 2 * time.Second
	loadLook = 5 * time.Millisecond
	// refusalLasts is how long LOADING goes on for a pipeline that arrives in parts. Some clients
	// never stop sending.
	refusalLasts = time.Second
)

const errLoading resp.Error = "LOADING Redis is loading the dataset in memory"

// stateless are the commands that need nothing of the replicated state. Clients send them to
// connect, and to find the leader.
var stateless = []string{
	"asking", "auth", "client|capa", "client|getname", "client|id", "client|setinfo", "client|setname",
	"cluster|info", "cluster|keyslot", "cluster|myid", "cluster|nodes", "cluster|shards", "cluster|slots",
	"discard", "echo", "hello", "info", "multi", "ping", "quit", "readonly", "readwrite", "reset", "role", "select",
	"sentinel|ckquorum", "sentinel|get-master-addr-by-name", "sentinel|master", "sentinel|masters", "sentinel|myid",
	"sentinel|replicas", "sentinel|sentinels", "sentinel|slaves",
}

// Loading says whether the node is still restoring its state.
func (sh *Shared) Loading() bool { return sh.Startup.Loader != nil && sh.Startup.Loading() }

// Redirects says whether a node that loads sends this client to the leader.
func (s *Session) Redirects() bool {
	_, _, known := s.Replicator.Leader()
	return known && !s.Forwards()
}

// vouched says whether a leader has lately told of its users, and whether this node has the same.
// Once they have differed, only catching up helps.
func (sh *Shared) vouched() (told, same bool) {
	if sh.Startup.Loader == nil {
		return false, false
	}
	revision, told := sh.Startup.LeadersUsers()
	if told && revision != sh.Users.Revision() {
		sh.Startup.outdated.Store(true)
	}
	return told, told && !sh.Startup.outdated.Load()
}

// starting says whether a command must wait, because the node lacks the state for it or knows
// that its users are out of date. After LOADING, the rest of the pipeline lacks it, too.
func (s *Session) starting(decl *spec.Command, args [][]byte) bool {
	if s.Startup.Loader == nil || s.remote {
		return false
	}
	refused, settled := s.refused == error(errLoading), s.Users.Settled()
	if !settled {
		if told, same := s.vouched(); told && !same {
			return decl.Name != "MULTI" // if that failed, the commands after it would run one by one
		}
	}
	if !refused && (settled || !s.Loading()) {
		return false
	}
	if slices.Contains(stateless, decl.FullName()) || decl.Name == "COMMAND" || decl.Container == "COMMAND" {
		return false
	}
	var keyed, writes bool
	switch {
	case s.txn != nil && decl.Name == "EXEC":
		keyed, writes = s.txn.keyed, s.txn.writes
	case s.txn != nil:
		return false // it is only queued
	case decl.Kind != spec.Session:
		_, keyed = spec.FirstKey(decl, args)
		writes = decl.Kind == spec.Write && !readsOnly(decl)
	}
	return refused || !keyed || !writes && s.readsHere() || !s.Redirects()
}

// awaitStart waits until a command may go on. If it takes too long, the rest of the pipeline is
// refused, too: nothing may be done without what comes before it.
func (s *Session) awaitStart(decl *spec.Command, args [][]byte) error {
	if s.refused == error(errLoading) {
		return errLoading
	}
	s.Block(func(ctx context.Context) {
		ctx, cancel := context.WithTimeout(ctx, loadWait)
		defer cancel()
		for ctx.Err() == nil && s.starting(decl, args) {
			time.Sleep(loadLook)
		}
	})
	if s.starting(decl, args) {
		s.refused, s.refusedAt = errLoading, time.Now()
		return errLoading
	}
	return nil
}

// goesOnRefusing says, before the replies are written, whether more has arrived of a pipeline that
// got LOADING. Clients send all of it again, so no part may be done.
func (s *Session) goesOnRefusing() bool {
	return s.refused == error(errLoading) && time.Since(s.refusedAt) < refusalLasts && (s.in.reader.Buffered() > 0 || s.in.arrived())
}
