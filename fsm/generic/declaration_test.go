package generic_test

import (
	"testing"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/generic"
	"github.com/raftkv/raftkv/fsm/types"
	"github.com/raftkv/raftkv/resp/spec"
)

// TestDeclarationsAreConsistent checks invariants that the compiler cannot.
func TestDeclarationsAreConsistent(t *testing.T) {
	// spec.NewTable panics on bad syntax and duplicates. Call All twice to check that it is
	// repeatable.
	generic.All(types.Table())
	spec.NewTable(generic.All(types.Table()), func(c *command.Command) *spec.Command { return &c.Command })
	for _, c := range flat(generic.All(types.Table())) {
		handlers := 0
		for _, set := range []bool{c.Read != nil, c.Write != nil, c.Script != nil, c.Plain != nil, c.InMachine, len(c.Sub) > 0} {
			if set {
				handlers++
			}
		}
		if handlers != 1 {
			t.Errorf("%s has %d handlers", c.FullName(), handlers)
		}
		if len(c.Subcommands) != len(c.Sub) {
			t.Errorf("%s: %d declared subcommands, %d with handlers", c.FullName(), len(c.Subcommands), len(c.Sub))
		}
		if c.Summary == "" || c.Since == "" || c.Cost == "" || c.Group == "" {
			t.Errorf("%s: a field of its documentation is empty", c.FullName())
		}
	}
}

// flat lists commands, each followed by its subcommands.
func flat(commands []command.Command) []command.Command {
	var all []command.Command
	for _, c := range commands {
		all = append(append(all, c), c.Sub...)
	}
	return all
}
