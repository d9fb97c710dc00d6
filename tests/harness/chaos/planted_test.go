//go:build linux && nightly

package chaos

import (
	"context"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/tests/harness/chaos/check"
	"github.com/raftkv/raftkv/tests/harness/chaos/workload"
	"github.com/raftkv/raftkv/tests/internal/proc"
)

// TestPlantedBugsAreFound plants bugs in the server, one at a time, and runs what `make chaos`
// runs, with the faults that should reveal them. The clients' history, or the data of the
// nodes at the end, must show each bug within a few schedules. A node that is only unavailable
// does not count. The planted read barrier has a test of its own: TestStaleProbeFindsVerifyLeader,
// in tests/cluster.
func TestPlantedBugsAreFound(t *testing.T) {
	if _, err := proc.NoteSources(); err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		bug     string
		faults  []string
		only    check.Workload // if set, only this workload runs, which is faster
		finding string         // text expected in the summary
	}{
		{bug: "ack-before-disk", faults: []string{"kill-all"}},
		{bug: "drop-tail", faults: []string{"kill-leader", "transfer"}},
		{bug: "local-clock", faults: []string{"clock-forward", "clock-back", "transfer"}},
		{bug: "lose-element", faults: []string{"transfer"}},
		{bug: "double-element", faults: []string{"transfer"}},
		{"no-fence", []string{"deafen-follower"}, check.Appends, "PHANTOM: append"},
		{"ignore-bound", []string{"deafen-follower"}, check.Levels, "beyond its bound"},
		{"stale-backup", []string{"transfer"}, check.Levels, "it lacks"},
		{"stale-index", []string{"transfer"}, check.Search, "FIND search:"},
	} {
		t.Run(tt.bug, func(t *testing.T) {
			const tries = 3
			start := time.Now()
			for seed := uint64(1); seed <= tries; seed++ {
				opts := Options{
					Binary: os.Getenv(proc.FaultsEnv), Dir: t.TempDir(), Nodes: 3, Seed: seed, Duration: 12 * time.Second,
					Workloads: workload.All, Faults: tt.faults, Short: true, Planted: tt.bug, Out: output{t},
				}
				if tt.only != "" {
					opts.Workloads, opts.Duration, opts.RightClocks = []check.Workload{tt.only}, 4*time.Second, true
				}
				if tt.bug == "stale-backup" {
					opts.Backups = 500 * time.Millisecond
				}
				if found, summary := plantedRun(t, opts); found != "" && strings.Contains(summary, tt.finding) {
					t.Logf("found with seed %d, %.0f s after the start: %s", seed, time.Since(start).Seconds(), found)
					return
				}
			}
			t.Errorf("not found in %d runs", tries)
		})
	}
}

// TestPlantedMoveBugsAreFound is like TestPlantedBugsAreFound for the bugs in moves and routing between groups.
func TestPlantedMoveBugsAreFound(t *testing.T) {
	if _, err := proc.NoteSources(); err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		bug, fault string
		only       check.Workload
		finding    string // text expected in the summary
	}{
		{"unchecked-reads", "snapshot", check.Counter, "nothing explains"},
		{"take-before-give", "kill-source-at-seal", check.Counter, "nothing explains"},
		{"leave-changes", "snapshot", check.Appends, "LOST: append"},
		{"leave-replies", "snapshot", check.Once, "PHANTOM: once"},
		{"leave-token", "snapshot", check.Locks, "number went back"},
		{"no-clock-offset", "snapshot", check.TTL, "nothing explains"},
		{"unchecked-slots", "snapshot", check.Search, "FIND search:"},
		{"route-reversed", "snapshot", check.Pipelines, "out of order"},
		{"route-twice", "kill-follower", check.Pipelines, "out of order"},
	} {
		t.Run(tt.bug, func(t *testing.T) {
			const tries = 10
			for seed := uint64(1); seed <= tries; seed++ {
				opts := Options{
					Binary: os.Getenv(proc.FaultsEnv), Dir: t.TempDir(), Nodes: 3, Groups: 3, Seed: seed, Duration: 12 * time.Second,
					Workloads: []check.Workload{tt.only}, Faults: []string{tt.fault}, Short: true, RightClocks: true, Planted: tt.bug, Out: output{t},
				}
				if tt.bug == "route-twice" {
					// The kill must fall between a write and its reply, so keep writes in flight.
					opts.Pace = time.Millisecond
				}
				if found, summary := plantedRun(t, opts); found != "" && strings.Contains(summary, tt.finding) {
					t.Logf("found with seed %d: %s", seed, found)
					return
				}
			}
			t.Errorf("not found in %d runs", tries)
		})
	}
}

// plantedRun returns, as one line, the violations that the history, the audit or the
// comparison of the nodes found; and the run's summary.
func plantedRun(t *testing.T, opts Options) (violations, summary string) {
	t.Helper()
	r, err := newRun(opts)
	if err != nil {
		t.Fatal(err)
	}
	defer r.close()
	r.settle = 10 * time.Second // a cluster with these bugs may never settle
	if err := r.work(context.Background(), r.injectFaults); err != nil {
		t.Fatal(err)
	}
	r.finish()
	res, err := r.evaluate()
	if err != nil {
		t.Fatal(err)
	}
	var found []string
	for _, v := range res.Violations {
		for _, proof := range []string{"not linearizable", "audit failed", "differ"} {
			if strings.Contains(v, proof) {
				found = append(found, v)
			}
		}
	}
	return strings.ReplaceAll(strings.Join(found, "; "), "\n", " "), res.Summary
}
