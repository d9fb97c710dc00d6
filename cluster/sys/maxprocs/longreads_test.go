package maxprocs

import (
	"testing"
	"testing/synctest"
)

func TestLongReadsTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &ReadScheduler{running: make(chan struct{}, 1)}
		s.BeginLong()
		go s.BeginLong()
		if synctest.Wait(); governor.holds.Load() != 1 {
			t.Errorf("%d long reads run, want 1", governor.holds.Load())
		}
		s.EndLong()
		if synctest.Wait(); governor.holds.Load() != 1 {
			t.Errorf("%d long reads run after the first has ended, want 1", governor.holds.Load())
		}
		s.EndLong()
	})
}

func TestLongReadEnablesAllPs(t *testing.T) {
	s := NewReadScheduler()
	testGovern(t, func() {
		s.BeginLong()
		s.EndLong()
	})
}
