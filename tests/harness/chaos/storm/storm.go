//go:build linux

// Package storm tries to get nodes killed for their memory. A seed draws a cluster with small memory limits, its data, and
// phases of commands from the declarations. No node or tool may die, every node must restart, and deleting the keys must
// restore service. The package checks no other replies: any request may be refused.
package storm

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/redis/go-redis/v9/logging"

	"github.com/raftkv/raftkv/tests/internal/cgroup"
)

const (
	// A load ends early once the nodes together have used this much CPU time. A limit on wall time would let a busy
	// machine do less work.
	maxFillCPU, maxSweepCPU = 10 * time.Second, 3 * time.Second
	// A load also ends if no reply arrives for stallTimeout while the nodes are idle, as with blocking commands.
	stallTimeout = 3 * time.Second

	recoveryTimeout = 2 * time.Minute
	pollInterval    = 50 * time.Millisecond
	timeFormat      = "15:04:05.000"
)

// Options configures Run.
type Options struct {
	Binary   string
	Dir      string    // for data and logs; must exist
	Out      io.Writer // for progress, which is also written to storm.log in Dir
	KeepData bool      // keep the data directories as well as the logs
}

// Result is the verdict on a scenario.
type Result struct {
	Violations []string
	Brief      string // one line about the cluster and its failure, if any
}

// A run is the execution of a scenario.
type run struct {
	*Scenario
	opts    Options
	cluster *cluster
	step    string      // what the run is doing
	written map[int]int // the approximate number of keys that the cluster has accepted, by data set
}

// Run runs a scenario until its first violation. An error means that there is no verdict. The process must have been
// started by network.Isolate.
func Run(ctx context.Context, s *Scenario, opts Options) (res Result, err error) {
	logging.Disable() // go-redis logs each node that is down
	log, err := os.Create(filepath.Join(opts.Dir, "storm.log"))
	if err != nil {
		return res, err
	}
	defer log.Close()
	opts.Out = io.MultiWriter(opts.Out, log)
	r := &run{Scenario: s, opts: opts, cluster: &cluster{dir: opts.Dir}, written: map[int]int{}}
	warning := cgroup.FallbackWarning()
	res.Brief = s.describeCluster() + when(warning != "", ", only GOMEMLIMIT")
	r.logf("%s%s", res.Brief, when(warning != "", "\n"+warning))

	defer func() { err = errors.Join(err, r.cluster.close(opts.KeepData)) }()
	if err := r.cluster.create(s, opts.Binary, warning == ""); err != nil {
		return res, err
	}
	if err := r.cluster.start(); err != nil {
		return res, err
	}
	if failure := r.watch(ctx, r.runSteps); failure != nil && ctx.Err() == nil {
		text := strings.ReplaceAll(failure.Error(), "\n", "; ")
		r.logf("FAILED: %s", text)
		res.Violations = []string{text + "\n  in " + r.step}
		step, _, _ := strings.Cut(r.step, ":")
		res.Brief += fmt.Sprintf("; in %s: %.80s", step, text)
	}
	return res, ctx.Err()
}

// watch runs work, and cancels it as soon as a node fails. It returns the nodes' failures, or else the error of work.
func (r *run) watch(ctx context.Context, work func(context.Context) error) error {
	ctx, cancel := context.WithCancel(ctx)
	var watchers sync.WaitGroup
	for _, n := range r.cluster.nodes {
		watchers.Go(func() { n.recordInfo(ctx) })
	}
	var first error
	watchers.Go(func() {
		defer cancel()
		for ; first == nil && ctx.Err() == nil; time.Sleep(pollInterval) {
			first = r.cluster.check()
		}
	})
	err := work(ctx)
	cancel()
	watchers.Wait()
	// Check again and prefer the result: the kernel counts an OOM kill before the process exits, so the first check may
	// have seen the kill but not the exit.
	err = cmp.Or(r.cluster.check(), first, err)
	for _, n := range r.cluster.nodes {
		err = errors.Join(err, n.checkLogs())
	}
	return err
}

func (r *run) runSteps(ctx context.Context) error {
	if r.step = "the setup"; r.cache {
		if err := r.cluster.groups[0].Admin("CONFIG", "SET", "maxmemory-policy", "allkeys-lru"); err != nil {
			return err
		}
	}
	type step struct {
		name string
		run  func(context.Context) error
	}
	var steps []step
	for i, p := range r.phases {
		steps = append(steps, step{fmt.Sprintf("phase %d: %s", i+1, p), func(ctx context.Context) error { return r.runPhase(ctx, &p) }})
	}
	deletion := step{"the deletion of all keys", r.restoreService}
	if r.deletesFirst {
		steps = append(steps, deletion)
	}
	for _, s := range append(steps, step{"the restart of all nodes", r.restart}, deletion) {
		r.step = s.name
		r.logf("%s", s.name)
		if err := s.run(ctx); err != nil {
			return err
		}
		if err := await(ctx, r.cluster.ready); err != nil {
			return err
		}
	}
	return nil
}

func (r *run) runPhase(ctx context.Context, p *phase) error {
	if p.index {
		if _, err := r.cluster.nodes[0].do(ctx, p.data.indexCreation()...); err != nil { // a full cluster refuses
			r.logf("  %v", err)
		}
	}
	return p.state.run(r, ctx, p)
}

