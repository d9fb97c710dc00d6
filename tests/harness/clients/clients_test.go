//go:build linux

package clients

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/raftkv/raftkv/tests/harness/chaos/network"
	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/tier"
)

// tested holds the clients of this tier. Only the nightly tier has the JVMs, which take long to start, and the
// variants of Go libraries, each of which takes a minute to compile.
var tested = tier.Size(slices.DeleteFunc(slices.Clone(All), func(c *Client) bool { return c.class != "" || len(c.build) > 1 }), All)

// TestMain builds raftkv and the drivers while the machine's network is available, in case go has
// to download something. Then it runs the tests in a private network.
func TestMain(m *testing.M) {
	code, err := runTests(m)
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		code = 1
	}
	os.Exit(code)
}

func runTests(m *testing.M) (code int, err error) {
	if network.Inside() {
		return proc.Main(m), nil
	}
	binary, err := Build(tested)
	if err != nil {
		return 0, err
	}
	return network.Main(m.Run, proc.FaultsEnv+"="+binary), nil
}

// paths also accesses the sources and drivers, so go test's cache notices when they change.
func paths(t *testing.T) Paths {
	t.Helper()
	root, err := proc.NoteSources()
	proc.Must(t, err)
	proc.Must(t, filepath.WalkDir("testdata", func(_ string, _ fs.DirEntry, err error) error { return err }))
	return Paths{Root: root, Binary: proc.BuildFaults(t), Dir: t.TempDir()}
}

// steadyPaths is like paths, and gives the nodes long timeouts, so that a stall causes no election.
func steadyPaths(t *testing.T) Paths {
	p := paths(t)
	p.flags = []string{"--network", "wan"}
	return p
}

// In every mode, each client's features work, no write is lost when the leader is killed, and the
// client recovers. Clients of a forwarding follower see no errors. The leader is restarted, because
// some libraries never leave a dead address.
func TestClientsThroughKill(t *testing.T) {
	t.Parallel()
	p := steadyPaths(t)
	plan, err := NewPlan("")
	proc.Must(t, err)
	plan.Clients = tested
	outcomes, err := Trial{Paths: p, System: RaftKV, Fault: Restart, Pairs: plan.Pairs(RaftKV), Watch: proc.Timeout}.Run()
	proc.Must(t, err)
	for _, pair := range plan.Pairs(RaftKV) {
		t.Run(pair.Client.Name+"/"+string(pair.Mode), func(t *testing.T) {
			o := outcomes[pair]
			if o.Broken != nil {
				t.Fatalf("%v; if the library is missing, run make deps", o.Broken)
			}
			if o.Lost > 0 || !o.Recovered || (pair.Mode == Single || pair.Mode == HTTP) && o.Errors+o.Twice > 0 {
				t.Errorf("%+v", *o)
			}
		})
	}
}

func TestTools(t *testing.T) {
	t.Parallel()
	checks, err := Tools(steadyPaths(t))
	proc.Must(t, err)
	for _, c := range checks {
		if c.Err != nil {
			t.Errorf("redis-cli %s: %v", c.Name, c.Err)
		}
	}
}
