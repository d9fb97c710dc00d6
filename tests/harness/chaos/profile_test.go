//go:build linux

package chaos

import (
	"fmt"
	"slices"
	"testing"

	"github.com/raftkv/raftkv/tests/harness/chaos/nemesis"
)

// Each kind of fault is in the schedule of one of the first ten seeds. A seed with permanent faults can draw all of those.
func TestTenSeedsCanDrawEveryFault(t *testing.T) {
	drawn := map[string]bool{}
	for seed := uint64(1); seed <= 10; seed++ {
		p := DrawProfile(seed)
		schedule, err := nemesis.NewSchedule(seed, p.faults(), true)
		if err != nil {
			t.Fatal(err)
		}
		for range nemesis.AllNames() {
			kinds := schedule.Next().Kinds
			if p.Clocks {
				kinds = append(kinds, schedule.NextWithClock().Kinds...)
			}
			if p.Permanent {
				kinds = append(kinds, nemesis.PermanentNames()...)
			}
			for _, kind := range kinds {
				drawn[kind] = true
			}
		}
	}
	for _, kind := range slices.Concat(nemesis.AllNames(), nemesis.LateNames(), nemesis.PermanentNames()) {
		if !drawn[kind] {
			t.Errorf("no seed can draw %s", kind)
		}
	}
}

// Every block of seeds has all combinations of any three options.
func TestSeedsCoverAllTriples(t *testing.T) {
	for block := range uint64(3) {
		drawn := map[[6]any]bool{}
		for i := range uint64(blockSize) {
			options := new(DrawProfile(block*blockSize + i + 1)).options()
			for j, a := range options {
				for k, b := range options[:j] {
					for _, c := range options[:k] {
						drawn[[6]any{a.name, b.name, c.name, *a.on, *b.on, *c.on}] = true
					}
				}
			}
		}
		n := len(new(Profile).options())
		if want := 8 * n * (n - 1) * (n - 2) / 6; len(drawn) != want {
			t.Errorf("block %d has %d of %d combinations", block, len(drawn), want)
		}
	}
}

// The first twenty seeds all differ. They draw each feature at least five times, and together with each other feature.
func TestTwentySeedsDrawEveryFeature(t *testing.T) {
	names := []string{"router"}
	for _, o := range new(Profile).options() {
		names = append(names, o.name)
	}
	times, profiles := map[string]int{}, map[Profile]bool{}
	for seed := range uint64(20) {
		p := DrawProfile(seed + 1)
		profiles[p] = true
		t.Logf("seed %d: %s", seed+1, p)
		for _, a := range p.features() {
			for _, b := range p.features() {
				times[fmt.Sprint(a, "+", b)]++
			}
		}
	}
	if len(profiles) != 20 {
		t.Errorf("got %d different profiles, want 20", len(profiles))
	}
	for _, a := range names {
		for _, b := range names {
			want := 5
			if a != b && slices.Contains([]string{a, b}, "router") {
				want = 1
			}
			if got := times[fmt.Sprint(a, "+", b)]; got < want {
				t.Errorf("%d seeds have %s with %s, want at least %d", got, a, b, want)
			}
		}
	}
}
