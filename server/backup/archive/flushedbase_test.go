package archive

import (
	"strings"
	"testing"
)

// A base at the index of a destructive command already shows the command's effect.
func TestBaseCannotUndoItsOwnEntry(t *testing.T) {
	for files, want := range map[string]string{
		"b2 2-11 b11":     "n=10.",
		"b2! 2-11 b11":    `the state before "FLUSHALL" at index 11`,
		"b2 2-5 7-11 b11": `the state before "FLUSHALL" at index 11`,
	} {
		h := newHistory(t)
		h.add(proposal("FLUSHALL"))
		if got := counter(t, h.write(files), Target{Index: 11}); !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want %q", files, got, want)
		}
	}
}
