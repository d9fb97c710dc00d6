//go:build linux

package nemesis

import (
	"math/rand/v2"
	"slices"

	"github.com/raftkv/raftkv/tests/harness/chaos/fleet"
)

// learnerKinds lists the faults that need learners.
var learnerKinds = []*kind{
	{"kill-learner", restarts, func(e *Env, _ *rand.Rand) (*Fault, error) { return e.killed(e.Fleet.Learners), nil }},
	{"isolate-learner", networks, func(e *Env, _ *rand.Rand) (*Fault, error) {
		return e.cut(e.Fleet.Learners, bothWays(e.Fleet.Learners, e.Fleet.Nodes))
	}},
}

// directoryKinds change a data directory from outside, which the caches of a volume would hide from its node.
var directoryKinds = []string{"wipe-member", "clone-member", "old-copy", "lose-directory"}

// Features are the properties of a cluster that decide which faults it can have.
type Features struct{ Groups, Forwarding, Learners, Volumes bool }

// CombinedNames returns the faults for a cluster with the given features. Clock faults come from Schedule.NextWithClock.
func CombinedNames(f Features) []string {
	all := kinds
	if f.Groups {
		all = slices.Concat(all, groupKinds, moveKills)
	}
	if f.Learners {
		all = slices.Concat(all, learnerKinds)
	}
	return slices.DeleteFunc(kindNames(all), func(name string) bool {
		return find(name).group == clocks || !f.Forwarding && slices.Contains(forwardingKinds, name) ||
			f.Volumes && slices.Contains(directoryKinds, name)
	})
}

// LoseRegion kills nodes, pauses them, or leaves them running. The caller has cut them off. Note says which it was.
func (e *Env) LoseRegion(nodes []*fleet.Node, r *rand.Rand) *Fault {
	f, _ := e.start("lose-region", func() (*Fault, error) { // never fails
		f, note := &Fault{Nodes: names(nodes), heal: func() error { return nil }}, "running"
		switch r.IntN(3) {
		case 0:
			f, note = e.killed(nodes), "killed"
		case 1:
			f, note = e.paused(nodes), "paused"
		}
		f.Note = note
		return f, nil
	})
	return f
}

// ReleaseNames returns the faults that need only a released binary and leave the members as they are.
func ReleaseNames() []string {
	return slices.DeleteFunc(Names(), func(name string) bool {
		return find(name).group == clocks || find(name).group == alone || name == "swap"
	})
}
