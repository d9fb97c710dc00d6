//go:build integration

package cluster

import (
	"errors"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// Workers time out while their follower is paused, and some give up. No job may go to the paused
// node, nor to a closed connection when it resumes.
func TestPausedFollowerLosesNoJobs(t *testing.T) {
	t.Parallel()
	c := forwarding(t)
	leader, node := c.Leader(), c.Follower()
	staying, leaving := plain(t, node), plain(t, node)
	results := make(chan error, 2)
	for range 2 {
		go func() { results <- staying.BRPop(ctx, 2*time.Second, "q").Err() }()
		go leaving.BRPop(ctx, 2*time.Second, "q")
	}
	awaitBlocked(t, node, 4)
	node.MustDo("SET", "k", "v") // reaches the leader after the workers' commands
	node.Signal(syscall.SIGSTOP)
	// If the leader still had waiters, they would take these jobs.
	time.Sleep(3 * time.Second)
	leader.MustDo("LPUSH", "q", 1, 2, 3, 4, 5, 6)
	if left := leader.MustDo("LLEN", "q"); left != int64(6) {
		t.Errorf("%v jobs are left while the follower is paused, want 6", left)
	}
	leaving.Close()
	node.Signal(syscall.SIGCONT)
	want := int64(6)
	for range 2 {
		if err := <-results; err == nil {
			want--
		} else if !errors.Is(err, redis.Nil) {
			t.Errorf("BRPOP after the pause: %v", err)
		}
	}
	proc.Eventually(t, proc.Timeout, "the workers that left are gone", func() error {
		list, err := staying.ClientList(ctx).Result()
		if n := strings.Count(list, "cmd=brpop"); err == nil && n > 1 {
			err = fmt.Errorf("%d connections are left", n)
		}
		return err
	})
	if left := leader.MustDo("LLEN", "q"); left != want {
		t.Errorf("%v jobs are left after the pause, want %d", left, want)
	}
}
