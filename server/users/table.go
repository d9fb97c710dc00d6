package users

import (
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/raftkv/raftkv/cluster/secret"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/server/internal/acl"
)

// Tombstone is the rules of a user that is deleted, although an ACL file may still define it. Older
// binaries read it as a disabled user without permissions. No other user has these rules.
const Tombstone = "reset"

// Table is an immutable set of users at one revision, with the node's standing at that time.
type Table struct {
	owner    *Users
	raw      *system.Users
	standing Standing
	group    string
	retired  bool
	diverged bool

	restrictions Restrictions

	edits   *pendingEdits // nil if there are none
	editing bool          // see IsEditing

	findAdmins sync.Once
	admins     []secret.Hash // caches Logins.Admins

	defaultAccount atomic.Pointer[Account] // caches Default
}

// Standing returns the node's standing.
func (t *Table) Standing() Standing { return t.standing }

// IsRetired reports whether a promotion is the reason for the standing Removed.
func (t *Table) IsRetired() bool { return t.retired }

// IsDiverged reports whether the node's state or history differs from its cluster's. If only the state does, the node
// still knows the users, and may be Serving.
func (t *Table) IsDiverged() bool { return t.diverged }

// Group returns the name of the node's group, or "" for the home group.
func (t *Table) Group() string { return t.group }

// IsCopy reports whether the users are a copy of the home group's.
func (t *Table) IsCopy() bool { return t.group != "" && t.Revision() > 0 }

// Revision returns the table's revision.
func (t *Table) Revision() uint64 { return t.raw.Rev() }

// Get returns the named user, or nil.
func (t *Table) Get(name string) *Account {
	if name == Default {
		return t.Default()
	}
	return t.loadEdited(name)
}

// Default returns the default user, which always exists.
func (t *Table) Default() *Account {
	a := t.defaultAccount.Load()
	if a == nil {
		a = t.loadEdited(Default)
		t.defaultAccount.Store(a)
	}
	return a
}

// Login checks a user name and password in constant time.
func (t *Table) Login(user, password []byte) (*Account, bool) {
	a := t.Get(string(user))
	var known *acl.User
	if a != nil {
		known = a.User
	}
	return a, known.Matches(password)
}

// load parses a user's rules, unless the owner has cached the result.
func (t *Table) load(name string) *Account {
	u := t.owner
	record, logged := t.raw.Get(name)
	u.cacheMu.Lock()
	defer u.cacheMu.Unlock()
	a, configured := u.cache[name], t.configuredLocked(name)
	switch {
	case !logged:
		if delete(u.cache, name); name == Default {
			return t.restrict(configured)
		}
		return configured
	case record.Rules == Tombstone && name != Default:
		delete(u.cache, name)
		return nil
	case a == nil || a.record != record || a.defined != configured.Defined():
		user, err := u.Commands.Load(name, strings.Split(record.Rules, "\n"))
		if err != nil {
			u.warnLocked("user has ACL rules from a newer version; unknown rules grant no permissions", name, "error", err)
		}
		a = &Account{User: user, record: record, tag: system.Tag(name), logged: true, defined: configured.Defined()}
		if u.IsCurrent(t) && t.raw != denyAll {
			u.cache[name] = a
		}
	}
	return a
}

// Names returns the sorted user names.
func (t *Table) Names() []string {
	names := []string{Default}
	for _, user := range slices.Concat(t.raw.List(), t.Unlogged()) {
		if user.Rules != Tombstone && (t.edits == nil || t.Get(user.Name) != nil) {
			names = append(names, user.Name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// Record returns the named user as the replicated state has it. Its Rules are empty if it is not there.
func (t *Table) Record(name string) system.User {
	record, _ := t.raw.Get(name)
	record.Name = name
	return record
}

// Logged reports whether the replicated state has the named user, or its Tombstone.
func (t *Table) Logged(name string) bool { return t.Record(name).Rules != "" }

// NumLogged returns the number of user records in the replicated state.
func (t *Table) NumLogged() int { return t.raw.Len() }

// Account is a user at one revision.
type Account struct {
	*acl.User
	record  system.User // for a configured user, the record that adopting it would create
	tag     uint64
	logged  bool
	defined bool   // see Defined
	source  Source // set only in Users.defined
	owner   *Users // set unless logged is
	// inherited marks a default user that Restrictions have changed. If they have disabled it, locked is set too.
	inherited, locked bool
}

// Locked reports whether the default user is disabled because the node cannot learn its cluster's password.
func (a *Account) Locked() bool { return a.locked }

// With returns a copy of the account with different rules.
func (a *Account) With(user *acl.User) *Account {
	next := *a
	next.User = user
	return &next
}

// Same reports whether a and b are revisions of the same user. A user that was deleted and
// recreated is a different user. The default user and configured users keep their identity when they are logged.
func (a *Account) Same(b *Account) bool {
	return b != nil && a.Name == b.Name && a.Continues(b.record.Born)
}

// Born returns the revision that created the user, which is the same in all groups.
func (a *Account) Born() uint64 { return a.record.Born }

// Continues reports whether the account is the user of its name that was created at the given revision.
func (a *Account) Continues(born uint64) bool {
	return a.record.Born == born || a.Name == Default || a.defined
}

// Stamp identifies this revision of the user to the leader.
func (a *Account) Stamp() system.Stamp {
	record := a.record
	if a.owner != nil { // the stamp must survive the user's adoption
		record = a.owner.adoption(record)
	}
	s := record.Stamp(a.logged)
	s.Anonymous = !a.logged && a.Name == Default && a.Open()
	return s
}

// Tag returns the system.Tag of the user.
func (a *Account) Tag() uint64 { return a.tag }
