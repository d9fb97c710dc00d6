// Package users tracks the cluster's ACL users, which are replicated through the log. Until a node
// has caught up, it uses the users that were in effect when it last stopped. The package knows
// nothing about connections. server/internal/acl/DESIGN.md explains how the log, the file and --requirepass
// interact.
package users

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/keyring"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/internal/acl"
)

// Default is the user that a new connection starts as.
const Default = "default"

// Users is this node's view of the cluster's users. All methods except Persist are safe for
// concurrent use.
type Users struct {
	Commands *acl.Commands
	// Trusted is the account for commands that were authorized elsewhere.
	Trusted *Account
	// Log backs ACL LOG.
	Log *acl.Log

	requirePass *acl.Hash // --requirepass, or nil
	logger      *slog.Logger

	wasRestricted bool        // see WasRestricted
	unmarked      atomic.Bool // the cluster version is too low to mark adopted users

	// table holds the users in effect. As long as this pointer is unchanged, a session's account is still valid,
	// so commands need no lock. It is written under mu.
	table   atomic.Pointer[Table]
	changed chan struct{} // signaled after a change; capacity 1

	version atomic.Uint64 // see SetVersion

	caughtUpCh chan struct{} // closed, under mu, when the state machine has caught up

	mu           sync.Mutex
	machineUsers *system.Users   // the state machine's users; guarded by mu
	position     position        // guarded by mu
	changedNames map[string]bool // see TakeChanged; guarded by mu
	changedAll   bool            // guarded by mu
	restrictions Restrictions    // guarded by mu
	edits        *pendingEdits   // guarded by mu; nil if there are none

	// cacheMu is separate from mu so that the state machine never waits for rules to be parsed.
	cacheMu        sync.Mutex
	cache          map[string]*Account // the logged users; guarded by cacheMu
	warned         map[string]bool     // warnings already logged; guarded by cacheMu
	defined        map[string]*Account // see Define; guarded by cacheMu
	initialDefault *Account            // the default user unless it is logged or defined; guarded by cacheMu

	file file // owned by Persist
}

// Options configures New.
type Options struct {
	Commands []spec.Command
	// Password is the default user's password until the log defines that user. Empty means none.
	Password string
	// File caches the last effective users across restarts. Empty disables the cache.
	File string
	// Keys encrypts File; nil means plaintext.
	Keys *keyring.Keyring
	// Group is the name that the node is configured to bootstrap its group with, if any.
	Group  string
	LogLen int // the maximum length of the ACL log
	Logger *slog.Logger
}

// New returns a Users initialized from o.File.
func New(o Options) *Users {
	u := &Users{
		Commands: acl.NewCommands(o.Commands), Log: acl.NewLog(o.LogLen), logger: o.Logger, cache: make(map[string]*Account), defined: make(map[string]*Account),
		changed: make(chan struct{}, 1), caughtUpCh: make(chan struct{}), warned: make(map[string]bool),
	}
	u.Trusted = &Account{User: u.Commands.Everything()}
	if o.Password != "" {
		hash := acl.HashOf([]byte(o.Password))
		u.requirePass = &hash
	}
	last, err := Read(o.File, o.Keys)
	u.file, u.position = newFile(o.File, o.Keys, last), position{known: last.Users != nil, group: o.Group}
	u.wasRestricted = last.OwnDefault
	if err != nil {
		u.logger.Error("cannot read the users file; logins are refused until this node has caught up with the log", "file", o.File, "error", err)
		last.Users = denyAll
	} else if err := u.file.rekey(); err != nil {
		u.logger.Warn("cannot encrypt the users file with the first key", "file", o.File, "error", err)
	}
	u.table.Store(&Table{owner: u})
	u.publishLocked(last.Users)
	return u
}

// Update records the state machine's users. During log replay, a revision older than the list in
// effect is recorded but does not take effect.
func (u *Users) Update(from *system.Users) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.machineUsers = from; u.CaughtUp() || from.Rev() >= u.Revision() {
		u.publishLocked(from)
	}
}

// MarkCaughtUp makes the state machine's users authoritative. Call it after a read barrier.
func (u *Users) MarkCaughtUp() {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.position.known = true
	if u.publishLocked(u.machineUsers); !u.CaughtUp() {
		close(u.caughtUpCh)
		u.notify()
	}
}

// publishLocked puts raw, the node's standing and its restrictions into effect, if any has changed.
func (u *Users) publishLocked(raw *system.Users) {
	old, next := u.Table(), &Table{owner: u, raw: raw, standing: u.position.standing(raw.Rev()), group: u.position.group}
	next.retired, next.restrictions = u.position.membership == api.IsRetired, u.restrictions
	next.diverged = u.position.divergence != api.NotDiverged
	if next.edits = u.edits; next.edits != nil && next.standing == Serving {
		next.standing, next.editing = Unknown, true
	}
	moved := old.edits != next.edits || old.editing != next.editing || old.standing != next.standing || old.diverged != next.diverged || old.group != next.group || old.IsCopy() != next.IsCopy()
	if old.raw == raw && !moved && old.restrictions == next.restrictions {
		return
	}
	if u.changedNames == nil {
		u.changedNames = make(map[string]bool)
	}
	for user := range old.raw.Diff(raw) {
		u.changedNames[user.Name] = true
	}
	if old.restrictions != next.restrictions {
		u.changedNames[Default] = true
	}
	u.changedAll = u.changedAll || moved
	u.table.Store(next)
	u.notify()
}

// TakeChanged returns the names of the users that have changed since the last call. all is set if the node's
// standing has changed, which concerns every user.
func (u *Users) TakeChanged() (names []string, all bool) {
	u.mu.Lock()
	names, all = slices.Collect(maps.Keys(u.changedNames)), u.changedAll
	u.changedNames, u.changedAll = nil, false
	u.mu.Unlock()
	for _, name := range names {
		u.Table().Get(name) // updates the cache, so that the time of a login does not reveal whether the user exists
	}
	return names, all
}

func (u *Users) notify() {
	select {
	case u.changed <- struct{}{}:
	default:
	}
}

// CaughtUp reports whether MarkCaughtUp has been called.
func (u *Users) CaughtUp() bool {
	select {
	case <-u.caughtUpCh:
		return true
	default:
		return false
	}
}

// Await blocks until the state machine has caught up or ctx is done.
func (u *Users) Await(ctx context.Context) {
	select {
	case <-u.caughtUpCh:
	case <-ctx.Done():
	}
}

// Changed returns a channel that is signaled after each change. It supports a single receiver.
func (u *Users) Changed() <-chan struct{} { return u.changed }

// IsCurrent reports whether t is still the effective table.
func (u *Users) IsCurrent(t *Table) bool { return u.table.Load() == t }

// Revision returns the revision of the effective users.
func (u *Users) Revision() uint64 { return u.Table().Revision() }

// Table returns the effective users.
func (u *Users) Table() *Table { return u.table.Load() }
