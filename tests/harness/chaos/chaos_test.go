//go:build linux

package chaos

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/tests/harness/chaos/check"
	"github.com/raftkv/raftkv/tests/harness/chaos/nemesis"
	"github.com/raftkv/raftkv/tests/harness/chaos/network"
	"github.com/raftkv/raftkv/tests/harness/chaos/workload"
	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/tier"
	"github.com/raftkv/raftkv/tests/support/tmpdir"
)

// seedEnv overrides the default seed.
const seedEnv = "RAFTKV_CHAOS_SEED"

// TestMain builds the binary while the machine's network is available, in case go has to
// download something. Then it runs the tests in a private network.
func TestMain(m *testing.M) { os.Exit(runTests(m)) }

func runTests(m *testing.M) (code int) {
	if nightly := tier.Size(false, true); nightly { // its tests mount volumes
		tmpdir.UseDisk()
	}
	if network.Inside() || os.Getenv(proc.FaultsEnv) != "" {
		return network.Main(func() int { return proc.Main(m) })
	}
	binary, err := proc.Binary("faults")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return network.Main(m.Run, proc.FaultsEnv+"="+binary)
}

// output forwards the run's output to the test log.
type output struct{ t *testing.T }

func (o output) Write(p []byte) (int, error) {
	o.t.Logf("%s", p)
	return len(p), nil
}

// TestCombined is a short run of make chaos PROFILE=combined. Its seed has no upgrade.
func TestCombined(t *testing.T) {
	shortRun(t, Options{Duration: 12 * time.Second, Untimed: true}, func(ctx context.Context, opts Options) (*Result, error) {
		return Combined(ctx, opts, os.Getenv(proc.PreviousEnv))
	})
}

// shortRun runs all workloads under short faults, and keeps the run's files on failure.
func shortRun(t *testing.T, opts Options, run func(context.Context, Options) (*Result, error)) {
	if _, err := proc.NoteSources(); err != nil {
		t.Fatal(err)
	}
	seed := uint64(1)
	if text := os.Getenv(seedEnv); text != "" {
		var err error
		if seed, err = strconv.ParseUint(text, 10, 64); err != nil {
			t.Fatalf("%s: %v", seedEnv, err)
		}
	}
	dir, err := os.MkdirTemp("", "raftkv-chaos-")
	if err != nil {
		t.Fatal(err)
	}
	opts.Binary, opts.Dir, opts.Nodes, opts.Seed = os.Getenv(proc.FaultsEnv), dir, 3, seed
	opts.Workloads, opts.Short, opts.Out = workload.All, true, output{t}
	res, err := run(context.Background(), opts)
	if err != nil {
		t.Fatalf("%s=%d, see %s: %v", seedEnv, seed, dir, err)
	}
	t.Logf("%s=%d\n%s", seedEnv, seed, res.Summary)
	for _, v := range res.Violations {
		t.Error(v)
	}
	if t.Failed() {
		t.Logf("kept in %s: %v", dir, res.Files)
		return
	}
	if err := os.RemoveAll(dir); err != nil {
		t.Error(err)
	}
}

// started returns a run with a live cluster but no clients or faults. Unless the flags say otherwise, a stall causes no
// election.
func started(t *testing.T, flags ...string) *run {
	t.Helper()
	r, err := newRun(Options{
		Binary: os.Getenv(proc.FaultsEnv), Dir: t.TempDir(), Nodes: 3, Out: output{t}, RightClocks: true,
		flags: append([]string{"--network", "wan"}, flags...),
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(r.close)
	return r
}

// A run must notice that a cluster has lost an acknowledged write. The nodes are real; the write
// is only in the history.
func TestLostWriteIsNoticed(t *testing.T) {
	t.Parallel()
	r := started(t)
	s := workload.NewSession(r.rec, r.places[0], workload.Plain)
	defer s.Close()
	var op check.Op
	proc.Eventually(t, settleTimeout, "a write", func() error { // a session gives up after a few seconds
		if op = s.Do(t.Context(), check.Op{Workload: check.Register, Kind: check.Set, Key: "k", Arg: "made"}); op.Outcome != check.OK {
			return errors.New(op.Error)
		}
		return nil
	})
	op.Arg, op.Call, op.Return = "never made", r.rec.History.Now(), r.rec.History.Now()
	r.rec.History.Record(op)
	r.finish()
	res, err := r.evaluate()
	if err != nil {
		t.Fatal(err)
	}
	all := strings.Join(res.Violations, "\n")
	if !strings.Contains(all, "not linearizable") || !strings.Contains(all, "audit failed") {
		t.Errorf("violations %q, want one of the history and one of the audit", all)
	}
}

// A run must notice nodes with different keys, even if no client named the key.
func TestDifferentKeysAreNoticed(t *testing.T) {
	t.Parallel()
	r := started(t)
	odd := r.fleet.Nodes[2]
	// The node that differs is replaced by one that forms a cluster of its own.
	odd.Kill()
	if err := odd.Replace(nil); err != nil {
		t.Fatal(err)
	}
	proc.Eventually(t, settleTimeout, "a write to the odd one", func() error {
		_, err := odd.Do(context.Background(), "SET", "odd", "1")
		return err
	})
	if err := r.compareKeys(r.fleet); err == nil || !strings.Contains(err.Error(), "odd") {
		t.Errorf("%v, want an error that names the key", err)
	}
}

// A run must detect a cluster that does not recover, and an unexpected process exit.
func TestPermanentOutageIsNoticed(t *testing.T) {
	t.Parallel()
	r := started(t)
	r.settle = 3 * time.Second
	if found := r.fleet.Faults(); len(found) > 0 {
		t.Fatal(found)
	}
	r.fleet.Nodes[0].Kill()
	ctx, cancel := context.WithTimeout(context.Background(), settleTimeout)
	defer cancel()
	r.fleet.Nodes[1].Do(ctx, "SHUTDOWN") // no reply on success
	proc.Eventually(t, settleTimeout, "the node ended", func() error {
		if r.fleet.Nodes[1].Running() {
			return errors.New("it runs")
		}
		return nil
	})
	if r.awaitService(nemesis.Step{Kinds: []string{"kill"}}) || len(r.violations) == 0 {
		t.Error("service reported as recovered with two of three nodes down")
	}
	if found := r.fleet.Faults(); len(found) != 1 || !strings.Contains(found[0], "exited unexpectedly") {
		t.Errorf("node failures = %q, want one unexpected exit", found)
	}
}
