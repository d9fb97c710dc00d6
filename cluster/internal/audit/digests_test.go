package audit

import (
	"context"
	"errors"
	"testing"

	"github.com/raftkv/raftkv/fsm"
)

// Only the newest queued digest is computed; waiters for older ones get an error.
func TestOnlyNewestDigestIsComputed(t *testing.T) {
	m := fsm.New()
	var work func()
	ds := NewDigests(t.Context(), func(run func()) { work = run })
	for _, nonce := range []string{"old", "new"} {
		ds.Take(nonce, m.Snapshot())
	}
	work()
	if _, err := ds.Find("old").Await(t.Context()); !errors.Is(err, ErrNoDigest) {
		t.Errorf("the older one: %v, want none", err)
	}
	first, err := ds.Find("new").Await(t.Context())
	if err != nil || len(first) != 64 {
		t.Errorf("the newest: %q, %v", first, err)
	}
	ds.Take("again", m.Snapshot())
	work()
	if again, err := ds.Find("again").Await(t.Context()); err != nil || again != first {
		t.Errorf("the same state again: %q, %v, want %q", again, err, first)
	}
	if ds.Find("never") != nil {
		t.Error("found a digest for an unknown nonce")
	}
}

// A stopping node computes no digests.
func TestDigestEndsWithTheNode(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	ds := NewDigests(ctx, func(run func()) {
		cancel()
		go run()
	})
	ds.Take("nonce", fsm.New().Snapshot())
	if _, err := ds.Find("nonce").Await(t.Context()); !errors.Is(err, ErrNoDigest) {
		t.Errorf("%v, want none", err)
	}
}
