//go:build linux

package chaos

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/raftkv/raftkv/tests/harness/chaos/fleet"
	"github.com/raftkv/raftkv/tests/harness/chaos/nemesis"
	"github.com/raftkv/raftkv/tests/harness/chaos/workload"
)

const (
	// breakpoints is the name of the nodes' RAFTKV_FAULT_BREAK in the output directory.
	breakpoints = "breakpoints"
	// movePace is the mean interval between two changes to the plan.
	movePace = 120 * time.Millisecond
	// killsPerStep is the number of kills at a step of a move that follow each other fault, until all
	// kinds of them have occurred.
	killsPerStep = 3
	// maxKillRounds caps the attempts at each kind of kill after the time is up.
	maxKillRounds = 2
)

func (r *run) sharded() bool { return r.opts.Groups > 1 }

// fixedSlot returns a slot that stays in the ith group.
func fixedSlot(i int) int { return workload.Slots + i }

// startGroups starts a sharded cluster, and waits until its slots are distributed.
func (r *run) startGroups() error {
	r.groups = r.voters().Split(r.opts.Nodes)
	home := r.groups[0]
	if err := r.eachGroup(r.startGroup); err != nil {
		return err
	}
	if err := home.AddGroups(r.groups[1:]); err != nil {
		return err
	}
	errs := []error{home.Admin("RAFT.GROUP", "MOVE", 0, workload.Slots-1, home.Group)}
	if r.opts.profile == nil || r.opts.profile.Forwarding {
		errs = append(errs, home.Admin("CONFIG", "SET", "cross-slot", "split"))
	}
	for i, g := range r.groups {
		errs = append(errs, home.Admin("RAFT.GROUP", "MOVE", fixedSlot(i), fixedSlot(i), g.Group))
	}
	errs = append(errs, home.AwaitBalanced(settleTimeout))
	pauses, err := r.fleet.MovePauses()
	r.setupMoves = len(pauses)
	return errors.Join(append(errs, err)...)
}

// startGroup starts a group with wrong clocks and then corrects them. Log time never jumps, so the groups'
// log times stay hours apart, and every move must convert its deadlines.
func (r *run) startGroup(g *fleet.Fleet) error {
	if r.opts.lifecycle || r.opts.profile != nil { // the archive needs the right time
		return errors.Join(r.skewClocks(g), g.Start(settleTimeout))
	}
	setClocks := func(offset time.Duration) (err error) {
		for _, n := range g.Nodes {
			err = errors.Join(err, n.SetClock(offset))
		}
		return err
	}
	offset := -time.Duration(slices.Index(r.groups, g)) * time.Hour
	return errors.Join(setClocks(offset), g.Start(settleTimeout), setClocks(0), r.skewClocks(g))
}

// moveSlots keeps assigning the workloads' slots to random groups until ctx is done. It does not wait
// for the moves, so the plan also changes while they run.
func (r *run) moveSlots(ctx context.Context) {
	const maxSlots, timeout = 3, time.Second
	rnd := rand.New(rand.NewPCG(r.opts.Seed, 0x510f))
	pace := movePace
	if r.opts.lifecycle || r.opts.volumes {
		pace = lifecycleMovePace
	}
	for wait(ctx, time.Duration(rnd.Int64N(int64(2*pace)))) {
		first := rnd.IntN(workload.Slots)
		last := min(first+rnd.IntN(maxSlots), workload.Slots-1)
		n, to := r.fleet.Nodes[rnd.IntN(len(r.fleet.Nodes))], r.groups[rnd.IntN(len(r.groups))]
		var options []any
		if r.evicts() { // the home group is full
			options = []any{"FORCE"}
		}
		// Let the request finish, so that the plan does not change during the final reads.
		request, cancel := context.WithTimeout(context.Background(), timeout)
		_, _ = n.Do(request, append([]any{"RAFT.GROUP", "MOVE", first, last, to.Group}, options...)...) // may fail during a fault; see checkMoves
		cancel()
	}
}

// pickEnv returns the group that suffers the next fault.
func (r *run) pickEnv(rnd *rand.Rand, kind string) *nemesis.Env {
	if !r.sharded() {
		return r.envs[0]
	}
	if r.opts.lifecycle && nemesis.SendsCommands(kind) { // which the last group refuses once it is removed
		return r.envs[rnd.IntN(len(r.envs)-1)]
	}
	return r.envs[rnd.IntN(len(r.envs))]
}

// stepWithKills alternates between the schedule and brief kills at the steps of a move. The kills that
// have not occurred when timed is done follow afterwards, unless ctx is done too.
func (r *run) stepWithKills(ctx, timed context.Context, schedule *nemesis.Schedule) error {
	kills, err := nemesis.NewSchedule(r.opts.Seed, nemesis.MoveKills(), true)
	if err != nil {
		return err
	}
	for i := 1; timed.Err() == nil; i++ {
		kill := kills.Next()
		kill.Hold, kill.Quiet = kill.Hold/4, kill.Quiet/4
		if !r.step(timed, kill) {
			return nil
		}
		due := i%killsPerStep == 0 || len(r.missingKills()) == 0
		if due && timed.Err() == nil && !r.step(timed, schedule.Next()) {
			return nil
		}
	}
	for range maxKillRounds {
		for _, kind := range r.missingKills() {
			if ctx.Err() != nil || !r.step(ctx, nemesis.Step{Kinds: []string{kind}}) {
				return nil
			}
		}
	}
	if missing := r.missingKills(); len(missing) > 0 {
		r.violate("could not inject %s", strings.Join(missing, ", "))
	}
	return nil
}

func (r *run) missingKills() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.DeleteFunc(nemesis.MoveKills(), func(kind string) bool { return r.faults[kind] > 0 })
}

// awaitMove gives a short run with few requests the time to move a slot. checkMoves reports a run that does not.
func (r *run) awaitMove(ctx context.Context) {
	for start := time.Now(); r.sharded() && time.Since(start) < r.settle; {
		if pauses, err := r.fleet.MovePauses(); err != nil || len(pauses) > r.setupMoves || !wait(ctx, watchPause) {
			return
		}
	}
}

// checkMoves checks that slots have moved, and returns lines for the summary.
func (r *run) checkMoves() string {
	if !r.sharded() {
		return ""
	}
	pauses, err := r.fleet.MovePauses()
	moves := len(pauses) - r.setupMoves
	if err != nil {
		r.violate("cannot count the moves: %v", err)
	} else if moves == 0 {
		r.violate("no slot has moved")
	}
	var kills []string
	for _, step := range nemesis.MoveSteps {
		source, target := nemesis.MoveKill(nemesis.Source, step), nemesis.MoveKill(nemesis.Target, step)
		kills = append(kills, fmt.Sprintf("%s %d+%d", step, r.faults[source], r.faults[target]))
	}
	return fmt.Sprintf("moves: %d completed; leaders killed at each step (source+target): %s\n", moves, strings.Join(kills, ", "))
}
