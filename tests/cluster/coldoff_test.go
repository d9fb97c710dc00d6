//go:build integration

package cluster

import (
	"fmt"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// withoutTiering overrides the flags that proc.TieringEnv adds.
var withoutTiering = []string{"--data-tiering", "no"}

// awaitColdCharges waits until a script on n's group pays for values that may be cold, or until it no longer does. Only
// with those charges does the script exceed the limit.
func awaitColdCharges(t *testing.T, n *proc.Node, key string, want bool) {
	t.Helper()
	retry(t, n, "CONFIG", "SET", "script-max-steps", "100000")
	retry(t, n, "SET", key, strings.Repeat("v", 200))
	proc.Eventually(t, proc.Timeout, fmt.Sprint("cold values are charged: ", want), func() error {
		_, err := n.Do("EVAL", "for i = 1, 150 do redis.call('STRLEN', KEYS[1]) end return 1", 1, key)
		if charged := err != nil && strings.Contains(err.Error(), "script-max-steps"); charged != want || !charged && err != nil {
			return fmt.Errorf("the script's error is %v", err)
		}
		return nil
	})
}

func TestColdChargesFollowTheFlag(t *testing.T) {
	t.Parallel()
	leader := proc.NewNode(t, "node1", withoutTiering...).Start().WaitReady(proc.Timeout)
	awaitColdCharges(t, leader, "k", false)
	learner := proc.NewNode(t, "node2", "--learner", "--join", leader.Raft).Start(everythingCold...).WaitReady(proc.Timeout)
	awaitColdCharges(t, leader, "k", true)

	learner.Kill()
	learner.Start(withoutTiering...)
	awaitColdCharges(t, leader, "k", false)
	learner.Term()
	learner.Start(everythingCold...)
	awaitColdCharges(t, leader, "k", true)
	learner.WaitReady(proc.Timeout)
	written := 0
	proc.Eventually(t, proc.Timeout, "values go cold again", func() error {
		written++ // only growth is certain to start a pass
		retry(t, leader, "SET", fmt.Sprint("key:", written), coldValue(written))
		if coldField(t, learner, "cold_keys") == 0 {
			return fmt.Errorf("none of %d is cold", written)
		}
		return nil
	})
}

func TestColdChargesFollowTheFlagInAnotherGroup(t *testing.T) {
	t.Parallel()
	s := proc.StartSharded(t, 2, 1, withoutTiering...)
	s.WaitBalanced()
	home, other := s.Home.Nodes[0], s.Groups["g2"].Nodes[0]
	proc.Fill(t, s.Client(), "key", 20)
	homeKey, otherKey := keyOf(t, home), keyOf(t, other)
	for _, step := range []struct {
		flags   []string
		charged bool
	}{{everythingCold, true}, {nil, false}, {everythingCold, true}} {
		other.Term()
		other.Start(step.flags...).WaitReady(proc.Timeout)
		awaitColdCharges(t, home, homeKey, step.charged)
		awaitColdCharges(t, other, otherKey, step.charged)
	}
}

// keyOf returns a key that n's group serves.
func keyOf(t *testing.T, n *proc.Node) string {
	t.Helper()
	return n.MustDo("RANDOMKEY").(string)
}

func TestOneFieldOfMoreDocumentsThanFitInMemory(t *testing.T) {
	t.Parallel()
	const documents, batch = 1200, 20
	n := proc.NewNode(t, "node1", "--data-tiering", "yes", "--data-tiering-memory", "8mb")
	n.Env = []string{"GOMEMLIMIT=96MiB"}
	n.Start().WaitReady(proc.Timeout)
	args, padding := []any{"JSON.MGET"}, strings.Repeat("v", 80_000)
	for i := range documents {
		args = append(args, fmt.Sprint("doc:", i))
	}
	for first := 0; first < documents; first += batch {
		set := []any{"JSON.MSET"}
		for i := first; i < first+batch; i++ {
			set = append(set, args[i+1], "$", fmt.Sprintf(`{"n":%d,"padding":"%s"}`, i, padding))
		}
		retry(t, n, set...)
	}
	fields := n.MustDo(append(args, "$.n")...).([]any)
	for i := range documents {
		if want := fmt.Sprintf("[%d]", i); fields[i] != want {
			t.Fatalf("got %v, want %s", fields[i], want)
		}
	}
}
