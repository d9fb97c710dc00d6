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
	"github.com/raftkv/raftkv/tests/harness/chaos/network"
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

func (s *scene) impair(im network.Impairment, from *fleet.Node, to ...*fleet.Node) {
	for _, n := range to {
		_, err := s.net.Impair([]network.Path{{From: from.Index, To: n.Index}}, im)
		proc.Must(s.t, err)
	}
}

// outage returns the longest outage of some nodes from now on.
func (s *scene) outage(limit time.Duration, nodes ...*fleet.Node) (time.Duration, error) {
	p := s.startProbes(s.envs[0], nodes)
	defer p.stop()
	return p.watch(s.t.Context(), permanentTime, limit)
}

// lags returns nil if a node lacks committed entries.
func (s *scene) lags(n *fleet.Node) error {
	_, leader := s.fleet.Leader()
	own, err := n.Status()
	if err == nil && (leader == nil || own.LastLogIndex >= leader.CommitIndex) {
		return fmt.Errorf("%s has %d entries", n.Name, own.LastLogIndex)
	}
	return err
}

// noise returns an incompressible value.
func noise(size int) []byte {
	value := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{}).Read(value) // never fails
	return value
}

// slowCatchUp restarts a with 45 MB to copy at 1 MB/s.
func (s *scene) slowCatchUp(flags ...string) {
	s.a.Kill()
	proc.Must(s.t, s.envs[0].WriteBacklog(45))
	s.impair(network.Impairment{Rate: 1 << 20}, s.leader, s.a)
	s.impair(network.Impairment{Rate: 1 << 20}, s.b, s.a)
	proc.Must(s.t, s.a.Start(flags...))
	proc.Must(s.t, s.a.Await(settleTimeout, func() error {
		_, err := s.a.Status()
		return err
	}))
}

// onlyAHasTheLog kills the leader after a write that b lacks.
func (s *scene) onlyAHasTheLog() {
	s.b.Kill()
	proc.Must(s.t, s.fleet.Admin("SET", "k", "v"))
	s.leader.Kill()
	proc.Must(s.t, s.b.Start())
}

// Each of these faults has stopped all writes in an earlier release.
func TestKnownPermanentFaults(t *testing.T) {
	for _, test := range []struct {
		name   string
		inject func(*scene) (healthy []*fleet.Node)
	}{
		{"transfers to a slow voter", func(s *scene) []*fleet.Node {
			s.slowCatchUp()
			s.t.Cleanup(background(func(ctx context.Context) {
				for range 2 {
					_, _ = s.leader.Do(ctx, "RAFT.TRANSFER", s.a.ID()) // it may fail
				}
			}))
			return []*fleet.Node{s.leader, s.b}
		}},
		{"priority of a slow voter", func(s *scene) []*fleet.Node {
			s.slowCatchUp("--leader-priority", "10")
			time.Sleep(20 * time.Second) // without writes, the voter lacks few entries, and the leader has time for two transfers
			return []*fleet.Node{s.leader, s.b}
		}},
		{"leader loses large packets", func(s *scene) []*fleet.Node {
			s.impair(network.Impairment{MTU: 1400}, s.leader, s.a, s.b)
			return []*fleet.Node{s.a, s.b}
		}},
		{"election on slow disks", func(s *scene) []*fleet.Node {
			s.a.Volume.Slow(100 * time.Millisecond)
			s.b.Volume.Slow(100 * time.Millisecond)
			s.leader.Kill()
			return []*fleet.Node{s.a, s.b}
		}},
		{"longest log has diverged", func(s *scene) []*fleet.Node {
			s.a.Kill()
			proc.Must(s.t, errors.Join(s.a.MarkDiverged(), s.a.Start()))
			proc.Must(s.t, s.fleet.AwaitCaughtUp(settleTimeout))
			s.onlyAHasTheLog()
			return []*fleet.Node{s.b}
		}},
		{"longest log cannot connect", func(s *scene) []*fleet.Node {
			s.impair(network.Impairment{NoConnect: true}, s.a, s.leader, s.b)
			s.onlyAHasTheLog()
			return []*fleet.Node{s.b}
		}},
		{"follower was full", func(s *scene) []*fleet.Node {
			// Segments are preallocated, so the leader would take a snapshot before they are full.
			s.a.Reconfigure(func(o *fleet.Options) { o.Flags = []string{"--log-store", "bolt"} })
			proc.Must(s.t, s.fleet.Admin("RAFT.LEAVE", s.a.ID()))
			proc.Must(s.t, s.a.Replace(s.fleet.Others(s.a)))
			proc.Eventually(s.t, settleTimeout, "all nodes vote", s.fleet.CheckVoters)
			s.a.Volume.Fill(1 << 20)
			proc.Must(s.t, s.fleet.Admin("SET", "k", "v"))
			time.Sleep(3 * time.Second) // the follower notices, and its next snapshot compacts its whole log
			_, err := s.a.Do(s.t.Context(), "RAFT.SNAPSHOT")
			proc.Must(s.t, err)
			for i := range 2 {
				proc.Must(s.t, s.fleet.Admin("SET", fmt.Sprint("k", i), noise(7<<20)))
			}
			time.Sleep(8 * time.Second) // the leader's retries move back through its log
			proc.Must(s.t, s.lags(s.a))
			s.a.Volume.Heal()
			s.b.Kill()
			return []*fleet.Node{s.leader, s.a}
		}},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := newScene(t)
			longest, err := s.outage(RecoveryTimeout, test.inject(s)...)
			t.Logf("longest outage: %s", longest.Round(100*time.Millisecond))
			if err != nil {
				t.Errorf("%v\n%s", err, describeNodes(s.envs[0]))
			}
		})
	}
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
