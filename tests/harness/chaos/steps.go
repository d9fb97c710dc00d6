//go:build linux

package chaos

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/raftkv/raftkv/tests/harness/chaos/check"
	"github.com/raftkv/raftkv/tests/harness/chaos/fleet"
	"github.com/raftkv/raftkv/tests/harness/chaos/nemesis"
	"github.com/raftkv/raftkv/tests/harness/chaos/workload"
	"github.com/raftkv/raftkv/tests/internal/proc"
)

// step injects a step's faults, heals them, and waits for service to recover. It reports whether
// the run should continue.
func (r *run) step(ctx context.Context, s nemesis.Step) bool {
	rnd := rand.New(rand.NewPCG(s.Seed, 0))
	var active []*nemesis.Fault
	for i, kind := range s.Kinds {
		if i > 0 {
			wait(ctx, s.Gap)
		}
		f, err := r.pickEnv(rnd, kind).Inject(kind, rnd)
		if err != nil {
			r.logf("cannot inject %s: %v", kind, err)
			r.locked(func() { r.skipped++ })
			continue
		}
		active = append(active, f)
		r.logf("begin %s", f)
		r.setNow(describe(active))
		r.locked(func() { r.faults[kind]++ })
	}
	wait(ctx, s.Hold)
	r.heal(active)
	r.setNow("healed " + describe(active))
	if !r.awaitService(s) {
		return false
	}
	r.setNow("quiet")
	quiet := check.Fault{Kind: check.Quiet, From: r.rec.History.Now()}
	wait(ctx, s.Quiet)
	quiet.To = r.rec.History.Now()
	r.rec.History.AddFault(quiet)
	return true
}

// heal ends faults. Those that need a working cluster, such as a member replacement, come last.
func (r *run) heal(faults []*nemesis.Fault) {
	slices.SortStableFunc(faults, func(a, b *nemesis.Fault) int { return boolToInt(a.Waits) - boolToInt(b.Waits) })
	for _, f := range faults {
		if err := r.envs[0].Heal(f); err != nil {
			r.violate("%v", err)
		}
		r.logf("healed %s", f)
	}
}

func boolToInt(b bool) int {
	if b {
		return 1
	}
	return 0
}

func describe(faults []*nemesis.Fault) string {
	var texts []string
	for _, f := range faults {
		texts = append(texts, f.String())
	}
	return strings.Join(texts, " + ")
}

const (
	// attemptTimeout bounds one availability probe.
	attemptTimeout = 2 * time.Second
	// outageLogThreshold is the shortest outage of a side that is logged.
	outageLogThreshold = time.Second
)

// awaitService waits until a client on every side can write, every node forwards a write and serves
// a linearizable read, and messages reach all nodes. It reports whether service recovered.
func (r *run) awaitService(s nemesis.Step) bool {
	start := time.Now()
	errs := make([]error, r.serving+1) // the last is for pub/sub
	var asking sync.WaitGroup
	for i, place := range r.places[:r.serving] {
		if r.opts.lifecycle && i >= len(r.places)-r.opts.Nodes { // the last group may have been removed
			continue
		}
		asking.Go(func() {
			session := workload.NewSession(r.rec, place, workload.Plain)
			defer session.Close()
			staying := workload.NewSession(r.rec, place, workload.Forwarded)
			defer staying.Close()
			var last error
			errs[i] = proc.Poll(r.settle, func() (err error) {
				defer func() { last = cmp.Or(err, last) }()
				ctx, cancel := context.WithTimeout(context.Background(), r.attemptTimeout())
				defer cancel()
				if err := session.Works(ctx, "probe:"+workload.Tag(i)); err != nil {
					return fmt.Errorf("clients next to %s: %w", r.fleet.Nodes[i].Name, err)
				}
				if err := staying.Works(ctx, "probe:"+workload.Tag(i)); err != nil {
					return fmt.Errorf("forwarded clients at %s: %w", r.fleet.Nodes[i].Name, err)
				}
				if err := r.fleet.Nodes[i].Ready(); err != nil {
					return fmt.Errorf("%s: %w", r.fleet.Nodes[i].Name, err)
				}
				return nil
			})
			if took := time.Since(start); took > outageLogThreshold {
				r.logf("%s recovered after %s; the last error was %v", r.fleet.Nodes[i].Name, took.Round(time.Millisecond), last)
			}
		})
	}
	if slices.Contains(r.opts.Workloads, check.Messages) {
		asking.Go(func() { errs[r.serving] = proc.Poll(r.settle, r.messagesArrive) })
	}
	asking.Wait()
	took := time.Since(start)
	r.logf("service recovered after %s", took.Round(time.Millisecond))
	r.locked(func() { r.recoveries = append(r.recoveries, unavailability{s, took}) })
	if err := errors.Join(errs...); err != nil {
		r.violate("service had not recovered %s after %s: %v", r.settle, s, err)
		return false
	}
	// A node that was cut off for long must apply what it missed before it can answer a forwarded write.
	if took > max(RecoveryTimeout, s.Hold/2) && !r.opts.Untimed {
		r.violate("service recovered only %s after %s", took.Round(time.Millisecond), s)
	}
	return true
}

