//go:build timing

package cluster

import (
	"errors"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// Clients send pipelines that span several reads. On shutdown, each pipeline is answered completely
// or not at all, and exactly the answered commands are applied. The drain lasts only a few seconds,
// so this test needs a quiet machine.
func TestDrainCompletesPipelines(t *testing.T) {
	t.Run("alone", func(t *testing.T) { drain(t, proc.NewNode(t, "node1").Start().WaitReady(proc.Timeout)) })
	t.Run("leader", func(t *testing.T) { drain(t, proc.StartCluster(t, 3, "--follower-mode", "forward").Leader()) })
	t.Run("follower", func(t *testing.T) { drain(t, proc.StartCluster(t, 3, "--follower-mode", "forward").Follower()) })
}

func drain(t *testing.T, n *proc.Node) {
	const clients, length = 4, 5000
	client := n.Client()
	var answered atomic.Int64
	var workers sync.WaitGroup
	for range clients {
		workers.Go(func() {
			for got := length; got == length; {
				pipe := client.Pipeline()
				for range length {
					pipe.Incr(ctx, "count")
				}
				replies, err := pipe.Exec(ctx)
				if refusal := redis.Error(nil); errors.As(err, &refusal) {
					t.Errorf("a command was refused: %v", err)
				}
				got = 0
				for _, reply := range replies {
					if reply.(*redis.IntCmd).Val() > 0 {
						got++
					}
				}
				if answered.Add(int64(got)); got != 0 && got != length {
					t.Errorf("%d of %d replies, then %v", got, length, err)
				}
			}
		})
	}
	proc.Eventually(t, proc.Timeout, "traffic", func() error {
		if answered.Load() < 3*clients*length {
			return errNoTraffic
		}
		return nil
	})
	n.Signal(syscall.SIGTERM)
	workers.Wait()
	proc.Must(t, n.Wait(proc.Timeout))
	n.Kill()
	n.Start().WaitReady(proc.Timeout)
	if got, err := n.Client().Get(ctx, "count").Int64(); got != answered.Load() {
		t.Errorf("%d were done (%v), and %d answered", got, err, answered.Load())
	}
}

var errNoTraffic = errors.New("too few replies")
