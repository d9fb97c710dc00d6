//go:build integration && nightly

package programs

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/tests/internal/proc"
)

// Celery works with several groups if a hash tag keeps all its keys in one slot. Every task of every round returns its
// result while that slot moves and the leaders of both groups die.
func TestCeleryOnSeveralGroups(t *testing.T) {
	t.Parallel()
	const tag, round = "{celery}", "380 90 8 2 6"
	s := proc.StartSharded(t, 2, 3, "--follower-mode", "forward")
	entry, slot := s.Home.Follower(), resp.Slot(tag)
	application := func(prefix string, args ...string) *exec.Cmd {
		cmd := programAt(entry.RESP, nil, built("celery/bin/python"), args...)
		cmd.Env = append(cmd.Env, "KEY_PREFIX="+prefix)
		return cmd
	}
	celeryWorker := []string{"-m", "celery", "-A", "shop", "worker", "-c", "2"}

	untagged := worker(t, application("", celeryWorker...))
	proc.Eventually(t, time.Minute, "a worker without a hash tag to fail", func() error { return untagged.Logged("same slot") })
	untagged.KillProcess()

	s.Move(slot, slot, "home")
	worker(t, application(tag, celeryWorker...))
	caller := worker(t, application(tag, "celery_rounds.py"))
	rounds := func() int {
		t.Helper()
		out, err := os.ReadFile(caller.LogPath)
		proc.Must(t, err)
		lines := strings.Split(string(out), "\n")
		for _, line := range lines[:len(lines)-1] { // the last is incomplete
			if line != round {
				t.Fatalf("got %q, want only rounds with the results %q", out, round)
			}
		}
		return len(lines) - 1
	}
	progress := func() {
		t.Helper()
		want := rounds() + 2 // the round in progress, and a whole one
		proc.Eventually(t, 2*time.Minute, "more rounds", func() error {
			if got := rounds(); got < want {
				return fmt.Errorf("got %d, want %d", got, want)
			}
			return nil
		})
	}
	failOver := func(group *proc.Cluster) {
		t.Helper()
		leader := group.Leader()
		for ; leader == entry; leader = group.Leader() { // the application knows no other node
			leader.MustDo("RAFT.TRANSFER")
		}
		leader.Kill()
		progress()
		leader.Start().WaitReady(proc.Timeout)
	}
	progress()
	for _, group := range []string{"g2", "home", "g2"} {
		s.Move(slot, slot, group)
		progress()
	}
	failOver(s.Groups["g2"])
	s.Move(slot, slot, "home")
	progress()
	failOver(s.Home)
}
