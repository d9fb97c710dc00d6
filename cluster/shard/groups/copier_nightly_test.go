//go:build nightly

package groups

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/resp"
)

func TestSlotThatOutrunsLinkIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSim(t, 1)
		s.copyDelay.Store(int64(500 * time.Millisecond))
		home := s.groups[0]
		s.runQueue(100, 10*time.Millisecond)
		g2 := s.add("g2")
		s.awaitBlocked(home, "the keys change faster")
		s.eventually(func() error { return want(home.Stats().Canceled > 0, true) })
		time.Sleep(time.Second)
		s.eventually(func() error {
			status := home.ownStatus(home.state())
			if status.Blocked == "" {
				t.Fatalf("the problem is no longer reported: %+v", status)
			}
			return want(status.Leaving, 1)
		})
		s.awaitBlocked(home, fmt.Sprintf("slots %s: the keys change faster", slotOf("foo")))
		s.change(api.GroupChange{Op: api.PinSlots, Name: "g2", Slots: slotOf("foo"), Force: true})
		s.eventually(func() error { return want(g2.state().Access(resp.Slot("foo")), shard.Served) })
	})
}

// Below feature.MoveEdits a busy key is sent whole, so it moves if that fits into a pause.
func TestBusyKeyMovesBeforeUpgrade(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSimAt(t, 1, feature.Sharding)
		s.runQueue(100, time.Millisecond)
		s.add("g2")
		s.eventually(s.balanced)
	})
}
