package cold

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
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
