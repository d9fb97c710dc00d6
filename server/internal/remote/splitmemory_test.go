package remote

import (
	"context"
	"testing"
	"time"

	"github.com/raftkv/raftkv/resp/request"
)

func TestSplitCommandIsEvictedOnlyIfItsClientStalls(t *testing.T) {
	const limit = 2 * unchargedSplits
	now := time.Unix(1000, 0)
	budget := request.NewLargeCommandMemory(limit, func() time.Time { return now })
	var m splitMemory
	if err := m.reserve(t.Context(), budget, func() {}, limit); err != nil {
		t.Fatal(err)
	}
	evictedAfter := func(wait time.Duration, what string, want bool) {
		t.Helper()
		now = now.Add(wait)
		impatient, cancel := context.WithCancel(t.Context())
		cancel()
		if got := budget.NewReservation(nil).Await(impatient, 1, 1); got != want {
			t.Fatalf("evicted after %v of waiting for %s: %v, want %v", wait, what, got, want)
		}
	}
	evictedAfter(time.Minute, "a group", false)
	_ = m.awaitClient(func() error {
		evictedAfter(6*time.Second, "the client", false)
		return nil
	})
	evictedAfter(time.Minute, "the next group", false)
	_ = m.awaitClient(func() error {
		evictedAfter(6*time.Second, "the client again", true)
		return nil
	})
}
