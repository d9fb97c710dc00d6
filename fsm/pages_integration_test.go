//go:build integration

package fsm

import (
	"fmt"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/support/tier"
)

// Like TestColdValuesAreInvisible, with commands that build and change long values of one type.
func TestColdPagesAreInvisible(t *testing.T) {
	for i, name := range []string{"lists", "streams", "series"} {
		t.Run(name, func(t *testing.T) {
			paged := 0
			for seed := range uint64(tier.Size(3, 100)) {
				paged += comparePages(t, seed, pagedLines[i])
			}
			if paged < 100 {
				t.Errorf("there were cold pages in only %d entries", paged)
			}
		})
	}
}

// A long value spills on both sides while it moves and changes.
func TestLongValuesMoveWithinBudget(t *testing.T) {
	const items = 2000
	for _, v := range longValues {
		t.Run(v.name, func(t *testing.T) {
			r := newMoveRig(t)
			from, to := r.groups[0], r.groups[1]
			for _, g := range r.groups[:2] {
				tiering := new(memoryStore).tiering(t)
				tiering.Budget = pagedBudget
				g.m.SetTiering(tiering)
				g.system(allowCold)
			}
			for i := range items {
				from.do(v.add("q", i))
			}
			from.do("XGROUP CREATE q g 0", "XREADGROUP GROUP g c COUNT 9 STREAMS q >", "EXPIRE q 1000")
			move, last := from.open(to, slotsOfTag("q")), items
			for round := range 5 {
				for len(move.copy(64<<10)) > 0 {
					if held := to.m.HotBytes() + int64(len(to.m.group.Receiver.Unfinished()))*(64<<10); held > 4*pagedBudget {
						t.Fatalf("the target has %d bytes in memory", held)
					}
				}
				for range 300 {
					from.do(v.add("q", last))
					last++
				}
				from.do(append(v.trim(items-round*7, last), fmt.Sprintf(v.change, 1700+round))...)
				if from.m.HotBytes() > 2*pagedBudget {
					t.Fatalf("the source has %d bytes in memory", from.m.HotBytes())
				}
			}
			const content = "DEBUG DIGEST-VALUE q;PEXPIRETIME q;XINFO GROUPS q"
			want := from.read(0, strings.Split(content, ";")...)
			move.finish()
			if got := to.read(0, strings.Split(content, ";")...); got != want {
				t.Errorf("got %q, want %q", got, want)
			}
			to.restart()
		})
	}
}
