package users

import (
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/server/internal/acl"
)

// Source is the part of a node's configuration that defines a user.
type Source uint8

// The sources.
const (
	NoSource  Source = iota
	Directive        // a user directive
	ACLFile
)

// Define adds a user from the node's configuration. Like Options.Password, the definition applies
// on this node until the log has a record of the user. Define must be called before any client
// connects.
func (u *Users) Define(user *acl.User, from Source) error {
	name := user.Name
	if err := acl.CheckName(name); err != nil {
		return err
	}
	user = u.WithRequirePass(user)
	u.cacheMu.Lock()
	defer u.cacheMu.Unlock()
	if u.defined[name] != nil {
		return errors.New("the user is defined twice")
	}
	u.defined[name] = u.configuredAccount(user)
	u.defined[name].defined, u.defined[name].source = true, from
	u.Table().defaultAccount.Store(nil)
	return nil
}

// Configured returns the default user and all other users of the node's configuration, whether or not they apply.
func (u *Users) Configured() map[string]*acl.User {
	all := map[string]*acl.User{Default: u.OwnDefault().User}
	u.cacheMu.Lock()
	defer u.cacheMu.Unlock()
	for name, a := range u.defined {
		all[name] = a.User
	}
	return all
}

// SourceOf returns where the node's configuration defined a user at startup, whether or not that
// definition applies.
func (u *Users) SourceOf(name string) Source {
	u.cacheMu.Lock()
	defer u.cacheMu.Unlock()
	if a := u.defined[name]; a != nil {
		return a.source
	}
	return NoSource
}

// FileNames returns the names that the ACL file had at startup.
func (u *Users) FileNames() (names []string) {
	u.cacheMu.Lock()
	defer u.cacheMu.Unlock()
	for name, a := range u.defined {
		if a.source == ACLFile {
			names = append(names, name)
		}
	}
	return names
}

func (u *Users) configuredAccount(user *acl.User) *Account {
	return &Account{owner: u, User: user, record: system.User{Name: user.Name, Rules: strings.Join(user.Stored(), "\n")}, tag: system.Tag(user.Name)}
}

// Defined reports whether the node's configuration defines the user. Deleting the record of such a
// user would make the definition apply again; see Tombstone.
func (a *Account) Defined() bool { return a != nil && a.defined }

// Unlogged is Table.Unlogged for the effective users.
func (u *Users) Unlogged() []system.User { return u.Table().Unlogged() }

// Unlogged returns the users that only --requirepass or Define has configured, ordered by name.
func (t *Table) Unlogged() (list []system.User) {
	u := t.owner
	u.cacheMu.Lock()
	defer u.cacheMu.Unlock()
	names := slices.Collect(maps.Keys(u.defined))
	if u.requirePass != nil && u.defined[Default] == nil {
		names = append(names, Default)
	}
	names = slices.DeleteFunc(names, t.Logged)
	slices.Sort(names)
	for _, name := range names {
		if a := t.configuredLocked(name); a != nil {
			list = append(list, a.record)
		} else if t.raw != denyAll {
			u.warnLocked("configured user is ignored because the home group does not have it; create it with ACL SETUSER", name)
		}
	}
	return list
}

// OwnDefault returns the default user of the node's configuration, whether or not the log overrides it.
func (u *Users) OwnDefault() *Account {
	u.cacheMu.Lock()
	defer u.cacheMu.Unlock()
	return u.Table().configuredLocked(Default)
}

// configuredLocked returns the account that applies unless the log has the user, or nil. A group other than the
// home group has no users of its own. Its configuration can still restrict an open default user.
func (t *Table) configuredLocked(name string) *Account {
	u := t.owner
	switch a := u.defined[name]; {
	case name != Default && (t.IsCopy() || t.raw == denyAll):
		return nil
	case name != Default || a != nil:
		return a
	case u.initialDefault == nil:
		u.initialDefault = u.configuredAccount(u.UndefinedDefault())
	}
	return u.initialDefault
}

// UndefinedDefault returns the default user of a configuration that does not define one. It has Options.Password.
func (u *Users) UndefinedDefault() *acl.User { return u.WithRequirePass(u.Commands.DefaultUser()) }

// WithRequirePass gives Options.Password to a default user that has the rule nopass. It returns any other user unchanged.
// Redis ignores requirepass then, but ACL SAVE writes that rule for an open node, and the node would stay open.
func (u *Users) WithRequirePass(user *acl.User) *acl.User {
	if u.requirePass != nil && user.Name == Default && user.NoPass() {
		user, _ = user.Modify([]string{"resetpass", "#" + u.requirePass.String()}) // these rules are always valid
	}
	return user
}

// warnLocked logs a message once per user.
func (u *Users) warnLocked(message, user string, attrs ...any) {
	if !u.warned[message+user] {
		u.warned[message+user] = true
		u.logger.With("user", user).Warn(message, attrs...)
	}
}
