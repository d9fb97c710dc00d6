package events

import "testing"

func TestRedactOmitsMarkOfAdoptedUser(t *testing.T) {
	if got, want := redact("as-given\noff\non\n#0123\n+@all"), "on #(redacted) +@all"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
