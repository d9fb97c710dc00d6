//go:build linux

package chaos

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/raftkv/raftkv/tests/harness/chaos/check"
	"github.com/raftkv/raftkv/tests/harness/chaos/fleet"
	"github.com/raftkv/raftkv/tests/harness/chaos/nemesis"
	"github.com/raftkv/raftkv/tests/internal/proc"
)

// LivenessWorkloads are light enough to leave the machine's time to the nodes.
var LivenessWorkloads = []check.Workload{check.Register, check.Counter, check.Appends, check.Once, check.Pipelines}

const (
	// permanentTime is how long service must continue under permanent faults. An outage in progress extends it.
	permanentTime = 8 * time.Second
	// adaptTime is the time that the voters get to measure their new round trips before leadership is transferred.
	adaptTime = 3 * time.Second
	// distantTrips is about the number of round trips in an election and a forwarded write and read after it.
	distantTrips = 10
)

// Liveness is like Run, but each random fault is followed by faults that do not heal. They leave a healthy majority in
// each group, whose members must not fail their writes or reads for longer than RecoveryTimeout. Elections must end, and
// transfers to healthy voters must succeed. Options.Faults selects from nemesis.PermanentNames.
func Liveness(ctx context.Context, opts Options) (*Result, error) {
	planner, err := nemesis.NewPlanner(opts.Seed, opts.Faults)
	if err != nil {
		return nil, err
	}
	opts.volumes, opts.RightClocks, opts.Short, opts.Faults = true, true, true, nemesis.ReleaseNames()
	opts.tiering, opts.auditLog = true, true
	opts.flags = append(opts.flags, "--backup-to", filepath.Join(opts.Dir, fleet.Outputs, archiveDir))
	r, err := newRun(opts)
	if err != nil {
		return nil, err
	}
	defer r.close()
	if err := r.enableSlowScript(); err != nil {
		return nil, err
	}
	if err := r.work(ctx, func(ctx, timed context.Context, schedule *nemesis.Schedule) error {
		defer r.startChores()()
		for timed.Err() == nil {
			step := schedule.Next()
			if !r.step(ctx, step) || !r.permanentStep(ctx, planner, step.Seed) {
				break
			}
		}
		r.awaitMove(ctx)
		return nil
	}); err != nil {
		return nil, err
	}
	r.finish()
	return r.evaluate()
}

// A trial is the part of a permanent step that concerns one group.
type trial struct {
	*run
	env    *nemesis.Env
	rnd    *rand.Rand
	plan   nemesis.Plan
	faults []*nemesis.Fault // the permanent ones
}

// permanentStep runs a trial in each group at once, and then heals all faults. It reports whether the run should continue.
// It needs Options.volumes.
func (r *run) permanentStep(ctx context.Context, planner *nemesis.Planner, seed uint64) bool {
	r.impaired.Store(true)
	defer r.impaired.Store(false)
	var trials []*trial
	var groups sync.WaitGroup
	for i, e := range r.envs {
		t, spreads := &trial{run: r, env: e, rnd: rand.New(rand.NewPCG(seed, uint64(i)))}, planner.Spreads()
		if trials = append(trials, t); spreads {
			groups.Go(func() { t.spread(ctx) })
		}
	}
	groups.Wait()
	planned := r.planTrials(planner, trials)
	start := time.Now()
	if planned {
		for _, t := range trials {
			groups.Go(func() { t.runPlan(ctx) })
		}
		groups.Wait()
	}
	var all []*nemesis.Fault
	for _, t := range trials {
		all = append(all, t.faults...)
	}
	r.heal(all)
	r.setNow("healed " + describe(all))
	return planned && r.awaitService(nemesis.Step{Kinds: []string{describe(all)}, Hold: time.Since(start)})
}

// planTrials draws a plan for each trial, and reports whether it succeeded.
func (r *run) planTrials(planner *nemesis.Planner, trials []*trial) bool {
	for i, t := range trials {
		if err := proc.Poll(r.outageLimit(), func() (err error) {
			t.plan, err = planner.Next(t.env)
			return err
		}); err != nil {
			r.violate("group %d, whose voters are all healthy: %v", i+1, err)
			return false
		}
	}
	if r.sharded() && r.places[0].Forward != "" {
		for i, t := range trials {
			t.plan.Router = trials[(i+1)%len(trials)].plan.Spared()
		}
	}
	return true
}

// spread puts the voters at different distances, and transfers leadership to a follower.
func (t *trial) spread(ctx context.Context) {
	f, err := t.env.Spread(t.rnd)
	if err != nil {
		t.violate("cannot inject %v", err)
		return
	}
	t.faults = append(t.faults, f)
	t.begin(f)
	wait(ctx, adaptTime)
	t.checkTransfer(ctx, t.env.Fleet.Nodes, t.env.Fleet.Nodes)
}

// runPlan injects the plan's faults, and checks the majority under those that are permanent.
func (t *trial) runPlan(ctx context.Context) {
	through := t.plan.Majority
	if t.plan.Router != nil {
		through = append(slices.Clone(through), t.plan.Router)
	}
	p := t.startProbes(t.env, through)
	defer p.stop()
	after := ""
	if healed := t.inject(ctx); len(healed) > 0 {
		t.heal(healed)
		p.restart()
		after = ", after " + describe(healed)
	}
	t.setNow("permanent " + describe(t.faults) + after)
	longest, err := t.checkMajority(ctx, p)
	outage := Outage{Faults: describe(t.faults) + after, Longest: longest}
	if err != nil {
		t.violate("with permanent %s: %v\n%s", outage.Faults, err, describeNodes(t.env))
	}
	for _, f := range t.faults {
		outage.Kinds = append(outage.Kinds, f.Kind)
	}
	t.logf("longest outage %s with permanent %s", longest.Round(time.Millisecond), outage.Faults)
	t.locked(func() { t.outages = append(t.outages, outage) })
}

