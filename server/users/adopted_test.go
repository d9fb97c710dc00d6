package users

import "testing"

// Logs and snapshots hold the mark, so only a new cluster version may change it.
func TestMarkFormat(t *testing.T) {
	if got, want := mark("as-given\non\nnopass"), "as-given\noff\non\nnopass"; got != want || !isMarked(got) {
		t.Errorf("got %q, want %q", got, want)
	}
}
