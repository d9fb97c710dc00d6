//go:build linux

package nemesis

import (
	"math/rand/v2"
	"slices"
)

// learnerKinds lists the faults that need learners.
var learnerKinds = []*kind{
	{"kill-learner", restarts, func(e *Env, _ *rand.Rand) (*Fault, error) { return e.killed(e.Fleet.Learners), nil }},
	{"isolate-learner", networks, func(e *Env, _ *rand.Rand) (*Fault, error) {
		return e.cut(e.Fleet.Learners, bothWays(e.Fleet.Learners, e.Fleet.Nodes))
	}},
}

// CombinedNames returns the faults for a cluster with the given features. A point in time needs the right clocks.
func CombinedNames(groups, forwarding, learners bool) []string {
	all := kinds
	if groups {
		all = slices.Concat(all, groupKinds, moveKills)
	}
	if learners {
		all = slices.Concat(all, learnerKinds)
	}
	return slices.DeleteFunc(kindNames(all), func(name string) bool { return find(name).group == clocks || name == "hang-follower" && !forwarding })
}

// ReleaseNames returns the faults that need only a released binary and leave the members as they are.
func ReleaseNames() []string {
	return slices.DeleteFunc(Names(), func(name string) bool {
		return find(name).group == clocks || find(name).group == alone || name == "swap"
	})
}
