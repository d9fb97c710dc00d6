//go:build linux

package nemesis

import (
	"math/rand/v2"
	"slices"
)

// group is a set of kinds that exclude each other.
type group int

const (
	alone group = iota
	networks
	restarts
	pauses
	requests
	clocks
	disks
)

// kind is a kind of fault. inject starts it and returns the affected nodes.
type kind struct {
	name   string
	group  group
	inject func(e *Env, r *rand.Rand) (*Fault, error)
}

// kinds lists the faults within one group. To add a fault, add a row.
var kinds = []*kind{
	{"isolate-leader", networks, isolateLeader},
	{"isolate-follower", networks, isolateFollower},
	{"split-leader-minority", networks, splitLeaderMinority},
	{"split-leader-majority", networks, splitLeaderMajority},
	{"mute-leader", networks, muteLeader},
	{"deafen-leader", networks, deafenLeader},
	{"mute-follower", networks, muteFollower},
	{"deafen-follower", networks, deafenFollower},
	{"refuse-leader", networks, refuseLeader},
	{"refuse-leader-all", networks, refuseLeaderAll},
	{"bridge", networks, bridge},
	{"flap", networks, flap},
	{"bridge-flap", networks, bridgeFlap},
	{"pause-leader", pauses, pauseLeader},
	{"pause-followers", pauses, pauseFollowers},
	{"pause-stale", alone, pauseStale},
	{"hang-follower", alone, hangFollower},
	{"kill-leader", restarts, killLeader},
	{"kill-follower", restarts, killFollower},
	{"kill-majority", restarts, killMajority},
	{"kill-all", restarts, killAll},
	{"term", restarts, term},
	{"swap", restarts, swap},
	{"transfer", requests, transfers},
	{"snapshot", requests, snapshots},
	{"wipe-member", alone, wipeMember},
	{"clone-member", alone, cloneMember},
	{"old-copy", alone, oldCopy},
	{"lose-directory", alone, loseDirectory},
	{"clock-forward", clocks, clockForward},
	{"clock-back", clocks, clockBack},
	{"clock-drift", clocks, clockDrift},
}

// WithoutClocks returns the kinds that do not set clocks, and so work without the faults build tag.
func WithoutClocks() (names []string) {
	for _, k := range kinds {
		if k.group != clocks {
			names = append(names, k.name)
		}
	}
	return names
}

// SendsCommands reports whether a fault may need more than the status of the group that it hits.
func SendsCommands(name string) bool {
	return find(name).group == alone || find(name).group == requests || name == "swap"
}

func find(name string) *kind {
	for _, k := range slices.Concat(kinds, groupKinds, moveKills, learnerKinds) {
		if k.name == name {
			return k
		}
	}
	return nil
}
