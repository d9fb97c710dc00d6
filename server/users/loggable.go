package users

import (
	"cmp"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/server/internal/acl"
)

// loggable returns the rules of a configured user in the form that the log may hold at the current cluster version.
func (u *Users) loggable(rules string) string {
	return acl.StoredAt(cmp.Or(u.version.Load(), feature.Newest), rules)
}
