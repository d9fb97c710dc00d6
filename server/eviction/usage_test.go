package eviction

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
)

// object returns the reply to OBJECT IDLETIME or OBJECT FREQ.
func (r *rig) object(sub, key string) int64 {
	r.t.Helper()
	w := resp.NewWriter(2, nil)
	args := [][]byte{[]byte("OBJECT"), []byte(sub), []byte(key)}
	if err := r.m.Read(&api.Content{Commands: []api.Command{{Args: args, Read: true}}}, r.now().UnixMilli(), w); err != nil {
		r.t.Fatal(err)
	}
	v, err := resp.Parse(w.Bytes())
	if err != nil || v.Err() != nil {
		r.t.Fatalf("OBJECT %s %s: %q", sub, key, w.Bytes())
	}
	return v.Int
}

// Keys that are only written need no records.
func TestIdleTimeOfWrittenKeys(t *testing.T) {
	r := newRig(t, system.NoEviction, 0)
	for i := range 100 {
		r.log(newKeys(100*i, 100))
		r.advance(time.Second)
	}
	for i := range 100 {
		if got, want := r.object("IDLETIME", fmt.Sprintf("key:%06d", 100*i+50)), int64(100-i); got != want {
			t.Errorf("a key of entry %d was idle for %d s, want %d", i, got, want)
		}
	}
	if got := len(r.e.access.Load().rows); got != 1<<minRowBits {
		t.Errorf("the table has %d rows, want the minimum", got)
	}
}

func TestWriteClockIsSmallAndAccurate(t *testing.T) {
	var c writeClock
	const step, n = 100 * time.Millisecond, 300_000
	for i := range n {
		c.observe(uint64(i), time.Duration(i)*step)
	}
	if len(c.samples) > 4000 {
		t.Errorf("%d samples", len(c.samples))
	}
	for i := 0; i < n; i += 997 {
		want := time.Duration(n-i) * step
		if got := c.age(uint64(i), n*step); got > want || got < want-want/100 {
			t.Fatalf("version %d has age %v, want %v or slightly less", i, got, want)
		}
	}
}

// An application may delete a key that looks idle, so a table that overflows or grows must never
// overstate an idle time.
func TestIdleTimeIsALowerBound(t *testing.T) {
	for _, keys := range []int{500, 20_000} {
		u, hashes := newAccessTable(0, 0), make([]uint64, keys)
		random, now := rand.New(rand.NewPCG(1, 2)), uint32(keys+1)
		for i := range hashes {
			hashes[i] = random.Uint64()
			u.touch(hashes[i], uint32(i+1), scorer{})
		}
		for _, slots := range []int{1 << 13, 1 << 17} {
			next := newAccessTable(slots, 0)
			u.copyTo(next, math.MaxUint32, now, scorer{})
			u = next
			records := 0
			for i := range u.rows {
				_, n := u.rows[i].find(0)
				records += n
			}
			if records > keys {
				t.Errorf("%d keys have %d records in %d slots", keys, records, slots)
			}
			for i, h := range hashes {
				if got, want := u.idle(h, now), now-uint32(i+1); got > want || keys <= 500 && got != want {
					t.Fatalf("key %d of %d, %d slots: idle for %d ticks, want %d", i, keys, slots, got, want)
				}
			}
		}
	}
}

// nodeMemory is a Memory with a given number of free bytes.
type nodeMemory struct {
	fixedMemory
	free int64
}

func (m nodeMemory) Free() int64 { return m.free }

// After a restart, a full cache has the smallest table, and the cluster has no room.
func TestTableGrowsToWhatFits(t *testing.T) {
	r := newRig(t, "allkeys-lru", 0)
	r.apply(api.Budget{}, newKeys(0, smallTable+1))
	for _, tt := range []struct{ free, want int64 }{{-1, 2 << 20}, {7 << 20, 4 << 20}, {0, 4 << 20}, {1 << 30, 8 << 20}} {
		r.memory.set(nodeMemory{fixedMemory{Capacity: r.m.Bytes()}, tt.free})
		r.e.Plan(nil)
		if got := r.e.StatsMemory(); got != tt.want {
			t.Errorf("with %d bytes free, the table takes %d, want %d", tt.free, got, tt.want)
		}
	}
	for policy, want := range map[string]int64{"allkeys-lru": 16, "volatile-lfu": 16, "allkeys-random": 0} {
		if r.policy(policy); r.e.StatsMemoryPerKey() != want {
			t.Errorf("%s reserves %d bytes per key, want %d", policy, r.e.StatsMemoryPerKey(), want)
		}
	}
}

// Without LRU or LFU, only the keys that are read need records.
func TestTableGrowsWithReads(t *testing.T) {
	r := newRig(t, system.NoEviction, 0)
	r.apply(api.Budget{}, newKeys(0, smallTable+1))
	for _, tt := range []struct{ reads, slots int }{{0, smallTable}, {smallTable / 8, smallTable}, {smallTable / 2, 2 * smallTable}} {
		u := r.e.access.Load()
		for range tt.reads {
			u.touch(rand.Uint64(), 1, scorer{})
		}
		r.e.grow()
		if got := r.e.access.Load().slots(); got != tt.slots {
			t.Errorf("after %d more reads, the table has %d slots, want %d", tt.reads, got, tt.slots)
		}
	}
}

func FuzzUsageRequest(f *testing.F) {
	f.Add([]byte("\x00\x01k\x0f\x00"))
	f.Add([]byte("\x00\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01"))
	r := newRig(f, system.NoEviction, 0)
	f.Fuzz(func(t *testing.T, request []byte) {
		if response, err := r.e.answerUsage(context.Background(), request); err == nil && len(response)%usageSize != 0 {
			t.Errorf("the response has %d bytes", len(response))
		}
	})
}

// Without LRU, most writes leave no record, so an earlier read is not a key's last access.
func TestSwitchToLRUKeepsWrittenKeys(t *testing.T) {
	const n = 20
	r := newRig(t, system.NoEviction, 0)
	r.s.Samples.Store(maxSamples)
	r.do("SET", "counter", "1")
	r.advance(time.Hour)
	r.keys(n)
	r.log(api.Content{Commands: []api.Command{{Args: [][]byte{[]byte("INCR"), []byte("counter")}}}})
	r.advance(time.Second)
	r.policy("allkeys-lru")
	r.s.MaxMemory.Store(r.m.Bytes() * 3 / 4)
	r.log()
	if counter, oldest := r.has("counter"), r.has("k0"); !counter || oldest {
		t.Errorf("the last key written exists: %v, the least recently used: %v; want true, false", counter, oldest)
	}
}
