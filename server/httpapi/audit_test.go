package httpapi

import (
	"slices"
	"testing"
)

func TestOnlyTheseRoutesAreNotAudited(t *testing.T) {
	var got []string
	for _, to := range new(Server).makeRoutes() {
		if to.public || to.audit != recorded {
			got = append(got, to.path)
		}
	}
	want := []string{"/join", "/leave", "/status", "/healthz", "/readyz", "/safe-to-stop", "/metrics"} // the first two record themselves
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
