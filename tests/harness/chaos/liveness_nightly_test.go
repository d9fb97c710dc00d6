//go:build linux && nightly

package chaos

import (
	"context"
	"errors"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/raftkv/raftkv/tests/harness/chaos/fleet"
	"github.com/raftkv/raftkv/tests/harness/chaos/nemesis"
	"github.com/raftkv/raftkv/tests/internal/proc"
)

// TestLiveness is a short run of make chaos PROFILE=liveness.
func TestLiveness(t *testing.T) {
	shortRun(t, Options{Duration: 20 * time.Second, Untimed: true}, func(ctx context.Context, opts Options) (*Result, error) {
		opts.Workloads = LivenessWorkloads
		return Liveness(ctx, opts)
	})
}

// scene is a cluster with volumes: its leader at the start, and two followers.
type scene struct {
	*run
	t            *testing.T
	leader, a, b *fleet.Node
}

func newScene(t *testing.T) *scene {
	r, err := newRun(Options{Binary: os.Getenv(proc.FaultsEnv), Dir: t.TempDir(), Nodes: 3, Out: output{t}, RightClocks: true, volumes: true})
	proc.Must(t, err)
	t.Cleanup(func() {
		for _, n := range r.fleet.Nodes {
			if t.Failed() {
				t.Logf("%s:\n%s", n.Name, n.LogTail(10))
			}
		}
		r.close()
	})
	proc.Must(t, r.fleet.AwaitCaughtUp(settleTimeout))
	leader := r.fleet.AwaitLeader(settleTimeout)
	others := slices.DeleteFunc(slices.Clone(r.fleet.Nodes), func(n *fleet.Node) bool { return n == leader })
	return &scene{r, t, leader, others[0], others[1]}
}

// outage returns the longest outage of some nodes from now on.
func (s *scene) outage(limit time.Duration, nodes ...*fleet.Node) (time.Duration, error) {
	p := s.startProbes(s.envs[0], nodes)
	defer p.stop()
	return p.watch(s.t.Context(), permanentTime, limit)
}

// A run must notice an outage, and its end.
func TestOutageUnderPermanentFaultsIsNoticed(t *testing.T) {
	s := newScene(t)
	for _, n := range []*fleet.Node{s.a, s.b} {
		_, err := s.envs[0].Hit(nemesis.Hit{Kind: "hung-disk", Node: n}, nil)
		proc.Must(t, err)
	}
	if _, err := s.outage(time.Second, s.leader); err == nil {
		t.Error("no outage with two hung disks out of three")
	}
	s.a.Volume.Heal()
	_, err := s.outage(settleTimeout, s.leader)
	proc.Must(t, errors.Join(err, s.a.Ready()))
}
