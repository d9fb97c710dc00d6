package eviction

import (
	"math"
	"testing"

	"github.com/raftkv/raftkv/cluster/api"
)

func TestRestrict(t *testing.T) {
	cache := api.Budget{MaxMemory: 100, Threshold: 100, Evicts: true}
	for _, tt := range []struct {
		name           string
		in             api.Budget
		size, capacity int64
		victims        bool
		want           api.Budget
	}{
		{"no limits", api.Budget{}, 50, math.MaxInt64, false, api.Budget{}},
		{"far from the capacity", api.Budget{}, 1 << 30, 16 << 30, false, api.Budget{}},
		{"several copies might not fit", api.Budget{}, 1 << 30, 5 << 30, false, api.Budget{MaxMemory: 4 << 30, Threshold: 5 << 30, Capacity: 5 << 30}},
		{"a copy might not fit", api.Budget{}, 3 << 30, 8 << 30, false, api.Budget{MaxMemory: 5 << 30, Threshold: 8 << 30, Capacity: 8 << 30}},
		{"full", api.Budget{}, 50, 40, false, api.Budget{MaxMemory: 1, Threshold: 40, Capacity: 40}},
		{"maxmemory far below the capacity", cache, 50, 16 << 30, false, cache},
		{"maxmemory just below the capacity", cache, 90, 120, false, api.Budget{MaxMemory: 30, Threshold: 100, Capacity: 120, Evicts: true}},
		{"evicting", cache, 101, 120, true, api.Budget{MaxMemory: 100, Threshold: 100, Capacity: 120, Evicts: true}},
		{"maxmemory above the capacity", cache, 50, 80, false, api.Budget{MaxMemory: 30, Threshold: 80, Capacity: 80}},
	} {
		if got := restrict(tt.in, tt.size, tt.capacity, tt.victims); got != tt.want {
			t.Errorf("%s: got %+v, want %+v", tt.name, got, tt.want)
		}
	}
}

// A shortage may last only as long as a snapshot, so it must not cost a cache its keys.
func TestShortageEvictsNothing(t *testing.T) {
	r := newRig(t, "allkeys-lru", 1<<20)
	r.keys(100)
	capacity := r.m.Bytes() / 2
	r.e.WatchMemory(func() api.MemoryLimits { return api.MemoryLimits{Capacity: capacity} })
	b, victims := r.e.Plan([]api.Content{{Commands: make([]api.Command, 100_000)}})
	if b.Threshold != capacity || b.Evicts || len(victims) > 0 || r.e.Overfull() || r.e.Room() >= 0 {
		t.Errorf("budget %+v, %d victims, overfull %v, room %d", b, len(victims), r.e.Overfull(), r.e.Room())
	}
}
