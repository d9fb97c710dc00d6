//go:build linux

package chaos

import (
	"context"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// A leader that refuses all its followers' connections is replaced, and its acknowledged writes
// survive.
func TestUnreachableLeaderIsReplaced(t *testing.T) {
	t.Parallel()
	r := started(t)
	old := r.fleet.AwaitLeader(settleTimeout)
	if _, err := old.Do(context.Background(), "SET", "k", "v"); err != nil {
		t.Fatal(err)
	}
	f, err := r.envs[0].Inject("refuse-leader-all", rand.New(rand.NewPCG(1, 0)))
	if err != nil {
		t.Fatal(err)
	}
	err = proc.Poll(settleTimeout, func() error {
		if now, _ := r.fleet.Leader(); now == nil || now == old {
			return fmt.Errorf("no new leader")
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := old.Do(context.Background(), "GET", "k"); err == nil {
		t.Error("the old leader still answers")
	}
	now, _ := r.fleet.Leader()
	if got, err := now.Do(context.Background(), "GET", "k"); err != nil || got != "v" {
		t.Errorf("GET k = %v, %v", got, err)
	}
	if err := r.envs[0].Heal(f); err != nil {
		t.Fatal(err)
	}
	if err := r.fleet.AwaitCaughtUp(settleTimeout); err != nil {
		t.Error(err)
	}
}
