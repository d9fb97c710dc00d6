//go:build linux && timing

package chaos

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// Service recovers within RecoveryTimeout after each fault of TestChaos.
func TestChaosRecoversInTime(t *testing.T) { shortRun(t, Options{Duration: 25 * time.Second}, Run) }

// leaderAndTerm waits for a leader and returns its name and term.
func (r *run) leaderAndTerm(t *testing.T) string {
	t.Helper()
	var text string
	err := proc.Poll(10*time.Second, func() error {
		leader, s := r.fleet.Leader()
		if leader == nil {
			return fmt.Errorf("no leader")
		}
		text = fmt.Sprintf("%s in term %d", leader.Name, s.Term)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return text
}

// A firewall that rejects one follower's connections makes the leader look dead to that follower.
// The other follower still reaches the leader, so leadership must not change.
func TestRefusedFollowerKeepsLeader(t *testing.T) {
	r := started(t, proc.ShortTimeouts...)
	before := r.leaderAndTerm(t)
	f, err := r.envs[0].Inject("refuse-leader", rand.New(rand.NewPCG(1, 0)))
	if err != nil {
		t.Fatal(err)
	}
	refused := r.fleet.Nodes[0]
	for _, n := range r.fleet.Nodes {
		if n.Name == f.Nodes[0] {
			refused = n
		}
	}
	// The follower has noticed once it reports no leader.
	err = proc.Poll(10*time.Second, func() error {
		s, err := refused.Status()
		if err == nil && s.LeaderID != "" {
			err = fmt.Errorf("%s still names %s", refused.Name, s.LeaderID)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	time.Sleep(3 * time.Second) // long enough for several elections
	if after := r.leaderAndTerm(t); after != before {
		t.Errorf("%s leads, want %s", after, before)
	}
	if err := r.envs[0].Heal(f); err != nil {
		t.Fatal(err)
	}
	if err := proc.Poll(10*time.Second, refused.Ready); err != nil {
		t.Error(err)
	}
	if after := r.leaderAndTerm(t); after != before {
		t.Errorf("healed: %s leads, want %s", after, before)
	}
}
