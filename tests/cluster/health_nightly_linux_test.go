//go:build integration && nightly

package cluster

import (
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

func TestHealthOfLearnerAndMinority(t *testing.T) {
	t.Parallel()
	voter := proc.NewNode(t, "voter").Start()
	learner := proc.NewNode(t, "learner").Start().WaitReady(proc.Timeout)
	wantHealth(t, voter.HTTP, "--voter --wait 1m", 0, "ready")
	voter.MustDo("RAFT.JOIN", "learner", learner.Raft, "LEARNER")
	proc.ClusterOf(t, voter, learner).WaitCaughtUp(learner)
	wantHealth(t, learner.HTTP, "--ready --wait 1m", 0, "ready")
	wantHealth(t, learner.HTTP, "--voter", 1, "has no vote")
	voter.Kill()
	wantHealth(t, voter.HTTP, "--wait 200ms", 1, "connection refused")
	wantHealth(t, learner.HTTP, "", 0, "ok")
	wantHealth(t, learner.HTTP, "--ready", 1, "not ready")
}
