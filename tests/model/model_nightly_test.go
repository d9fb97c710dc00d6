//go:build nightly

package model

import (
	"testing"
)

// These clauses are implied by other clauses; see DESIGN.md.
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
