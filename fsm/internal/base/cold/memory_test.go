package cold

import (
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestReadersWaitForMemory(t *testing.T) {
	for _, tt := range []struct {
		name string
		read func(s *Store, hold func())
		want int64
	}{
		{"small values", func(s *Store, hold func()) { s.Reserve(smallRead, hold) }, 100},
		{"large values", func(s *Store, hold func()) { s.Reserve(MaxSize, hold) }, 2},
		{"above the limit", func(s *Store, hold func()) { s.Reserve(minCache, hold) }, 1},
		{"commands", func(s *Store, hold func()) {
			var r Reads
			defer r.Release()
			for range 10 {
				r.Use(s, smallRead)
				s.Reserve(MaxSize, func() {})
			}
			hold()
		}, 4},
	} {
		s := newTestStore()
		synctest.Test(t, func(t *testing.T) {
			var running atomic.Int64
			done := make(chan struct{})
			defer close(done) // synctest fails unless all readers then finish
			for range 100 {
				go tt.read(s, func() {
					running.Add(1)
					<-done
				})
			}
			if synctest.Wait(); running.Load() != tt.want {
				t.Errorf("%s: %d readers at once, want %d", tt.name, running.Load(), tt.want)
			}
		})
	}
}

func TestHoldsWaitOnlyWhileOthersMakeProgress(t *testing.T) {
	s := newTestStore()
	synctest.Test(t, func(t *testing.T) {
		admit := func() (h *Hold, admitted bool) {
			h, r := new(Hold), new(Reads)
			r.Add(s, Request{Ref: Ref{Len: minCache / 3}})
			h.Admit(r)
			return h, !r.Empty()
		}
		var wg sync.WaitGroup
		for range 10 { // they take turns, and together far longer than the timeout
			wg.Go(func() {
				h, admitted := admit()
				if time.Sleep(stallTimeout / 3); !admitted {
					t.Error("a Hold gave up although others had ended")
				}
				h.Release()
			})
		}
		wg.Wait()
		stuck, _ := admit()
		if _, admitted := admit(); admitted {
			t.Error("two Holds exceed the limit")
		}
		stuck.Release()
		if _, admitted := admit(); !admitted {
			t.Error("the Hold that gave up has kept its place")
		}
	})
}