// inject injects the plan's faults, and returns those that are not permanent.
func (t *trial) inject(ctx context.Context) (temporary []*nemesis.Fault) {
	for _, hit := range t.plan.Hits {
		f, err := t.env.Hit(hit, rand.New(rand.NewPCG(t.rnd.Uint64(), 0)))
		if err != nil {
			t.violate("cannot inject %v", err)
			continue
		}
		if hit.Permanent {
			t.faults = append(t.faults, f)
		} else {
			temporary = append(temporary, f)
		}
		t.begin(f)
		wait(ctx, time.Duration(t.rnd.Int64N(int64(1500*time.Millisecond))))
	}
	return temporary
}

func (t *trial) begin(f *nemesis.Fault) {
	t.logf("begin %s", f)
	t.locked(func() { t.run.faults[f.Kind]++ })
}

// checkMajority checks that the majority keeps serving while a slow script runs, elections end and leadership is
// transferred. It returns the majority's longest outage.
func (t *trial) checkMajority(ctx context.Context, p *probes) (longest time.Duration, err error) {
	limit, elections := t.outageLimit(), make(chan error, 1)
	go func() {
		if slices.ContainsFunc(t.faults, func(f *nemesis.Fault) bool { return f.Varies }) {
			elections <- nil
		} else {
			elections <- awaitStableTerm(ctx, t.plan.Majority, 2*limit)
		}
	}()
	if _, err = p.watch(ctx, permanentTime/2, limit); err == nil {
		err = t.watchSlowScript(ctx, p)
	}
	unstable := <-elections
	if err == nil && unstable == nil {
		t.checkTransfer(ctx, t.plan.Majority, t.faultless())
	}
	longest, err = p.watch(ctx, 0, limit)
	return longest, errors.Join(err, unstable)
}

// watchSlowScript runs the slow script, if the run has one, and returns the probes' error. The script's running time is
// subtracted from outages. On a busy machine that time exceeds slowScriptTime, so it is polled from the member that has
// no faults.
func (t *trial) watchSlowScript(ctx context.Context, p *probes) error {
	limit, spared := t.outageLimit(), t.plan.Spared()
	if t.scriptTurns.Load() > 0 {
		p.excuse(slowScriptTime)
		defer p.excuse(0)
		defer background(func(ctx context.Context) {
			for took := slowScriptTime; wait(ctx, watchPause); p.excuse(min(took, limit)) {
				if s, err := spared.Status(); err == nil {
					took = max(took, time.Duration(s.SlowEntryMS)*time.Millisecond)
				}
			}
		})()
		_ = t.runSlowScript(t.places[spared.Index], t.env.Tag, limit) // the probes report an outage
	}
	_, err := p.watch(ctx, permanentTime/2, limit)
	return err
}

// faultless returns the members of the majority that have no permanent fault, and are not among the Peers of a fault
// that affects only some of a node's links.
func (t *trial) faultless() []*fleet.Node {
	return slices.DeleteFunc(slices.Clone(t.plan.Majority), func(n *fleet.Node) bool {
		return slices.ContainsFunc(t.plan.Hits, func(h nemesis.Hit) bool { return h.Node == n && h.Permanent }) ||
			slices.ContainsFunc(t.faults, func(f *nemesis.Fault) bool { return slices.Contains(f.Peers, n.Name) })
	})
}

// checkTransfer transfers leadership to a random target other than the leader. It does nothing if there is no such
// target, or if the leader is not among the healthy nodes.
func (t *trial) checkTransfer(ctx context.Context, healthy, targets []*fleet.Node) {
	draw, leader := t.rnd.Uint(), t.env.Fleet.AwaitLeader(t.outageLimit())
	targets = slices.DeleteFunc(slices.Clone(targets), func(n *fleet.Node) bool { return n == leader })
	if len(targets) == 0 || !slices.Contains(healthy, leader) {
		return
	}
	target := targets[draw%uint(len(targets))]
	t.logf("transfer from %s to %s", leader.Name, target.Name)
	if err := transfer(ctx, t.env.Fleet, target, t.outageLimit()); err != nil {
		t.violate("with permanent %s: %v\n%s", describe(t.faults), err, describeNodes(t.env))
	}
}

// outageLimit adds distantTrips round trips to the run's limit, which is promised for a local network.
func (t *trial) outageLimit() time.Duration {
	limit := t.run.outageLimit()
	for _, f := range t.faults {
		limit += distantTrips * f.RoundTrip
	}
	return limit
}

func (r *run) outageLimit() time.Duration {
	if r.opts.Untimed {
		return settleTimeout
	}
	return RecoveryTimeout
}

// describeNodes returns a line with each node's view of its group.
func describeNodes(e *nemesis.Env) (text string) {
	for _, n := range e.Fleet.Nodes {
		if s, err := n.Status(); err != nil {
			text += fmt.Sprintf("    %s: %v\n", n.Name, err)
		} else {
			text += fmt.Sprintf("    %s: %s in term %d, leader %q, last index %d, committed %d, applied %d\n",
				n.Name, s.Role, s.Term, s.LeaderID, s.LastLogIndex, s.CommitIndex, s.AppliedIndex)
		}
	}
	return text
}
