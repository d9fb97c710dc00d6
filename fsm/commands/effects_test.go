package commands

import (
	"slices"
	"strings"
	"testing"
)

// TestEveryWriteSaysItsEffects fails for a new command that writes, until effects.go has it.
func TestEveryWriteSaysItsEffects(t *testing.T) {
	// The Machine runs these. Their effects are those of the commands that they run, or what they
	// change of the libraries. Scripts and sessions are not exported.
	machines := []string{"EVAL", "EVALSHA", "FCALL", "FUNCTION", "SCRIPT", NameFence, NameOnce, NameSession, NameImport}
	var writes []string
	for _, top := range All() {
		for _, c := range append(top.Sub, top) {
			switch _, known := c.Effect(); {
			case c.Write != nil && !known:
				t.Errorf("%s writes: add it to the table in effects.go", c.FullName())
			case c.Write != nil:
				writes = append(writes, top.Name)
			case (c.Own || c.Script != nil && !c.Reads) && !slices.Contains(machines, top.Name):
				t.Errorf("%s writes in the Machine: see that the journal gets its effects, and name it here", c.FullName())
			}
		}
	}
	seen := map[string]bool{}
	for _, row := range effects {
		for name := range strings.FieldsSeq(row.names) {
			if !slices.Contains(writes, name) || seen[name] {
				t.Errorf("%s is in the table twice, or is no command that writes", name)
			}
			seen[name] = true
		}
	}
}
