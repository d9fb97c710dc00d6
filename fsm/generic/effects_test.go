package generic_test

import (
	"slices"
	"testing"

	"github.com/raftkv/raftkv/fsm/generic"
	"github.com/raftkv/raftkv/fsm/types"
)

func TestEveryWriteDeclaresEffects(t *testing.T) {
	// fsm.Machine executes these commands and records their effects itself.
	inMachine := []string{"EVAL", "EVALSHA", "FCALL", "FUNCTION", "SCRIPT", generic.NameFence, generic.NameOnce, generic.NameSession, generic.NameImport}
	for _, top := range generic.All(types.Table()) {
		for _, c := range append(top.Sub, top) {
			switch _, declared := c.Effect(); {
			case c.Write != nil && !declared:
				t.Errorf("%s writes but declares no Effects", c.FullName())
			case c.Write == nil && c.Effects.Emit != nil:
				t.Errorf("%s declares Effects but has no Write handler", c.FullName())
			case (c.InMachine || c.Script != nil && !c.Reads) && !slices.Contains(inMachine, top.Name):
				t.Errorf("%s writes in the Machine; make sure its effects reach the backlog, then list it here", c.FullName())
			}
		}
	}
}
