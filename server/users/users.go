// Package users tracks the cluster's ACL users, which are replicated through the log. Until a node
// has caught up, it uses the users that were in effect when it last stopped. The package knows
// nothing about connections. server/acl/DESIGN.md explains how the log, the file and --requirepass
// interact.
package users

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/acl"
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

	// raw is the user list in effect. As long as this pointer is unchanged, a cached Table is still
	// valid, so commands need no lock.
	raw     atomic.Pointer[system.Users]
	changed chan struct{} // signaled after a change; capacity 1

	caughtUpCh chan struct{} // closed when the state machine has caught up

	mu           sync.Mutex
	machineUsers *system.Users // the state machine's users; guarded by mu
	caughtUp     bool          // the state machine has caught up; guarded by mu

	// buildMu is separate from mu so that the state machine never waits for a table to be built.
	buildMu sync.Mutex
	table   *Table              // the latest table; guarded by buildMu
	warned  map[string]bool     // warnings already logged; guarded by buildMu
	defined map[string]*Account // see Define; guarded by buildMu

	file      string        // path for Persist; empty disables it
	persisted *system.Users // content of the file; owned by Persist
}

// Options configures New.
type Options struct {
	Commands []spec.Command
	// Password is the default user's password until the log defines that user. Empty means none.
	Password string
	// File caches the last effective users across restarts. Empty disables the cache.
	File   string
	Logger *slog.Logger
}

// New returns a Users initialized from o.File.
func New(o Options) *Users {
	u := &Users{
		Commands: acl.NewCommands(o.Commands), Log: acl.NewLog(), logger: o.Logger, file: o.File,
		changed: make(chan struct{}, 1), caughtUpCh: make(chan struct{}), warned: make(map[string]bool),
	}
	u.Trusted = &Account{User: u.Commands.Everything()}
	if o.Password != "" {
		hash := acl.HashOf([]byte(o.Password))
		u.requirePass = &hash
	}
	last, err := read(o.File)
	if err != nil {
		u.logger.Error("cannot read the users file; logins are refused until this node has caught up with the log", "file", o.File, "error", err)
		last = denyAll
	}
	u.persisted = last
	u.raw.Store(last)
	return u
}

// Update records the state machine's users. During log replay, a revision older than the list in
// effect is recorded but does not take effect.
func (u *Users) Update(from *system.Users) {
	u.mu.Lock()
	u.machineUsers = from
	forward := u.caughtUp || from.Rev() >= u.raw.Load().Rev()
	if forward {
		u.raw.Store(from)
	}
	u.mu.Unlock()
	if forward {
		u.notify()
	}
}

// MarkCaughtUp makes the state machine's users authoritative. Call it once, when the state machine
// has caught up.
func (u *Users) MarkCaughtUp() {
	u.mu.Lock()
	u.caughtUp = true
	u.raw.Store(u.machineUsers)
	u.mu.Unlock()
	close(u.caughtUpCh)
	u.notify()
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
func (u *Users) IsCurrent(t *Table) bool { return u.raw.Load() == t.raw }

// Revision returns the revision of the effective users.
func (u *Users) Revision() uint64 { return u.raw.Load().Rev() }

// Table returns the effective users.
func (u *Users) Table() *Table {
	u.buildMu.Lock()
	defer u.buildMu.Unlock()
	if raw := u.raw.Load(); u.table == nil || u.table.raw != raw {
		u.table = u.buildLocked(raw)
	}
	return u.table
}

// buildLocked builds a table, reusing unchanged accounts. The caller holds u.buildMu.
func (u *Users) buildLocked(raw *system.Users) *Table {
	t := &Table{raw: raw, byName: make(map[string]*Account)}
	if raw != nil {
		for _, record := range raw.List {
			if u.table != nil {
				if have := u.table.byName[record.Name]; have != nil && have.record == record {
					t.byName[record.Name] = have
					continue
				}
			}
			t.byName[record.Name] = u.loadLocked(record)
		}
	}
	if raw != denyAll {
		u.addDefinedLocked(t)
	}
	if t.byName[Default] == nil {
		t.byName[Default] = &Account{User: u.defaultUser()}
	} else if u.requirePass != nil && raw != denyAll && t.Logged(Default) && !slices.Contains(t.byName[Default].Passwords(), *u.requirePass) && !u.warned[Default] {
		u.warned[Default] = true
		u.logger.Warn("--requirepass is ignored because the cluster already defines the default user; change its password with CONFIG SET requirepass or ACL SETUSER default")
	}
	return t
}

func (u *Users) loadLocked(record system.User) *Account {
	user, err := u.Commands.Load(record.Name, strings.Split(record.Rules, "\n"))
	if err != nil && !u.warned["rules of "+record.Name] {
		u.warned["rules of "+record.Name] = true
		u.logger.Warn("user has ACL rules from a newer version; unknown rules grant no permissions", "user", record.Name, "error", err)
	}
	return &Account{User: user, record: record, defined: u.defined[record.Name] != nil}
}

// Login checks a user name and password in constant time.
func (u *Users) Login(user, password []byte) (*Account, bool) {
	a := u.Table().Get(string(user))
	var known *acl.User
	if a != nil {
		known = a.User
	}
	return a, known.Matches(password)
}

// Table is an immutable set of users at one revision.
type Table struct {
	raw    *system.Users
	byName map[string]*Account
}

// Get returns the named user, or nil.
func (t *Table) Get(name string) *Account { return t.byName[name] }

// Default returns the default user, which always exists.
func (t *Table) Default() *Account { return t.byName[Default] }

// Names returns the sorted user names.
func (t *Table) Names() []string { return slices.Sorted(maps.Keys(t.byName)) }

// Revision returns the table's revision.
func (t *Table) Revision() uint64 { return t.raw.Rev() }

// Logged reports whether the named user is defined in the replicated state.
func (t *Table) Logged(name string) bool {
	_, ok := t.raw.Get(name)
	return ok
}

// Account is a user at one revision.
type Account struct {
	*acl.User
	record  system.User
	defined bool // see Defined
}

// With returns a copy of the account with different rules.
func (a *Account) With(user *acl.User) *Account {
	return &Account{User: user, record: a.record, defined: a.defined}
}

// Same reports whether a and b are revisions of the same user. A user that was deleted and
// recreated is a different user. The default user and configured users are never deleted.
func (a *Account) Same(b *Account) bool {
	return b != nil && a.Name == b.Name && (a.record.Born == b.record.Born || a.Name == Default || a.defined)
}
