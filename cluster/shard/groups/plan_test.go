package groups

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/resp"
)

// After any change, the unpinned slots are even, pins hold, and no group both gives and receives.
func TestRebalance(t *testing.T) {
	r, d := rand.New(rand.NewPCG(1, 2)), shard.Initial("id").Directory
	for range 60 {
		g := shard.Group{Name: fmt.Sprint("g", r.IntN(12)), Draining: r.IntN(3) == 0}
		if d.Put(g); r.IntN(3) == 0 {
			first := r.IntN(resp.Slots - 300)
			d.Plan = d.Plan.Set(shard.Span{Slots: shard.Range{First: first, Last: first + r.IntN(300)}, Assignment: shard.Assignment{Group: g.Name, Pinned: true}})
		}
		plan := rebalance(&d)
		if !plan.Valid() || plan.Count() != resp.Slots {
			t.Fatalf("incomplete plan %v", plan)
		}
		unpinned, gives, receives := map[string]int{}, map[string]bool{}, map[string]bool{}
		for slot := range resp.Slots {
			old, next := d.Plan.At(slot), plan.At(slot)
			if owner, _ := d.Group(old.Group); old.Pinned && !owner.Draining && next != old {
				t.Fatalf("slot %d: got %v, want %v", slot, next, old)
			}
			if !next.Pinned {
				unpinned[next.Group]++
			}
			if next.Group != old.Group {
				gives[old.Group], receives[next.Group] = true, true
			}
		}
		for _, g := range d.Groups {
			switch diff := unpinned[g.Name] - unpinned[shard.Home]; {
			case g.Draining && len(plan.Of(g.Name)) > 0, !g.Draining && max(diff, -diff) > 1:
				t.Fatalf("group %v: uneven plan %v", g, unpinned)
			case gives[g.Name] && receives[g.Name]:
				t.Fatalf("group %s both gives and receives", g.Name)
			}
		}
		d.Plan = plan
	}
}

func TestAmendEditsOnlyItsRanges(t *testing.T) {
	plan := shard.Initial("id").Plan.Set(shard.Span{Slots: shard.Range{First: 5, Last: 9}, Assignment: shard.Assignment{Group: "g", Pinned: true}})
	ranges := []shard.Range{{First: 0, Last: 6}, {First: 7, Last: 7}, {First: 9, Last: 20}, {First: 100, Last: resp.Slots - 1}}
	got := amend(plan, ranges, func(a *shard.Assignment) { a.Force = true })
	if !got.Valid() || len(got) != 7 {
		t.Fatalf("got %v, want 7 sorted spans", got)
	}
	for slot := range resp.Slots {
		want := plan.At(slot)
		if want.Force = slot != 8 && (slot <= 20 || slot >= 100); got.At(slot) != want {
			t.Fatalf("slot %d: got %v, want %v", slot, got.At(slot), want)
		}
	}
}
