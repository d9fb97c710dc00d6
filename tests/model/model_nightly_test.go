//go:build nightly

package model

import (
	"testing"
)

// Other clauses do the work of these. DESIGN.md says which.
func TestClausesThatOthersCover(t *testing.T) {
	for name, c := range map[string]Clause{"TermWaits": TermWaits, "OwnEntriesWait": OwnEntriesWait, "OneAppend": OneAppend} {
		t.Run(name, func(t *testing.T) {
			for _, m := range []Model{elections, changes} {
				m.Without = c
				expect(t, m, "")
			}
		})
	}
}
