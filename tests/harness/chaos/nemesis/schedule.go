//go:build linux

// Package nemesis injects the faults of a chaos run: network, process, disk and clock faults,
// membership changes and leadership transfers. The schedule depends only on the seed. A role such
// as the leader is resolved to a node, and recorded, when the fault starts. The package runs no
// clients except to provoke stale reads and late writes.
package nemesis

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"
)

// Step is one fault, or two that overlap, and the quiet time after it.
type Step struct {
	Kinds []string
	// Gap is the time between the first fault and the second.
	Gap time.Duration
	// Hold is how long the last fault lasts.
	Hold time.Duration
	// Quiet is the fault-free time after service recovers.
	Quiet time.Duration
	// Seed decides the random choices of the step.
	Seed uint64
}

// String returns the step in a few words.
func (s Step) String() string {
	return fmt.Sprintf("%s for %s", strings.Join(s.Kinds, " + "), s.Hold.Round(100*time.Millisecond))
}

// MayRestart reports whether the step may restart a node.
func (s Step) MayRestart() bool {
	return slices.ContainsFunc(s.Kinds, func(name string) bool { return find(name).group == restarts || find(name).group == alone })
}

// Names returns all kinds of faults for a cluster of one group.
func Names() []string { return kindNames(kinds) }

func kindNames(kinds []*kind) (names []string) {
	for _, k := range kinds {
		names = append(names, k.name)
	}
	return names
}

// Schedule generates an endless sequence of steps. Every kind occurs once before any repeats, and
// some steps overlap two faults. A short schedule suits a test of under a minute.
type Schedule struct {
	rnd   *rand.Rand
	names []string
	deck  []string
	short bool
}

// NewSchedule returns the schedule of a seed. names are the kinds to use; none means all.
func NewSchedule(seed uint64, names []string, short bool) (*Schedule, error) {
	if len(names) == 0 {
		names = Names()
	}
	for _, name := range names {
		if find(name) == nil {
			return nil, fmt.Errorf("unknown fault %q; choose from %s", name, strings.Join(Names(), ", "))
		}
	}
	return &Schedule{rnd: rand.New(rand.NewPCG(seed, 0x6e656d)), names: names, short: short}, nil
}

// One step in overlapOdds has two faults.
const overlapOdds = 4

// Next draws a step.
func (s *Schedule) Next() Step {
	step := Step{
		Kinds: []string{s.draw()},
		Hold:  s.between(1500, 6000), Quiet: s.between(700, 2500), Gap: s.between(100, 1500),
		Seed: s.rnd.Uint64(),
	}
	if s.short {
		step.Hold, step.Quiet, step.Gap = step.Hold/3, step.Quiet/3, step.Gap/3
	}
	if s.rnd.IntN(overlapOdds) == 0 {
		if other := s.draw(); mayOverlap(step.Kinds[0], other) {
			step.Kinds = append(step.Kinds, other)
		} else {
			s.deck = append(s.deck, other)
		}
	}
	return step
}

// NextWithClock draws a step that starts with a clock fault. The next kind overlaps it if it may, and otherwise stays next.
func (s *Schedule) NextWithClock() Step {
	all := slices.DeleteFunc(Names(), func(name string) bool { return find(name).group != clocks })
	clock, step := all[s.rnd.IntN(len(all))], s.Next()
	others := step.Kinds
	step.Kinds = []string{clock}
	if mayOverlap(clock, others[0]) {
		step.Kinds, others = append(step.Kinds, others[0]), others[1:]
	}
	s.deck = append(s.deck, others...)
	return step
}

// draw takes a kind from the deck.
func (s *Schedule) draw() string {
	if len(s.deck) == 0 {
		s.deck = slices.Clone(s.names)
		s.rnd.Shuffle(len(s.deck), func(i, j int) { s.deck[i], s.deck[j] = s.deck[j], s.deck[i] })
	}
	name := s.deck[len(s.deck)-1]
	s.deck = s.deck[:len(s.deck)-1]
	return name
}

func (s *Schedule) between(low, high int) time.Duration {
	return time.Duration(low+s.rnd.IntN(high-low)) * time.Millisecond
}

// mayOverlap reports whether two kinds can be combined. After all nodes restart, the cluster takes
// its time from a wall clock, and a skewed clock would legitimately change TTLs. Clock faults
// therefore never overlap such a restart.
func mayOverlap(a, b string) bool {
	ga, gb := find(a).group, find(b).group
	if ga > gb {
		ga, gb = gb, ga
	}
	return ga != gb && ga != alone && gb != alone && !(ga == restarts && gb == clocks)
}
