package audit

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/raftkv/raftkv/fsm"
)

// Only the newest queued digest is computed; waiters for older ones get an error.
func TestOnlyNewestDigestIsComputed(t *testing.T) {
	m := fsm.New()
	var work func()
	ds := NewDigests(t.Context(), func(run func()) { work = run }, noWrites)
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
	}, noWrites)
	ds.Take("nonce", fsm.New().Snapshot())
	if _, err := ds.Find("nonce").Await(t.Context()); !errors.Is(err, ErrNoDigest) {
		t.Errorf("%v, want none", err)
	}
}

func noWrites() uint64 { return 0 }

func TestDigestIsThrottledWhileClientsWrite(t *testing.T) {
	index, now := uint64(7), time.Unix(1000, 0)
	load := writeLoad{applied: func() uint64 { return index }, now: func() time.Time { return now }}
	for i, step := range []struct {
		after   time.Duration
		entries uint64
		want    float64
	}{
		{0, 0, 0},
		{quietAfter, 1, 0},
		{quietAfter / 2, 0, 0},
		{quietAfter / 2, 0, 1},
		{time.Millisecond, 1, 0},
	} {
		now, index = now.Add(step.after), index+step.entries
		if got := load.urgency(); got != step.want {
			t.Errorf("step %d: urgency %v, want %v", i, got, step.want)
		}
	}
}
