//go:build linux

package chaos

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/harness/chaos/check"
	"github.com/raftkv/raftkv/tests/harness/chaos/fleet"
	"github.com/raftkv/raftkv/tests/harness/chaos/workload"
	"github.com/raftkv/raftkv/tests/harness/hashtag"
	"github.com/raftkv/raftkv/tests/internal/proc"
)

const (
	samplePace = 500 * time.Millisecond
	// writeGrace is how long a status may stay healthy while writes fail. Nodes notice a silent peer within 2.5 s.
	writeGrace = 3 * time.Second
	// restoreGrace is the same for restores. The archiving node lists the files every 10 s.
	restoreGrace = 12 * time.Second
	restorePace  = 4 * time.Second
)

// A statusLog samples the status of every node, and meanwhile tries what a healthy status promises: writes to each
// group by a client next to that node, and restores of the archive. Each list has one writer, and is read after stop.
type statusLog struct {
	*run
	samples  [][]check.Observation   // by node
	writes   [][][]check.Observation // by node and group
	restores []check.Observation
}

func newStatusLog(r *run) *statusLog {
	s := &statusLog{run: r, samples: make([][]check.Observation, len(r.places))}
	for range r.places {
		s.writes = append(s.writes, make([][]check.Observation, len(r.groups)))
	}
	return s
}

// start observes the cluster until stop is called.
func (s *statusLog) start(archive bool) (stop func()) {
	var tasks []func(context.Context)
	for i, n := range s.fleet.Nodes {
		tasks = append(tasks, func(ctx context.Context) {
			s.samples[i] = s.observe(ctx, samplePace, func() error { return checkVerdict(n) })
		})
		for g := range s.groups {
			tasks = append(tasks, func(ctx context.Context) { s.writes[i][g] = s.observeWrites(ctx, s.places[i], g) })
		}
	}
	if archive {
		tasks = append(tasks, func(ctx context.Context) { s.restores = s.observe(ctx, restorePace, s.tryRestore) })
	}
	return background(tasks...)
}

// observe calls try until ctx is done.
func (s *statusLog) observe(ctx context.Context, pace time.Duration, try func() error) (all []check.Observation) {
	for wait(ctx, pace) {
		o := check.Observation{Call: s.rec.History.Now()}
		if err := try(); err != nil {
			o.Problem = err.Error()
		}
		o.Return = s.rec.History.Now()
		all = append(all, o)
	}
	return all
}

func (s *statusLog) observeWrites(ctx context.Context, p workload.Place, group int) []check.Observation {
	session := workload.NewSession(s.rec, p, workload.Plain)
	defer session.Close()
	return s.observe(ctx, samplePace, func() error {
		ctx, cancel := context.WithTimeout(context.Background(), attemptTimeout)
		defer cancel()
		err := session.Works(ctx, "probe:"+hashtag.For(fixedSlot(group)))
		if p.ExpectsOOM(err) {
			return nil // the storm's requests take the free memory for moments, which is no fault of the cluster
		}
		if _, refused := errors.AsType[redis.Error](err); !refused && (s.opts.Untimed || s.impaired.Load()) {
			return nil // a busy machine, or the client's own impaired link, can time out the writes of a healthy cluster
		}
		return err
	})
}

// tryRestore rebuilds the latest state from the archive.
func (s *statusLog) tryRestore() error {
	err := s.fleet.Nodes[0].Run(s.settle, "restore", s.file(archiveDir), "--dry-run")
	if err != nil {
		s.logf("%v", err)
	}
	return err
}

// check waits for a healthy status, checks the observations, and returns a line for the summary.
func (s *statusLog) check() string {
	if err := proc.Poll(s.settle, s.checkRecovered); err != nil {
		s.violate("the status is not healthy at the end: %v", err)
	}
	for i, n := range s.fleet.Nodes {
		problems := map[string]int{}
		for _, o := range s.samples[i] {
			problems[cmp.Or(o.Problem, "healthy")]++
		}
		s.logf("the status of %s: %v", n.Name, problems)
		for g, writes := range s.writes[i] {
			if err := check.CheckHealthy(s.samples[i], writes, writeGrace); err != nil {
				s.violate("the status of %s was healthy while writes to group %d failed: %v", n.Name, g+1, err)
			}
		}
		if err := check.CheckHealthy(s.samples[i], s.restores, restoreGrace); err != nil {
			s.violate("the status of %s was healthy while restores failed: %v", n.Name, err)
		}
	}
	return fmt.Sprintf("status: %s samples were healthy; meanwhile %s writes and %s restores did not fail\n",
		share(s.samples...), share(slices.Concat(s.writes...)...), share(s.restores))
}

// checkRecovered returns an error if a node reports a problem other than a slow disk, which a busy machine causes.
func (s *statusLog) checkRecovered() error {
	for _, n := range s.fleet.Nodes[:s.serving] {
		d, err := diagnose(n)
		if err != nil {
			return err
		}
		for _, f := range d.Findings {
			if f.Severity != "notice" && f.Code != "disk-slow" {
				return fmt.Errorf("%s: %s: %s", n.Name, f.Code, f.Cause)
			}
		}
	}
	return nil
}

// healthyTimes returns the times at which a node reported a healthy status.
func (s *statusLog) healthyTimes() (times []int64) {
	for _, o := range slices.Concat(s.samples...) {
		if o.Problem == "" {
			times = append(times, o.Return)
		}
	}
	return times
}

// share describes how many observations had no problem.
func share(lists ...[]check.Observation) string {
	all := slices.Concat(lists...)
	total := len(all)
	return fmt.Sprint(len(slices.DeleteFunc(all, func(o check.Observation) bool { return o.Problem != "" })), " of ", total)
}

// A diagnosis is what raftkv status shows.
type diagnosis struct {
	Verdict  string
	Findings []finding
}

type finding struct{ Code, Severity, Cause string }

func diagnose(n *fleet.Node) (d diagnosis, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*attemptTimeout)
	defer cancel()
	reply, err := n.Do(ctx, "RAFT.DOCTOR", "JSON")
	if err == nil {
		err = json.Unmarshal([]byte(fmt.Sprint(reply)), &d)
	}
	return d, err
}

// checkVerdict returns nil if a node's status is healthy.
func checkVerdict(n *fleet.Node) error {
	d, err := diagnose(n)
	if err == nil && d.Verdict != "healthy" && len(d.Findings) > 0 {
		err = errors.New(d.Verdict + " " + d.Findings[0].Code)
	}
	return err
}
