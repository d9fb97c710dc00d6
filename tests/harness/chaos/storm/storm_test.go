//go:build linux

package storm

import (
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/tests/harness/chaos/network"
	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/peer"
	"github.com/raftkv/raftkv/tests/support/tmpdir"
)

// TestMain builds the binary while the machine's network is available, and runs the tests in a private network.
func TestMain(m *testing.M) {
	tmpdir.UseDisk() // files in memory would count against the nodes' limits
	binary := os.Getenv(proc.BinaryEnv)
	if binary == "" {
		var err error
		if binary, err = proc.Binary(""); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
	}
	os.Exit(network.Main(m.Run, proc.BinaryEnv+"="+binary))
}

// quickSeeds are short and need no /dev/fuse. One has routers and cold values, and the other absent voters and tools.
var quickSeeds = []uint64{5, 63}

func TestStorm(t *testing.T) {
	_, err := proc.NoteSources()
	proc.Must(t, err)
	for _, seed := range quickSeeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			s, err := Draw(seed)
			proc.Must(t, err)
			if s.needsVolumes() {
				t.Fatal("the seed needs /dev/fuse; choose another")
			}
			dir, err := os.MkdirTemp("", "raftkv-storm-")
			proc.Must(t, err)
			res, err := Run(t.Context(), s, Options{Binary: proc.Build(t), Dir: dir, Out: t.Output()})
			if err != nil || len(res.Violations) > 0 {
				t.Fatalf("error: %v, violations: %s\nthe logs are in %s", err, res.Violations, dir)
			}
			proc.Must(t, os.RemoveAll(dir))
		})
	}
}

func TestSeedDeterminesScenario(t *testing.T) {
	for seed := range uint64(10) {
		first, err := Draw(seed)
		proc.Must(t, err)
		second, err := Draw(seed)
		proc.Must(t, err)
		if first.String() != second.String() {
			t.Errorf("seed %d drew\n%s\nand then\n%s", seed, first, second)
		}
	}
}

func TestEveryCommandHasDataAndACall(t *testing.T) {
	untyped := []spec.Group{spec.Generic, spec.Scripting, spec.Server, spec.PubSubGroup, spec.Transactions}
	for _, c := range declared() {
		i := slices.IndexFunc(shapes, func(s *shape) bool { return slices.Contains(s.groups, c.Group) })
		if i < 0 && !slices.Contains(untyped, c.Group) {
			t.Errorf("%s: add the group %s to shapes", c.FullName(), c.Group)
		}
		d := dataset{shape: shapes[max(i, 0)]}
		if _, err := drawArguments(rand.New(rand.NewPCG(1, 1)), &c, d); err != nil || example(&c, d) == nil {
			t.Errorf("%s: got %v and the example %q", c.FullName(), err, example(&c, d))
		}
	}
}

func TestShapesAreValid(t *testing.T) {
	for _, s := range shapes {
		m, err := peer.NewMachine()
		proc.Must(t, err)
		d := dataset{shape: s, size: 16_000, elements: 100}
		if len(d.key(0)) != len(keyPlaceholder) {
			t.Fatalf("the key %s cannot replace %s", d.key(0), keyPlaceholder)
		}
		calls := d.creation()
		if s.schema != "" {
			calls = append(calls, d.indexCreation())
		}
		for call := range slices.Chunk(calls, 1) {
			if reply, err := lastReply(m, call); err != nil || strings.HasPrefix(reply, "-") {
				t.Errorf("%.20q: %s %v", call[0][:2], reply, err)
			}
		}
	}
}
