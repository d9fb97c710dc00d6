package pipeline

import (
	"cmp"
	"errors"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/users"
)

// CallerPrefix returns the arguments that precede a user's forwarded command, which must not run a script.
func CallerPrefix(decl *spec.Command, a *users.Account) [][]byte {
	var caller api.Script
	if needsUserName(decl) {
		caller.User = []byte(a.Name)
	}
	if decl.ChecksPrefixes {
		caller.Permissions = a.Permissions().Encode()
	}
	return encodeCommand(nil, &caller)
}

// Prepare calls borrow for the session of a command that is about to be added, unless the command belongs to another
// group. An error that clients retry also fails the slot in the rest of the pipeline, to keep the order.
func (b *Batch) Prepare(decl *spec.Command, args [][]byte, borrow func() error) error {
	b.Flush()
	var scope spec.Scope
	if err := scope.Add(decl, args); err != nil {
		return err
	}
	if !scope.Keyed {
		return borrow()
	}
	if err := cmp.Or(b.refusedSlots[scope.Slot], b.CheckQueued(decl, args)); b.Passes(err) {
		return nil
	} else if err != nil {
		return err
	}
	err := borrow()
	if err != nil && !errors.Is(err, resp.ErrNoSession) {
		b.refuseSlot(scope.Slot, err)
	}
	return err
}
