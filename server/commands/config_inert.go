package commands

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/raftkv/raftkv/server/settings"
)

// allParameters concatenates lists and sorts the result by name.
func allParameters(lists ...[]parameter) []parameter {
	all := slices.Concat(lists...)
	slices.SortFunc(all, func(a, b parameter) int { return strings.Compare(a.name, b.name) })
	return all
}

// inertParameters returns the Redis settings that are accepted but have no effect here, including
// their aliases.
func inertParameters() (all []parameter) {
	for i := range settings.Inerts {
		p := &settings.Inerts[i]
		all = append(all, inertParameter(p.Name, p))
		if p.Alias != "" {
			all = append(all, inertParameter(p.Alias, p))
		}
	}
	return all
}

func inertParameter(name string, p *settings.Inert) parameter {
	return parameter{
		name: name,
		get:  func(s caller) string { return s.Settings.Inert.Get(p) },
		check: func(s caller, value string) (func(), error) {
			shown, err := p.Parse(value)
			return func() { s.storeInert(p, shown) }, err
		},
	}
}

// storeInert records the value of a no-op setting and logs once that it has no effect.
func (s caller) storeInert(p *settings.Inert, shown string) {
	if s.Settings.Inert.Set(p, shown) {
		p.LogIgnored(s.Log)
	}
}

// minReplicas declares min-replicas-to-write, the number of other nodes that must store a write
// before it is acknowledged. Only values that a quorum already guarantees are accepted.
func minReplicas(name string) parameter {
	p := intParameter(name, 0, math.MaxInt32, func(s caller) settingField { return &s.Settings.MinReplicas })
	plain := p.check
	p.check = func(s caller, value string) (func(), error) {
		apply, err := plain(s, value)
		if err != nil {
			return nil, err
		}
		voters := 0
		for _, m := range s.Machine.Members() {
			if !m.Learner {
				voters++
			}
		}
		if n, _ := strconv.Atoi(value); n > voters/2 {
			return nil, fmt.Errorf("must be at most %d: a write waits only for a quorum, which is the leader plus %[1]d of the other voters", voters/2)
		}
		return apply, nil
	}
	return p
}

// rejectProtected rejects a change to a protected setting, as Redis does unless
// enable-protected-configs is set.
func rejectProtected(caller, string) (func(), error) {
	return nil, settings.Error("can't set protected config")
}
