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
	{"pause-forwarder", alone, pauseForwarder},
	{"hold-follower", alone, holdFollower},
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

// forwardingKinds need forwarding ports, and a slot that stays in each group.
var forwardingKinds = append(LateNames(), "hang-follower")

// LateNames returns the faults that provoke late writes.
func LateNames() []string {
	return []string{"pause-forwarder", "hold-follower", "pause-relay", "hold-router"}
}

// NeedsFaultsTag reports whether a fault sets clocks or holds a move, which an ordinary binary does not allow.
func NeedsFaultsTag(name string) bool {
	return find(name).group == clocks || name == "split-move" || name == "pause-move" || slices.Contains(MoveKills(), name)
}

// SendsCommands reports whether a fault may need more than the status of the group that it hits.
func SendsCommands(name string) bool {
	return find(name).group == alone || find(name).group == requests || name == "swap"
}

// AllNames returns every kind of short fault, whatever cluster it needs.
func AllNames() []string { return kindNames(allKinds()) }

func allKinds() []*kind { return slices.Concat(kinds, groupKinds, moveKills, learnerKinds) }

func find(name string) *kind {
	for _, k := range allKinds() {
		if k.name == name {
			return k
		}
	}
	return nil
}
