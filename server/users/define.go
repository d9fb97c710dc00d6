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
	u.cacheMu.Lock()
	defer u.cacheMu.Unlock()
	if u.defined[name] != nil {
		return errors.New("the user is defined twice")
	}
	u.defined[name] = u.configuredAccount(user)
	u.hasDefinitions.Store(true)
	u.defined[name].defined, u.defined[name].source = true, from
	u.Table().defaultAccount.Store(nil)
	return nil
}

// MarkACLFile records that the node has an ACL file, even if that is empty.
func (u *Users) MarkACLFile() { u.hasDefinitions.Store(true) }

// HasDefinitions reports whether the node has an ACL file or a user directive.
func (u *Users) HasDefinitions() bool { return u.hasDefinitions.Load() }

// Own returns a user as the node's configuration defines it, whether or not that applies, or nil.
func (u *Users) Own(name string) *Account {
	if name == Default {
		return u.OwnDefault()
	}
	u.cacheMu.Lock()
	defer u.cacheMu.Unlock()
	return u.defined[name]
}

// Configured returns the default user and all other users of the node's configuration.
func (u *Users) Configured() []system.User {
	list := []system.User{u.OwnDefault().record}
	u.cacheMu.Lock()
	defer u.cacheMu.Unlock()
	for name, a := range u.defined {
		if name != Default {
			list = append(list, a.record)
		}
	}
	return list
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
		user := u.Commands.DefaultUser()
		if u.requirePass != nil {
			user, _ = user.Modify([]string{"resetpass", "#" + u.requirePass.String()}) // these rules are always valid
		}
		u.initialDefault = u.configuredAccount(user)
	}
	return u.initialDefault
}

// warnIfOverriddenLocked warns if a logged user contradicts the node's configuration.
func (u *Users) warnIfOverriddenLocked(logged *Account) {
	if a := u.defined[logged.Name]; a != nil && !slices.Equal(logged.Rules(), a.Rules()) {
		u.warnLocked("configured user is ignored because the cluster already defines it; change it with ACL SETUSER or ACL LOAD", a.Name)
	}
	if logged.Name == Default && u.requirePass != nil && !slices.Contains(logged.Passwords(), *u.requirePass) {
		u.warnLocked("--requirepass is ignored because the cluster already defines the default user; change its password with CONFIG SET requirepass or ACL SETUSER default", Default)
	}
}

// warnLocked logs a message once per user.
func (u *Users) warnLocked(message, user string, attrs ...any) {
	if !u.warned[message+user] {
		u.warned[message+user] = true
		u.logger.With("user", user).Warn(message, attrs...)
	}
}