// attemptTimeout returns the time for one probe, which on a busy machine may be spent on its connections and logins.
func (r *run) attemptTimeout() time.Duration {
	if r.opts.Untimed {
		return RecoveryTimeout
	}
	return attemptTimeout
}

// messagesArrive checks once that messages flow between all nodes.
func (r *run) messagesArrive() error {
	ctx, cancel := context.WithTimeout(context.Background(), r.attemptTimeout())
	defer cancel()
	err := workload.MessagesArrive(ctx, r.places[:r.serving])
	if ctx.Err() != nil {
		r.logf("messages do not arrive yet: %v", err)
	}
	return err
}

// Intervals for polling the cluster and printing progress.
const (
	watchPause = 250 * time.Millisecond
	tellPause  = 4 * time.Second
)

// watch records a group's leadership in the history. For the home group it also prints progress every
// few seconds.
func (r *run) watch(ctx context.Context, group *fleet.Fleet) {
	var (
		leading   check.Fault
		term      int64
		told      = time.Now()
		toldCount int
	)
	end := func() {
		if leading.Node != "" {
			leading.To = r.rec.History.Now()
			r.rec.History.AddFault(leading)
			leading.Node = ""
		}
	}
	pause := watchPause
	if r.opts.volumes { // see startClients
		pause *= 4
	}
	for wait(ctx, pause) {
		switch leader, s := group.Leader(); {
		case leader == nil:
			end()
		case leader.Name != leading.Node || s.Term != term:
			end()
			term = s.Term
			leading = check.Fault{Node: leader.Name, Kind: check.Leading, Note: fmt.Sprint("term ", term), From: r.rec.History.Now()}
		}
		if time.Since(told) >= tellPause && group == r.groups[0] {
			count := r.rec.History.Len()
			r.printProgress(float64(count-toldCount)/time.Since(told).Seconds(), leading.Node, term)
			told, toldCount = time.Now(), count
		}
	}
	end()
}

func (r *run) printProgress(rate float64, leader string, term int64) {
	if leader == "" {
		leader = "none"
	}
	var sum workload.Tally
	for _, t := range r.rec.Tallies() {
		sum.OK, sum.Failed, sum.Unknown = sum.OK+t.OK, sum.Failed+t.Failed, sum.Unknown+t.Unknown
	}
	r.mu.Lock()
	now := r.now
	r.mu.Unlock()
	fmt.Fprintf(r.opts.Out, "%4.0fs  %4.0f ops/s  ok %d  failed %d  unknown %d  leader %s  term %d  %s\n",
		time.Since(r.began).Seconds(), rate, sum.OK, sum.Failed, sum.Unknown, leader, term, now)
}

func (r *run) setNow(what string) { r.locked(func() { r.now = what }) }

// locked calls change with mu held.
func (r *run) locked(change func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	change()
}

// logf adds a line to the run's own log.
func (r *run) logf(format string, args ...any) {
	r.locked(func() {
		fmt.Fprintf(&r.log, "%8.3f  %s\n", time.Since(r.began).Seconds(), fmt.Sprintf(format, args...))
	})
}

// background runs tasks until stop is called, which waits for them.
func background(tasks ...func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	for _, task := range tasks {
		running.Go(func() { task(ctx) })
	}
	return func() {
		cancel()
		running.Wait()
	}
}

// wait sleeps for d and reports whether ctx is still active.
func wait(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-ctx.Done():
		return false
	}
}
