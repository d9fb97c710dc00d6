package users

import (
	"errors"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/server/acl"
)

// Define adds a user from the node's configuration. Like Options.Password, the definition applies
// on this node until the log has a record of the user. Define must be called before any client
// connects.
func (u *Users) Define(name string, rules []string) error {
	if err := acl.CheckName(name); err != nil {
		return err
	}
	user, err := u.Commands.NewUser(name).Modify(rules)
	if err != nil {
		return err
	}
	u.buildMu.Lock()
	defer u.buildMu.Unlock()
	if u.defined[name] != nil {
		return errors.New("the user is defined twice")
	}
	if u.defined == nil {
		u.defined = make(map[string]*Account)
	}
	u.defined[name], u.table = &Account{User: user, defined: true}, nil
	return nil
}

// Unlogged returns the users that --requirepass or Define has configured, and that the state machine lacks.
func (u *Users) Unlogged() (list []system.User) {
	u.mu.Lock()
	logged := u.machineUsers
	u.mu.Unlock()
	add := func(user *acl.User) {
		if _, ok := logged.Get(user.Name); !ok {
			list = append(list, system.User{Name: user.Name, Rules: strings.Join(user.Stored(), "\n")})
		}
	}
	u.buildMu.Lock()
	defer u.buildMu.Unlock()
	if u.requirePass != nil && u.defined[Default] == nil {
		add(u.defaultUser())
	}
	for _, a := range u.defined {
		add(a.User)
	}
	return list
}

// defaultUser returns the default user that applies unless the log or Define has one.
func (u *Users) defaultUser() *acl.User {
	user := u.Commands.DefaultUser()
	if u.requirePass != nil {
		user, _ = user.Modify([]string{"resetpass", "#" + u.requirePass.String()}) // these rules are always valid
	}
	return user
}

// Defined reports whether the node's configuration defines the user. Such a user cannot be deleted,
// because the definition would apply again.
func (a *Account) Defined() bool { return a != nil && a.defined }

// addDefinedLocked adds the configured users that the log has no record of. The caller holds
// u.buildMu.
func (u *Users) addDefinedLocked(t *Table) {
	for name, configured := range u.defined {
		logged := t.byName[name]
		if logged == nil {
			t.byName[name] = configured
		} else if key := "definition of " + name; !u.warned[key] && !slices.Equal(logged.Rules(), configured.Rules()) {
			u.warned[key] = true
			u.logger.Warn("configured user is ignored because the cluster already defines it; change it with ACL SETUSER", "user", name)
		}
	}
}
