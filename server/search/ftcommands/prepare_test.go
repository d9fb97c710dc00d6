package ftcommands

import (
	"slices"
	"testing"

	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/server/session"
)

// The state machine marks a command as Prepared, and this package supplies the work. The two must agree.
func TestPreparationsMatchDeclarations(t *testing.T) {
	m := fsm.New()
	list := New(&session.Shared{Machine: m}).Preparations()
	for _, decl := range m.Specs() {
		got := slices.ContainsFunc(list, func(p session.Preparation) bool { return p.Name == decl.Name && p.Before != nil })
		if got != decl.Prepared {
			t.Errorf("%s has a Preparation: got %v, want %v", decl.Name, got, decl.Prepared)
		}
	}
}