// runLoad runs the clients of a phase.
func (r *run) runLoad(ctx context.Context, p *phase) error {
	l := &load{phase: p, keys: max(r.written[p.data.number], len(tags)), requests: p.templates(), outcomes: map[string]int{}}
	budget, target := maxSweepCPU, ""
	if p.fills {
		l.keys, budget = p.data.keys, maxFillCPU
	} else if p.hot {
		l.keys = len(tags)
	}
	err := await(ctx, func() error {
		n, addr, err := r.cluster.endpoint(p.route)
		if err == nil {
			target, l.dial = n.Name, func(ctx context.Context) (net.Conn, error) { return n.Side.DialLocal(ctx, addr) }
		}
		return err
	})
	if err != nil {
		return err
	}
	loadCtx, cancel := context.WithTimeout(ctx, recoveryTimeout)
	var clients sync.WaitGroup
	clients.Go(func() { l.run(loadCtx); cancel() })
	r.awaitBudget(loadCtx, l, budget)
	cancel()
	clients.Wait()
	if p.fills {
		l.keys = l.writtenKeys()
		r.written[p.data.number] = l.keys
	}
	r.logf("  %d keys of %s at %s: %s; peak RSS %v MiB", l.keys, p.data.prefix(), target, l.summary(), r.peaks())
	return ctx.Err()
}

// runLoadDuring runs the clients of a phase concurrently with work, and waits for both.
func (r *run) runLoadDuring(ctx context.Context, p *phase, work func() error) error {
	done := make(chan error)
	go func() { done <- work() }()
	err := r.runLoad(ctx, p)
	return errors.Join(err, <-done)
}

// awaitBudget returns when the nodes have used the budget of CPU time, the load has stalled, or ctx is done.
// While a node's peak memory keeps rising, the load gets up to four times the budget.
func (r *run) awaitBudget(ctx context.Context, l *load, budget time.Duration) {
	const idleCPU, minRiseMiB = stallTimeout / 20, 4
	nodes, start := time.Duration(len(r.cluster.active())), r.cluster.cpuTime()
	progressAt, progressCPU, received := time.Now(), start, int64(0)
	peak, end := slices.Max(r.peaks()), start+budget
	for ; ctx.Err() == nil && time.Since(progressAt) < stallTimeout; time.Sleep(pollInterval) {
		cpu := r.cluster.cpuTime()
		if now := slices.Max(r.peaks()); now >= peak+minRiseMiB {
			peak, end = now, max(end, cpu+budget/3)
		}
		if cpu > min(end, start+4*budget) {
			return
		}
		if now := l.received.Load(); now > received || cpu-progressCPU > nodes*idleCPU {
			progressAt, progressCPU, received = time.Now(), cpu, now
		}
	}
}

// restart kills all nodes at once and starts them again.
func (r *run) restart(context.Context) (err error) {
	nodes := r.cluster.active()
	for _, n := range nodes {
		n.Kill()
	}
	for _, n := range nodes {
		err = errors.Join(err, n.Start())
	}
	return err
}

// restoreService deletes all keys, and then writes and reads through every node.
func (r *run) restoreService(ctx context.Context) error {
	for _, p := range r.phases {
		if p.fills {
			if err := r.deleteKeys(ctx, p.data); err != nil {
				return err
			}
		}
	}
	if err := r.retry(ctx, "FLUSHALL"); err != nil { // the drawn commands may have created keys in any database
		return err
	}
	value := randomLetters(mib)
	return await(ctx, func() error {
		for _, n := range r.cluster.active() {
			for _, tag := range tags {
				if _, err := n.do(ctx, "SET", tag+n.Name, value); err != nil {
					return err
				}
				if got, err := n.do(ctx, "GET", tag+n.Name); got != value {
					return cmp.Or(err, fmt.Errorf("GET at %s returns another value", n.Name))
				}
			}
		}
		return nil
	})
}

func (r *run) deleteKeys(ctx context.Context, d dataset) error {
	const batch = 1000 * len(tags)
	end := min(d.keys, r.written[d.number]+batch)
	for first := 0; first < end; first += batch {
		for tag := range tags {
			call := []string{"DEL"}
			for i := first + tag; i < min(end, first+batch); i += len(tags) {
				call = append(call, d.key(i))
			}
			if err := r.retry(ctx, call...); err != nil {
				return err
			}
		}
	}
	return nil
}

// retry repeats a command until it succeeds.
func (r *run) retry(ctx context.Context, call ...string) error {
	return await(ctx, func() error {
		_, err := r.cluster.nodes[0].do(ctx, call...)
		return err
	})
}

// peaks returns each server's peak resident size since its start in MiB, or 0 if it is down.
func (r *run) peaks() (sizes []int64) {
	for _, n := range r.cluster.nodes {
		peak, _ := n.PeakMemory()
		sizes = append(sizes, peak/mib)
	}
	return sizes
}

func (r *run) logf(format string, args ...any) {
	fmt.Fprintln(r.opts.Out, time.Now().Format(timeFormat), fmt.Sprintf(format, args...))
}

// await calls check until it returns nil, for up to recoveryTimeout.
func await(ctx context.Context, check func() error) error {
	for deadline := time.Now().Add(recoveryTimeout); ctx.Err() == nil; time.Sleep(pollInterval) {
		err := check()
		if err == nil {
			return nil
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("after %s: %w", recoveryTimeout, err)
		}
	}
	return ctx.Err()
}
