package eviction

import (
	"bytes"
	"fmt"
	"testing"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/evict"
)

// Reads do not protect a key, writes do, and a node that was not running at the time agrees.
func TestLeastRecentlyModified(t *testing.T) {
	const n = 400
	for _, policy := range []string{"allkeys-lrm", "volatile-lrm"} {
		for _, restarted := range []bool{false, true} {
			r := newRig(t, policy, 0)
			r.s.Samples.Store(maxSamples)
			for i := range n {
				r.do("SET", fmt.Sprint("k", i), "v", "EX", "100000")
				r.advance(time.Second)
			}
			for i := range n / 4 {
				r.do("EXPIRE", fmt.Sprint("k", i), "200000")
				r.e.Used(0, fmt.Append(nil, "k", n/4+i))
			}
			if restarted {
				r.e = New(r.m, r.s, r.now)
			}
			r.s.MaxMemory.Store(r.m.Bytes() * 3 / 4)
			r.log()
			var left [4]int
			for i := range n {
				if r.has(fmt.Sprint("k", i)) {
					left[i/(n/4)]++
				}
			}
			if left[0] < n/4-2 || left[1] > n/16 {
				t.Errorf("%s, restarted %v: %d modified and %d read keys are left of %d each", policy, restarted, left[0], left[1], n/4)
			}
		}
	}
}

func TestIdleTimeUnderLRM(t *testing.T) {
	r := newRig(t, "allkeys-lru", 0)
	run := func(line string) {
		r.log(api.Content{Commands: []api.Command{{Args: bytes.Fields([]byte(line))}}})
	}
	version := func() (v uint64) {
		r.m.WithCandidates(func(c *evict.Candidates) {
			key, _ := c.Find(0, []byte("s"))
			v = key.Version
		})
		return v
	}
	run("XGROUP CREATE s g 0 MKSTREAM")
	for _, step := range []struct {
		name string
		do   func()
		want int64
	}{
		{"a read under LRU", func() { r.e.Used(0, []byte("s")); r.policy("allkeys-lrm") }, 10},
		{"a read", func() { r.e.Used(0, []byte("s")) }, 20},
		{"a write", func() { run("XADD s 1-1 a b") }, 0},
		{"a write without effect", func() { run("XDEL s 5-5") }, 10},
		{"a change to a group", func() { run("XREADGROUP GROUP g c STREAMS s >") }, 0},
		{"RESTORE IDLETIME", func() { r.e.Restored(0, []byte("s"), version(), fsm.Usage{IdleSeconds: 1000, Frequency: -1}) }, 1000},
		{"a later write", func() { run("XADD s 2-1 a b") }, 0},
	} {
		r.advance(10 * time.Second)
		step.do()
		if got, ok := r.e.Idle(0, []byte("s"), version()); !ok || got != step.want {
			t.Errorf("after %s: idle for %d s, want %d", step.name, got, step.want)
		}
	}
}
