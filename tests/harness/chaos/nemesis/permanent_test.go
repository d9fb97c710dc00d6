//go:build linux

package nemesis

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/raftkv/raftkv/tests/harness/chaos/fleet"
	"github.com/raftkv/raftkv/tests/harness/chaos/volume"
)

func TestPlansLeaveAHealthyMajority(t *testing.T) {
	for _, size := range []int{3, 5} {
		var nodes []*fleet.Node
		for i := range size {
			nodes = append(nodes, &fleet.Node{Index: i})
		}
		p, err := NewPlanner(uint64(size), nil)
		if err != nil {
			t.Fatal(err)
		}
		drawn := map[string]bool{}
		for range 500 {
			drawn[distance] = drawn[distance] || p.Spreads()
			plan, permanent := p.draw(nodes[:size/2], nodes[size/2:]), 0
			for _, h := range plan.Hits {
				drawn[h.Kind], permanent = true, permanent+boolToInt(h.Permanent)
				if h.Permanent && !h.Mild && slices.Contains(plan.Majority, h.Node) {
					t.Fatalf("%+v: a member of the majority keeps the fault %s", plan, h.Kind)
				}
			}
			if permanent < 2 || !slices.Contains(plan.Majority, plan.Spared()) {
				t.Fatalf("%+v: want two permanent faults, and a member without any", plan)
			}
		}
		for _, name := range PermanentNames() {
			if !drawn[name] {
				t.Errorf("%d nodes: %s was never drawn", size, name)
			}
		}
	}
}

// A stall must be able to hit any place without any given other one, whose symptom could hide the first.
func TestPlacesAreDrawnIndependently(t *testing.T) {
	var places []volume.Place
	for i := range 10 {
		places = append(places, volume.Place{Call: "read", File: fmt.Sprint(i)}, volume.Place{Call: "sync", File: fmt.Sprint(i)})
	}
	var draws []func(volume.Place) bool
	for r := rand.New(rand.NewPCG(1, 2)); len(draws) < 50; {
		draws = append(draws, somePlaces(r, 3))
	}
	for _, a := range places {
		for _, b := range places {
			if a != b && !slices.ContainsFunc(draws, func(drawn func(volume.Place) bool) bool { return drawn(a) && !drawn(b) }) {
				t.Errorf("%q is never drawn without %q", a, b)
			}
		}
	}
}
