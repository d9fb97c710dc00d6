//go:build linux

package nemesis

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/harness/chaos/fleet"
	"github.com/raftkv/raftkv/tests/internal/proc"
)

const (
	// hangTime is how long the follower is paused before the jobs are pushed. The leader notices a
	// hung node within 2.5 s.
	hangTime = 4 * time.Second
	hungJobs = 8
)

// hungWorker is a client that sends BRPOP to the follower before it is paused.
type hungWorker struct {
	timeout int  // in seconds; 0 waits forever
	leaves  bool // the client closes its connection during the pause
	client  *redis.Client
	result  chan error // nil if it got a job
}

// hangFollower pauses a follower that has blocked clients, and then pushes jobs at the leader. All
// jobs must stay in the list. After the follower resumes, each must be in the list or with a client
// that is still connected.
func hangFollower(e *Env, r *rand.Rand) (*Fault, error) {
	if err := e.settled(); err != nil {
		return nil, err
	}
	_, others, err := e.roles(r)
	if err != nil {
		return nil, err
	}
	n, key := others[0], fmt.Sprintf("hung:%s%d", e.Tag, r.Uint32())
	ended := make(chan error, 1)
	go func() { ended <- e.hang(n, others[len(others)-1], key) }()
	return &Fault{Nodes: []string{n.Name}, Note: "workers of " + key, heal: func() error { return <-ended }}, nil
}

// hang runs the fault on n. The jobs are pushed and counted through another node.
func (e *Env) hang(n, other *fleet.Node, key string) error {
	ctx, cancel := context.WithTimeout(context.Background(), settleTimeout)
	defer cancel()
	workers := []*hungWorker{{timeout: 2}, {timeout: 2}, {timeout: 2, leaves: true}, {timeout: 2, leaves: true}, {}, {}}
	for _, w := range workers {
		w.client, w.result = n.Forwarding(key), make(chan error, 1)
		defer w.client.Close()
		go func() { w.result <- w.client.Do(ctx, "BRPOP", key, w.timeout).Err() }()
	}
	if err := awaitWorkers(ctx, n, key, workers); err != nil {
		return err
	}
	n.Pause()
	defer n.Resume()
	time.Sleep(hangTime) // this pause is the fault
	producer := other.Forwarding("producer")
	defer producer.Close()
	for job := range hungJobs {
		if err := producer.LPush(ctx, key, job).Err(); err != nil {
			return fmt.Errorf("LPUSH: %w", err)
		}
	}
	if left, err := producer.LLen(ctx, key).Result(); err != nil || left != hungJobs {
		return fmt.Errorf("%d of %d jobs are left while %s hangs (error: %v)", left, hungJobs, n.Name, err)
	}
	for _, w := range workers {
		if w.leaves {
			w.client.Close()
		}
	}
	n.Resume()
	served, unknown, err := collect(workers)
	if err != nil {
		return err
	}
	left, err := producer.LLen(ctx, key).Result()
	if missing := hungJobs - served - int(left); err != nil || missing < 0 || missing > unknown {
		return fmt.Errorf("of %d jobs, %d were served and %d are left after %s resumed (error: %v)", hungJobs, served, left, n.Name, err)
	}
	return producer.Del(ctx, key).Err()
}

// awaitWorkers returns once the leader has the blocking command of each worker that has not timed out.
func awaitWorkers(ctx context.Context, n *fleet.Node, key string, workers []*hungWorker) error {
	client := n.Forwarding("observer")
	defer client.Close()
	err := proc.Poll(exitTimeout, func() error {
		list, err := client.ClientList(ctx).Result()
		pending := len(workers)
		for line := range strings.Lines(list) {
			if strings.Contains(line, " name="+key+" ") && strings.Contains(line, " flags=b ") {
				pending--
			}
		}
		for _, w := range workers {
			pending -= len(w.result)
		}
		if err == nil && pending > 0 {
			err = fmt.Errorf("%d workers are not blocked", pending)
		}
		return err
	})
	if err != nil {
		return err
	}
	return client.Del(ctx, key).Err() // it reaches the leader after the workers' commands
}

// collect waits for the workers that stayed. It counts those that got a job, and those that got
// UNKNOWN because the follower caught up by a snapshot.
func collect(workers []*hungWorker) (served, unknown int, err error) {
	for _, w := range workers {
		switch err := <-w.result; {
		case err == nil:
			served++
		case w.leaves, errors.Is(err, redis.Nil) && w.timeout > 0:
		case strings.HasPrefix(err.Error(), "UNKNOWN"):
			unknown++
		default:
			return 0, 0, fmt.Errorf("BRPOP with a timeout of %d s: %w", w.timeout, err)
		}
	}
	return served, unknown, nil
}
