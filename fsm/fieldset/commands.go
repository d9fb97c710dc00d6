package fieldset

import (
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

// Container declares the parent of Commands, and of the data command that uses fieldsets.
var Container = spec.Command{
	Name: "HIMPORT", Group: spec.Hash, Categories: spec.CatHash, Since: "8.10.0", Cost: "Depends on subcommand.",
	Summary: "A container for the commands that create many hashes with the same fields.",
}

// A Handler runs a command on a Table. The arity has been checked, and w may be nil.
type Handler func(t *Table, args [][]byte, w *resp.Writer) error

// A Command is a subcommand of Container that changes a Table.
type Command struct {
	spec.Command
	Run Handler
}

// Commands returns the commands that change a Table.
func Commands() []Command { return []Command{declDiscard, declDiscardAll, declPrepare} }

var toAllShards = []string{"request_policy:all_shards"}

var declDiscard = Command{
	Command: spec.Command{
		Name: "DISCARD", Syntax: "fieldset-name", Group: spec.Hash, Tips: toAllShards,
		Since: "8.10.0", Cost: "O(N) with N the number of fieldsets",
		Summary: "Removes one of this connection's fieldsets.",
	},
	Run: func(t *Table, args [][]byte, w *resp.Writer) error {
		if t.remove(args[2]) {
			w.Int(1)
		} else {
			w.Int(0)
		}
		return nil
	},
}

var declDiscardAll = Command{
	Command: spec.Command{
		Name: "DISCARDALL", Group: spec.Hash, Tips: toAllShards,
		Since: "8.10.0", Cost: "O(1)",
		Summary: "Removes all of this connection's fieldsets.",
	},
	Run: func(t *Table, _ [][]byte, w *resp.Writer) error {
		w.Int(int64(t.Len()))
		t.Clear()
		return nil
	},
}

var declPrepare = Command{
	Command: spec.Command{
		Name: "PREPARE", Syntax: "fieldset-name field [field ...]", Group: spec.Hash, Flags: spec.DenyOOM, Tips: toAllShards,
		Since: "8.10.0", Cost: "O(N log N) with N the number of fields",
		Summary: "Names a list of fields for this connection's HIMPORT SET commands.",
	},
	Run: func(t *Table, args [][]byte, w *resp.Writer) error {
		if err := t.define(args[2], args[3:]); err != nil {
			return err
		}
		w.OK()
		return nil
	},
}
