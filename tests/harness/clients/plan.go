//go:build linux

package clients

import (
	"fmt"
	"slices"
	"strings"
)

// These select Grow and LockTrial in the list of faults.
const (
	grow  Fault = "grow"
	locks Fault = "locks"
)

// Plan is what to measure.
type Plan struct {
	Clients []*Client
	Modes   []Mode
	Faults  []Fault
	Systems []*System
	Grows   []Grow // one for cluster clients, and one with kills for those that are routed
	Locks   []LockTrial
}

// NewPlan parses a comma-separated list of clients, modes and faults. A category that the list does
// not mention is included in full. The word raftkv excludes Redis.
func NewPlan(only string) (*Plan, error) {
	words := strings.FieldsFunc(only, func(r rune) bool { return r == ',' })
	var known []string
	p := &Plan{
		Clients: pick(All, func(c *Client) string { return c.Name }, words, &known),
		Modes:   pick(RaftKV.Modes, func(m Mode) string { return string(m) }, words, &known),
		Faults:  pick(append(slices.Clone(Faults), grow, locks), func(f Fault) string { return string(f) }, words, &known),
		Systems: []*System{RaftKV, RedisSentinel, RedisCluster},
	}
	if i := slices.Index(p.Faults, grow); i >= 0 {
		p.Faults = slices.Delete(p.Faults, i, i+1)
		p.addGrow(false, Cluster)
		p.addGrow(true, Single, Sentinel, HTTP)
	}
	if known = append(known, "raftkv"); slices.Contains(words, "raftkv") {
		p.Systems = p.Systems[:1]
	}
	if i := slices.Index(p.Faults, locks); i >= 0 {
		p.Faults = slices.Delete(p.Faults, i, i+1)
		p.addLocks()
	}
	for _, word := range words {
		if !slices.Contains(known, word) {
			return nil, fmt.Errorf("%q is none of %s", word, strings.Join(known, ", "))
		}
	}
	if len(p.Pairs(RaftKV)) == 0 || len(p.Faults)+len(p.Grows)+len(p.Locks) == 0 {
		return nil, fmt.Errorf("%s: none of these clients has one of these modes", only)
	}
	return p, nil
}

// addGrow adds a run for the plan's clients in the given modes, if there are any.
func (p *Plan) addGrow(kills bool, modes ...Mode) {
	pairs := slices.DeleteFunc(p.Pairs(RaftKV), func(pair Pair) bool { return !slices.Contains(modes, pair.Mode) })
	if len(pairs) > 0 {
		p.Grows = append(p.Grows, Grow{Pairs: pairs, Kills: kills})
	}
}

// addLocks adds a lock trial for each system that Redisson reaches in one of the plan's modes, except Redis Cluster.
func (p *Plan) addLocks() {
	for _, sys := range p.Systems {
		trial := LockTrial{System: sys, Failovers: lockFailovers}
		for _, pair := range p.Pairs(sys) {
			if pair.Client == redisson {
				trial.Modes = append(trial.Modes, pair.Mode)
			}
		}
		if len(trial.Modes) > 0 && sys != RedisCluster {
			p.Locks = append(p.Locks, trial)
		}
	}
}

// pick returns the items that are named, or all if none is. It adds all names to known.
func pick[T any](all []T, name func(T) string, words []string, known *[]string) (picked []T) {
	for _, item := range all {
		*known = append(*known, name(item))
		if slices.Contains(words, name(item)) {
			picked = append(picked, item)
		}
	}
	if picked == nil {
		return all
	}
	return picked
}

// Pairs returns the clients and modes of the plan that a system serves.
func (p *Plan) Pairs(sys *System) (pairs []Pair) {
	for _, mode := range p.Modes {
		for _, c := range p.Clients {
			if slices.Contains(c.Modes, mode) && slices.Contains(sys.Modes, mode) {
				pairs = append(pairs, Pair{c, mode})
			}
		}
	}
	return pairs
}
