package pipeline

import (
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/internal/catalog"
	"github.com/raftkv/raftkv/server/observe/events"
)

// attributeFlushes adds the client's user and address to the destructive commands that the batch
// ran. It costs one atomic load unless such a command was applied while the batch was in flight.
func (b *Batch) attributeFlushes() {
	if !b.writes || b.cfg.Events.LastFlush() <= b.flushBefore || b.Identity.Trusted() {
		return
	}
	claim := events.Claim{Kind: events.Destructive, After: b.flushBefore, Address: events.Address(b.Session.Context(), b.Info.Addr())}
	attribute := func(decl *spec.Command, args [][]byte, user string) {
		if mayFlush(decl) {
			claim.Subject, claim.User = events.Command(args), user
			b.cfg.Events.Attribute(claim)
		}
	}
	for i := range b.items {
		switch it := &b.items[i]; {
		case it.refused, it.aborted:
		case it.txn != nil:
			for q, account := range it.txn.withAccounts(b.Identity.Account()) {
				attribute(q.Decl, q.Args, account.Name)
			}
		case it.decl != nil:
			attribute(it.decl, it.args, b.Identity.Account().Name)
		}
	}
}

// mayFlush reports whether the item can cause an fsm.Flush.
func (it *item) mayFlush() bool {
	if it.txn == nil {
		return it.decl != nil && mayFlush(it.decl)
	}
	for _, q := range it.txn.dataCommands {
		if mayFlush(q.Decl) {
			return true
		}
	}
	return false
}

// mayFlush reports whether a command can cause an fsm.Flush.
func mayFlush(decl *spec.Command) bool {
	bare, _ := decl.Bare()
	switch bare.Name {
	case "FLUSHALL", "FLUSHDB", "SWAPDB":
		return true
	case "FLUSH", "DELETE", "RESTORE":
		return bare.Container == "FUNCTION"
	}
	return bare.Purges || bare.Container == "RAFT.IMPORT" || catalog.RunsScript(decl)
}
