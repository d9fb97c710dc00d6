package pipeline

import (
	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/internal/catalog"
	"github.com/raftkv/raftkv/server/users"
)

// UseSettings adopts the cluster's settings. It is safe for concurrent use.
func (c *Config) UseSettings(s *system.State) {
	on, set := s.Override(system.AuditScripts)
	c.auditScripts.Store(on != 0 || !set && c.AuditLog != nil)
}

// needsOrigin reports whether the log entry must name the client of a command, for the audit logs of all members.
func (b *Batch) needsOrigin(decl *spec.Command) bool {
	if decl.Kind != spec.Write {
		return false
	}
	bare, _ := decl.Bare()
	switch bare.Group {
	case spec.Scripting:
		return bare.Container == "FUNCTION" || b.cfg.auditScripts.Load() && catalog.RunsScript(bare) && catalog.Modifies(bare)
	case spec.RaftGroup:
		return bare.Container == "RAFT.IMPORT" || bare.Purges
	case spec.Server:
		return bare.IsFlush() || bare.Name == "SWAPDB"
	case spec.Search:
		return bare.DefinesIndex()
	}
	return bare.Purges
}

// withOrigin adds the client to c, which may be nil. a runs the command, which is data command k of a forwarded request.
func (b *Batch) withOrigin(c *api.Script, a *users.Account, k int) *api.Script {
	if c == nil {
		c = new(api.Script)
	}
	c.Origin = &entry.Origin{User: b.originUser(a, k), Address: b.Identity.Address()}
	return c
}

// originUser returns the user on whose behalf a runs data command k.
func (b *Batch) originUser(a *users.Account, k int) string {
	if k < len(b.ForwardedUsers) {
		return b.ForwardedUsers[k]
	}
	return a.Name
}

// originUsers returns the user of each of an item's data commands, and the name of the first command that needs an origin.
// The name is empty if none does.
func (b *Batch) originUsers(it *item) (names []string, command string) {
	add := func(decl *spec.Command, a *users.Account) {
		if names = append(names, b.originUser(a, len(names))); command == "" && b.needsOrigin(decl) {
			bare, _ := decl.Bare()
			command = bare.FullName()
		}
	}
	if it.txn == nil {
		add(it.decl, b.Identity.Account())
		return names, command
	}
	for q, account := range it.txn.withAccounts(b.Identity.Account()) {
		add(q.Decl, account)
	}
	return names, command
}
