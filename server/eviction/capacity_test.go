package eviction

import (
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/feature"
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
		{"several copies might not fit", api.Budget{}, 1 << 30, 5 << 30, false, api.Budget{MaxMemory: 4 << 30, Threshold: 5 << 30, Capacity: 5 << 30}},
		{"a copy might not fit", api.Budget{}, 3 << 30, 8 << 30, false, api.Budget{MaxMemory: 5 << 30, Threshold: 8 << 30, Capacity: 8 << 30}},
		{"full", api.Budget{}, 50, 40, false, api.Budget{MaxMemory: 1, Threshold: 40, Capacity: 40}},
		{"cache during a shortage", cache, 50, 40, false, api.Budget{MaxMemory: 1, Threshold: 100, Capacity: 50, Evicts: true}},
		{"maxmemory just below the capacity", cache, 90, 120, false, api.Budget{MaxMemory: 30, Threshold: 100, Capacity: 120, Evicts: true}},
		{"evicting", cache, 101, 120, true, api.Budget{MaxMemory: 100, Threshold: 100, Capacity: 120, Evicts: true}},
		{"maxmemory above the capacity", api.Budget{MaxMemory: 100, Threshold: 100}, 50, 80, false, api.Budget{MaxMemory: 30, Threshold: 80, Capacity: 80}},
	} {
		if got := restrict(tt.in, tt.size, tt.capacity, tt.victims); got != tt.want {
			t.Errorf("%s: got %+v, want %+v", tt.name, got, tt.want)
		}
	}
}

func TestWithinReach(t *testing.T) {
	for _, tt := range []struct {
		capacity int64
		version  uint64
		want     bool
	}{{5 << 30, feature.Sharding, true}, {16 << 30, feature.Sharding, false}, {1 << 40, feature.WorkingMemory, true}, {math.MaxInt64, feature.WorkingMemory, false}} {
		if got := withinReach(tt.capacity, 1<<30, tt.version); got != tt.want {
			t.Errorf("%+v: got %v", tt, got)
		}
	}
}

// A cache of 5 MB gets 2 MB of new keys. The rig fails if any write is rejected.
func TestCacheWithinMemory(t *testing.T) {
	const mb = 1_000_000
	value := strings.Repeat("x", mb/10)
	for _, tt := range []struct {
		name      string
		maxMemory int64
		memory    fixedMemory
		want      int64
	}{
		{"memory first", 9 * mb, fixedMemory{Capacity: 7 * mb, CacheSize: 6 * mb}, 6 * mb},
		{"maxmemory first", 6 * mb, fixedMemory{Capacity: 9 * mb, CacheSize: 8 * mb}, 6 * mb},
		{"no maxmemory", 0, fixedMemory{Capacity: 4 * mb, CacheSize: 3 * mb}, 3 * mb},
		{"short because of buffers", 9 * mb, fixedMemory{Capacity: mb, CacheSize: 8 * mb}, 7 * mb},
		{"critical because of buffers", 9 * mb, fixedMemory{Capacity: -mb, CacheSize: 8 * mb, Critical: true}, 5 * mb},
	} {
		for _, policy := range []string{"allkeys-lru", "volatile-ttl"} {
			r := newRig(t, policy, tt.maxMemory)
			for i := range 70 {
				if i == 50 {
					r.memory.set(tt.memory)
				}
				r.do("SET", fmt.Sprint(i), value, "EX", "100")
			}
			if got := r.m.Bytes(); got < tt.want-mb/5 || got > tt.want+mb/5 || r.e.Room() < 0 || r.e.WriteRate() != 0 != tt.memory.Critical {
				t.Errorf("%s, %s: %d bytes, want about %d; room %d, rate %d", tt.name, policy, got, tt.want, r.e.Room(), r.e.WriteRate())
			}
		}
	}
}

// Without evictable keys, the capacity is the limit, on either side of the cache size.
func TestNothingToEvict(t *testing.T) {
	for _, policy := range []string{"noeviction", "volatile-lru"} {
		for _, m := range []fixedMemory{{Capacity: 1 << 19, CacheSize: 1}, {Capacity: 1, CacheSize: 1 << 19, Critical: true}} {
			r := newRig(t, policy, 1<<20)
			r.do("SET", "k", "v")
			r.memory.set(m)
			b, victims := r.e.Plan(nil)
			if b.Threshold != m.Capacity || b.Evicts || len(victims) > 0 || r.e.Overfull() || r.e.Room() != m.Capacity-r.m.Bytes() || r.e.WriteRate() != 0 {
				t.Errorf("%s, %+v: budget %+v, %d victims, room %d", policy, m, b, len(victims), r.e.Room())
			}
		}
	}
}

func TestFreezeEndsWithLeadership(t *testing.T) {
	r := newRig(t, "allkeys-lru", 0)
	r.memory.set(fixedMemory{Capacity: 1, CacheSize: 1 << 30, Critical: true})
	r.log()
	r.elections++ // another leader plans this entry
	set := api.Command{Args: [][]byte{[]byte("SET"), []byte("k"), make([]byte, 2*minFrozenSize)}}
	r.apply(api.Budget{}, api.Content{Commands: []api.Command{set}})
	if b, victims := r.e.Plan(nil); len(victims) > 0 || b.Threshold != r.m.Bytes() {
		t.Errorf("%d victims and threshold %d, want none and %d", len(victims), b.Threshold, r.m.Bytes())
	}
}

func TestHeadroom(t *testing.T) {
	for _, tt := range []struct {
		policy          string
		maxMemory, want int64
	}{
		{"volatile-lru", 0, 800}, {"volatile-lru", 850, 800}, {"volatile-lru", 700, 700},
		{"noeviction", 0, 900}, {"noeviction", 850, 850}, {"allkeys-lru", 700, 900},
	} {
		r := newRig(t, tt.policy, tt.maxMemory)
		r.memory.set(fixedMemory{Capacity: 900, CacheSize: 800})
		if got := r.e.Headroom(); got != tt.want {
			t.Errorf("%+v: got %d", tt, got)
		}
	}
}
