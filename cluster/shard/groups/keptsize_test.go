package groups

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/shard"
)

// The size that a move records is wrong for a part of its copy, and once keys of the copy have expired.
func TestSizeExcludesKeptCopies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSim(t, 1)
		s.preset(2)
		s.eventually(s.balanced)
		home, value := s.groups[0], strings.Repeat("v", 100_000)
		pin := func(group string, slots shard.Range) {
			s.change(api.GroupChange{Op: api.PinSlots, Name: group, Slots: slots})
			s.eventually(s.balanced)
		}
		check := func(when string, want int64) {
			t.Helper()
			synctest.Wait()
			if got := home.ownStatus(home.state()).Bytes; got != want {
				t.Errorf("%s: got %d bytes, want %d", when, got, want)
			}
		}
		s.do("SET", "b", value)
		size, slot := home.Machine.Bytes(), slotOf("b")
		pin("g2", shard.Range{First: slot.First - 9, Last: slot.Last})
		check("after the move", 0)
		pin(shard.Home, slot)
		check("after moving one slot back", size)

		s.do("SET", "f", value, "EX", "10")
		pin("g2", slotOf("f"))
		check("after another move", size)
		time.Sleep(20 * time.Second)
		s.do("SET", "b", value) // the entry removes the expired key
		time.Sleep(2 * minMeasurePause)
		check("after a kept key has expired", size)
	})
}
