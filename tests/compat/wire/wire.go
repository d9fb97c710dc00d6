// Package wire checks that a connection to RaftKV behaves like one to Redis at any size and pace:
// make compat ONLY=wire. It draws a scenario from a seed, and plays it against Redis and against
// several deployments of RaftKV. It sees the servers only as their clients do.
package wire

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"
)

// maxLongRuns limits the concurrent runs of long scenarios, which mostly sleep.
const maxLongRuns = 6

// Options configures Run.
type Options struct {
	Binary  string   // the path of raftkv
	Seeds   []uint64 // one for each scenario
	Targets []string // a subset of Targets
	Out     io.Writer
}

// Run plays each seed's scenario against each target, and returns how many of these runs failed.
// It prints a line for each run, and the details of each failure. An error means that a server did
// not start, or that Redis failed too.
func Run(o Options) (failed int, err error) {
	for _, target := range o.Targets {
		if !slices.Contains(Targets, target) {
			return 0, fmt.Errorf("unknown target %q; the targets are %s", target, strings.Join(Targets, ", "))
		}
	}
	c := &comparison{Options: o}
	var short, long []*scenario
	for _, seed := range o.Seeds {
		if s := newScenario(seed); s.long {
			long = append(long, s)
		} else {
			short = append(short, s)
		}
	}
	var wg sync.WaitGroup
	wg.Go(func() { c.compareAll(short, 1) })
	wg.Go(func() { c.compareAll(long, maxLongRuns) })
	wg.Wait()
	return c.failed, c.err
}

// comparison is the state of one call of Run.
type comparison struct {
	Options

	mu     sync.Mutex // guards Out and the fields below
	failed int
	err    error
}

// result is the outcome of one scenario at one target.
type result struct {
	findings []finding
	logs     string
	took     time.Duration
	err      error
}

// compareAll plays the scenarios in order, with a limit on the concurrent runs.
func (c *comparison) compareAll(scenarios []*scenario, limit int) {
	var wg sync.WaitGroup
	slots := make(chan struct{}, limit)
	for _, s := range scenarios {
		atRedis := sync.OnceValue(func() result { return c.play(s, reference) })
		slots <- struct{}{}
		wg.Go(func() {
			atRedis()
			<-slots
		})
		for _, target := range c.Targets {
			slots <- struct{}{}
			wg.Go(func() {
				c.report(s, target, c.play(s, target), atRedis())
				<-slots
			})
		}
	}
	wg.Wait()
}

func (c *comparison) play(s *scenario, target string) result {
	servers, err := deploy(target, c.Binary, s)
	if err != nil {
		return result{err: err}
	}
	defer servers.stop()
	start := time.Now()
	findings, err := play(s, servers)
	return result{findings: findings, logs: servers.logs(), took: time.Since(start), err: err}
}

func (c *comparison) report(s *scenario, target string, ours, redis result) {
	c.mu.Lock()
	defer c.mu.Unlock()
	err := errors.Join(ours.err, redis.err)
	for _, f := range redis.findings {
		if f.kind != missingReply {
			err = errors.Join(err, fmt.Errorf("at Redis: %v", f))
		}
	}
	if err != nil {
		fmt.Fprintf(c.Out, "ERROR seed %d, %s\n%v", s.seed, target, s)
		c.err = errors.Join(c.err, fmt.Errorf("seed %d, %s: %w", s.seed, target, err))
		return
	}
	findings := slices.DeleteFunc(ours.findings, func(f finding) bool { return slices.ContainsFunc(redis.findings, f.sameAs) })
	summary := fmt.Sprintf("seed %d, %s: %.1f s, Redis %.1f s", s.seed, target, ours.took.Seconds(), redis.took.Seconds())
	if len(findings) == 0 {
		fmt.Fprintln(c.Out, "ok  ", summary)
		return
	}
	c.failed++
	fmt.Fprintln(c.Out, "FAIL", summary)
	for _, f := range findings {
		fmt.Fprintf(c.Out, "  * %v\n", f)
	}
	fmt.Fprintf(c.Out, "%v%s  repeat with: make compat ONLY=wire SEED=%d TARGETS=%s\n", s, ours.logs, s.seed, target)
}
