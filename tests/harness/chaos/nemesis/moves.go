//go:build linux

package nemesis

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/tests/harness/chaos/fleet"
	"github.com/raftkv/raftkv/tests/internal/proc"
)

// breakpointTimeout bounds the wait for a move to reach a step.
const breakpointTimeout = 10 * time.Second

// MoveSteps lists the steps of a move in order.
var MoveSteps = []shard.Op{shard.Open, shard.Expect, shard.Copy, shard.Freeze, shard.Seal, shard.Give, shard.Take, shard.Done}

// Role is a group's part in a move.
type Role string

// The roles.
const (
	Source Role = "source"
	Target Role = "target"
)

// groupKinds lists the faults between groups, other than moveKills.
var groupKinds = []*kind{
	{"isolate-group", networks, isolateGroup},
	{"split-move", alone, splitMove},
	{"pause-move", alone, pauseMove},
	{"pause-relay", alone, pauseRelay},
	{"hold-router", alone, holdRouter},
}

// moveKills has a fault for each step and role, which kills that group's leader.
var moveKills = func() (all []*kind) {
	for _, step := range MoveSteps {
		for _, role := range []Role{Source, Target} {
			all = append(all, &kind{MoveKill(role, step), alone, func(e *Env, _ *rand.Rand) (*Fault, error) {
				return e.hitLeaderAt(step, role, e.killed)
			}})
		}
	}
	return all
}()

// MoveKill returns the name of the fault that kills a leader at a step.
func MoveKill(role Role, step shard.Op) string {
	return strings.ToLower(fmt.Sprintf("kill-%s-at-%s", role, step))
}

// MoveKills returns all results of MoveKill.
func MoveKills() []string { return kindNames(moveKills) }

// ShardedNames returns the other kinds of faults for a sharded cluster.
func ShardedNames() []string { return kindNames(slices.Concat(kinds, groupKinds)) }

// LifecycleNames returns the faults for a cluster whose groups change. A point in time needs the right clocks, and
// pause-stale and forwardingKinds need a slot that stays in each group.
func LifecycleNames() []string {
	return slices.DeleteFunc(append(ShardedNames(), MoveKills()...), func(name string) bool {
		return find(name).group == clocks || name == "pause-stale" || slices.Contains(forwardingKinds, name)
	})
}

// isolateGroup cuts a group and its clients off from all other groups.
func isolateGroup(e *Env, _ *rand.Rand) (*Fault, error) {
	var others []*fleet.Node
	for _, g := range e.Groups {
		if g != e.Fleet {
			others = append(others, g.Members()...)
		}
	}
	return e.cut(e.Fleet.Members(), bothWays(e.Fleet.Members(), others))
}

// splitMove separates the two groups of a move at a random step.
func splitMove(e *Env, r *rand.Rand) (*Fault, error) {
	return e.atStep(MoveSteps[r.IntN(len(MoveSteps))], func(groups map[Role]*fleet.Fleet) (*Fault, error) {
		source, target := groups[Source].Members(), groups[Target].Members()
		return e.cut(slices.Concat(source, target), bothWays(source, target))
	})
}

// pauseMove pauses a leader at a random step, so that it continues the move after it was deposed.
func pauseMove(e *Env, r *rand.Rand) (*Fault, error) {
	return e.hitLeaderAt(MoveSteps[r.IntN(len(MoveSteps))], []Role{Source, Target}[r.IntN(2)], e.paused)
}

func (e *Env) hitLeaderAt(step shard.Op, role Role, hit func([]*fleet.Node) *Fault) (*Fault, error) {
	return e.atStep(step, func(groups map[Role]*fleet.Fleet) (*Fault, error) {
		leader, _ := groups[role].Leader()
		if leader == nil {
			return nil, errNoLeader
		}
		return hit([]*fleet.Node{leader}), nil
	})
}

// atStep calls inject while a move is held at a step: the step is committed, but the leader that
// proposed it has not acted on that yet.
func (e *Env) atStep(step shard.Op, inject func(map[Role]*fleet.Fleet) (*Fault, error)) (*Fault, error) {
	if err := os.Mkdir(e.Breakpoints, 0o700); err != nil {
		return nil, err
	}
	defer os.RemoveAll(e.Breakpoints) // releases the move
	if err := os.WriteFile(filepath.Join(e.Breakpoints, string(step)), nil, 0o600); err != nil {
		return nil, err
	}
	var source, target string
	err := proc.Poll(breakpointTimeout, func() error {
		files, err := os.ReadDir(e.Breakpoints)
		for _, file := range files {
			if words := strings.Fields(file.Name()); len(words) == 3 {
				source, target = words[1], words[2]
				return nil
			}
		}
		return errors.Join(err, fmt.Errorf("no move reached %s within %s", step, breakpointTimeout))
	})
	if err != nil {
		return nil, err
	}
	f, err := inject(map[Role]*fleet.Fleet{Source: e.group(source), Target: e.group(target)})
	if err == nil {
		f.Note = fmt.Sprintf("%s from %s to %s", step, source, target)
	}
	return f, err
}

func (e *Env) group(name string) *fleet.Fleet {
	return e.Groups[slices.IndexFunc(e.Groups, func(g *fleet.Fleet) bool { return g.Group == name })]
}
