package groups

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
)

func slotOf(key string) shard.Range { return shard.Range{First: resp.Slot(key), Last: resp.Slot(key)} }

// runQueue fills the list foo with jobs of 10 KB, and then replaces one in each period.
func (s *sim) runQueue(jobs int, period time.Duration) {
	n, padding := 0, strings.Repeat("j", 10_000)
	push := func() bool {
		n++
		_, ok := s.do("RPUSH", "foo", fmt.Sprint(n, padding))
		return ok
	}
	for range jobs {
		push()
	}
	s.every(period, func() {
		if push() {
			s.do("LPOP", "foo")
		}
	})
}

func TestQueueMovesIfLinkOutrunsWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSim(t, 1)
		home := s.groups[0]
		home.set(system.MoveRate, 1_100_000)
		s.runQueue(1000, 10*time.Millisecond) // 91% of that
		s.add("g2")
		s.eventually(s.balanced)
		if got := home.Stats(); got.Canceled > 0 || got.MaxPauseMicros > 10*simCommit.Microseconds() {
			t.Errorf("got %+v, want no canceled move, and a pause of a few commits", got)
		}
	})
}

func TestNewPlanEndsCopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSim(t, 1)
		home := s.groups[0]
		home.set(system.MoveRate, 1)
		for i := range 100 {
			s.do("SET", fmt.Sprint("{foo}", i), strings.Repeat("v", 10_000))
		}
		g2 := s.add("g2")
		s.eventually(func() error { return want(g2.Machine.Bytes() > 0, true) })
		s.change(api.GroupChange{Op: api.PinSlots, Name: shard.Home, Slots: slotOf("foo")})
		s.eventually(func() error { return want(g2.Machine.Bytes(), 0) })
	})
}

// The target turns out to be too small after the change was accepted.
func TestMovesStopBeforeTheTargetIsFull(t *testing.T) {
	const limit = 1 << 20
	for _, tt := range []struct {
		force    bool
		ttl      []string
		maxBytes int64 // 0 if all slots move
	}{{false, nil, limit * 96 / 100}, {true, nil, limit}, {true, []string{"EX", "100000"}, 0}, {false, []string{"EX", "100000"}, 0}} {
		synctest.Test(t, func(t *testing.T) {
			s := newSim(t, 1)
			s.preset(2)
			home, g2 := s.groups[0], s.groups[1]
			for i := range 1300 {
				s.do(append([]string{"SET", fmt.Sprint("key", i), strings.Repeat("v", 1000)}, tt.ttl...)...)
			}
			home.headroom.Store(limit)
			s.change(api.GroupChange{Op: api.RemoveGroup, Name: "g2", Force: tt.force})
			if tt.maxBytes == 0 {
				s.eventually(s.balanced)
				return
			}
			time.Sleep(time.Minute)
			s.awaitBlocked(g2, "does not have the memory")
			if bytes, ranges := home.Machine.Bytes(), home.state().Held().Ranges(); bytes > tt.maxBytes || len(ranges) > 1 {
				t.Errorf("%+v: the target has %d bytes in %d ranges", tt, bytes, len(ranges))
			}
		})
	}
}
