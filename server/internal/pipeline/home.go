package pipeline

import (
	"cmp"
	"errors"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

// CallerPrefix returns the arguments that precede a user's forwarded command, which must not run a script.
func CallerPrefix(decl *spec.Command, user string) [][]byte {
	if !needsUserName(decl) {
		return nil
	}
	return encodeCommand(nil, &api.Script{User: []byte(user)})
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
	if err := cmp.Or(b.refusedSlots[scope.Slot], b.CheckQueued(decl, args)); err != nil {
		return err
	}
	err := borrow()
	if err != nil && !errors.Is(err, resp.ErrNoSession) {
		b.refuseSlot(scope.Slot, err)
	}
	return err
}
