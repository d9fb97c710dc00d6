//go:build linux && nightly

package chaos

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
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

// noise returns an incompressible value.
func noise(size int) []byte {
	value := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{}).Read(value) // never fails
	return value
}

// If the only live follower fills up, writes are refused instead of hanging, and deletes work.
func TestOnlyFollowerFillsUp(t *testing.T) {
	s := newScene(t)
	s.b.Kill()
	s.a.Volume.Fill(100 << 20)
	do := func(args ...any) error {
		ctx, cancel := context.WithTimeout(t.Context(), 2*RecoveryTimeout)
		defer cancel()
		_, err := s.leader.Do(ctx, args...)
		return err
	}
	value := noise(1 << 20)
	var err error
	var began time.Time
	for i := 0; i < 200 && err == nil; i++ {
		began = time.Now()
		err = do("SET", fmt.Sprint("k", i), value)
	}
	t.Logf("the last SET took %s", time.Since(began).Round(time.Millisecond))
	if err == nil || !strings.HasPrefix(err.Error(), "MISCONF") {
		t.Errorf("SET: got %v, want MISCONF", err)
	}
	if err := do("DEL", "k0"); err != nil {
		t.Errorf("DEL: %v", err)
	}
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
