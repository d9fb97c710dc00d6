package users

import (
	"errors"
	"slices"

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
