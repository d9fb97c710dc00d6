package users

import (
	"slices"

	"github.com/raftkv/raftkv/cluster/secret"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/internal/acl"
)

// Logins reports with which logins a client may run join, the command that adds a node.
func (t *Table) Logins(join *spec.Command) secret.Logins {
	mayJoin := func(a *Account) bool { return a != nil && a.On() && a.Check(join, nil).Reason == acl.Allowed }
	admins := func() []secret.Hash {
		t.findAdmins.Do(func() {
			others := slices.DeleteFunc(t.Names(), func(name string) bool { return name == Default })
			for _, name := range append([]string{Default}, others...) {
				if a := t.Get(name); mayJoin(a) {
					for _, hash := range a.Passwords() {
						t.admins = append(t.admins, hash)
					}
				}
			}
		})
		return t.admins
	}
	return secret.Logins{Open: t.Default().Open() && mayJoin(t.Default()), Admins: admins, Unsure: t.standing == Unknown}
}
