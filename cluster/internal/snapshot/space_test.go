package snapshot

import (
	"syscall"
	"testing"
	"time"
)

func TestAppendsDoNotAwaitRetriedSnapshot(t *testing.T) {
	s := &Snapshotter{Stats: new(Stats)}
	s.Stats.Writing.Add(1)
	for _, previous := range []error{syscall.ENOSPC, nil} {
		s.Stats.attempted(previous)
		if got, want := s.Writing(), previous == nil; got != want {
			t.Errorf("after an attempt with error %v: Writing() = %v, want %v", previous, got, want)
		}
	}
}

func TestSpaceBackoff(t *testing.T) {
	for failures, want := range map[int]time.Duration{0: 10 * time.Second, 1: 10 * time.Second, 3: 40 * time.Second, 100: 320 * time.Second} {
		if got := spaceBackoff(failures); got != want {
			t.Errorf("spaceBackoff(%d) = %v, want %v", failures, got, want)
		}
	}
}
