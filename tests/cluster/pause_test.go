//go:build timing

package cluster

import (
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// When a host stalls, several members pause and resume at about the same time. Leadership must not
// change, and pending requests must get correct replies.
func TestPauseOfSeveralNodes(t *testing.T) {
	const tries, apart = 3, 25 * time.Millisecond // apart is the delay between staggered nodes
	c := proc.StartCluster(t, 3, proc.ShortTimeouts...)
	for _, tt := range []struct {
		name  string
		nodes []int // in pause and resume order; 0 is the leader
		apart time.Duration
		pause time.Duration
	}{
		{"all at once", []int{0, 1, 2}, 0, 260 * time.Millisecond},
		{"all at once", []int{0, 1, 2}, 0, 500 * time.Millisecond},
		{"all at once", []int{0, 1, 2}, 0, 2 * time.Second},
		{"the leader first", []int{0, 1, 2}, apart, 500 * time.Millisecond},
		{"the leader last", []int{1, 2, 0}, apart, 500 * time.Millisecond},
		{"the leader and a follower", []int{0, 1}, 0, 500 * time.Millisecond},
		{"both followers", []int{1, 2}, 0, 500 * time.Millisecond},
	} {
		nodes := leaderFirst(c)
		var took []time.Duration
		for range tries {
			took = append(took, pauseNodes(t, nodes, tt.nodes, tt.apart, tt.pause))
		}
		fmt.Printf("%s, %s: the same node acknowledges a write after %s\n", tt.name, tt.pause, spread(took))
		// Typically a tenth of this limit, or more on a busy machine.
		if median := percentile(took, 0.5); median > belowTimers {
			t.Errorf("%s, %s: median %s, want less than %s: recovery must not wait for a timer", tt.name, tt.pause, median, belowTimers)
		}
		time.Sleep(900 * time.Millisecond) // long enough for an election timeout
		if now := c.Leader(); now != nodes[0] {
			t.Errorf("%s, %s: leader is %s, want %s", tt.name, tt.pause, now.ID, nodes[0].ID)
		}
	}
}

// pauseNodes pauses some nodes in quick succession and later resumes them. It returns the time from
// resumption until the leader, nodes[0], acknowledges a write. A client that writes to the leader
// throughout must get every reply.
func pauseNodes(t *testing.T, nodes []*proc.Node, stopped []int, apart, pause time.Duration) time.Duration {
	t.Helper()
	leader := nodes[0]
	client := func() *redis.Client {
		return redis.NewClient(&redis.Options{Addr: leader.RESP, MaxRetries: -1, DisableIdentity: true, ReadTimeout: proc.Timeout})
	}
	busy, probe := client(), client()
	defer busy.Close()
	defer probe.Close()
	if err := probe.Set(ctx, "n", 0, 0).Err(); err != nil {
		t.Fatalf("SET at %s, the expected leader: %v", leader.ID, err)
	}
	stop, ended, under := make(chan struct{}), make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		for i := int64(1); ; i++ {
			if got, err := busy.Incr(ctx, "n").Result(); err != nil || got != i {
				t.Errorf("INCR at %s = %d, %v; want %d", leader.ID, got, err, i)
				return
			}
			if i == 1 {
				close(under)
			}
			select {
			case <-stop:
				return
			default:
			}
		}
	}()
	select {
	case <-under:
	case <-ended:
	}
	for _, i := range stopped {
		nodes[i].Signal(syscall.SIGSTOP)
		time.Sleep(apart)
	}
	time.Sleep(pause)
	for at, i := range stopped {
		if at > 0 {
			time.Sleep(apart)
		}
		nodes[i].Signal(syscall.SIGCONT)
	}
	began := time.Now()
	if err := probe.Set(ctx, "k", "v", 0).Err(); err != nil {
		t.Errorf("SET at %s, which led: %v", leader.ID, err)
	}
	took := time.Since(began)
	close(stop)
	<-ended
	return took
}
