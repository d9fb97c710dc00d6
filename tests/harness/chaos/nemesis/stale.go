//go:build linux

package nemesis

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/raftkv/raftkv/tests/harness/chaos/check"
	"github.com/raftkv/raftkv/tests/harness/chaos/fleet"
	"github.com/raftkv/raftkv/tests/harness/chaos/workload"
	"github.com/raftkv/raftkv/tests/internal/proc"
)

const (
	// staleLead is how long the followers are paused before the leader. The leader's messages queue
	// in their sockets and are answered later. It must stay below 250 ms, after which the leader
	// would step down.
	staleLead = 150 * time.Millisecond
	// staleReads is the number of reads queued at the old leader.
	staleReads = 10
	// queueTime is the time allowed for a read to reach a node.
	queueTime = 20 * time.Millisecond
	writeTime = time.Second
	electTime = 10 * time.Second
)

// pauseStale provokes stale reads from a server that trusts a lease or delayed heartbeat replies.
// It pauses the followers, then the leader. The followers resume, elect a new leader and
// acknowledge a write. Clients then send reads to the old leader, which resumes, and the results go
// into the history. This repeats until the fault is healed.
func pauseStale(e *Env, r *rand.Rand) (*Fault, error) {
	rounds := 0
	var failed error
	stop := background(func(ctx context.Context) {
		for ; ctx.Err() == nil && failed == nil; rounds++ {
			failed = e.staleRound(r)
		}
	})
	f := &Fault{} // each round adds itself to the history
	f.heal = func() error {
		stop()
		f.Note = fmt.Sprint(rounds, " rounds")
		return failed
	}
	return f, nil
}

func (e *Env) staleRound(r *rand.Rand) error {
	leader, others, err := e.roles(r)
	if err != nil {
		return err
	}
	key := e.probeKey("stale")
	ctx := context.Background()
	beside := e.Places[others[0].Index]
	if err := e.write(ctx, beside, key); err != nil {
		return fmt.Errorf("first write: %w", err)
	}
	readers := e.readers(ctx, leader, key)
	for _, n := range others {
		n.Pause()
	}
	time.Sleep(staleLead) // this pause is the fault
	leader.Pause()
	for _, n := range others {
		n.Resume()
	}
	from := e.Recorder.History.Now()
	defer func() {
		leader.Resume()
		e.Recorder.History.AddFault(check.Fault{Node: leader.Name, Kind: "pause-stale", Note: "reads of " + key, From: from, To: e.Recorder.History.Now()})
	}()
	if err := e.write(ctx, beside, key); err != nil {
		return fmt.Errorf("write with %s paused: %w", leader.Name, err)
	}
	var reading sync.WaitGroup
	for _, s := range readers {
		reading.Go(func() {
			defer s.Close()
			s.Do(ctx, check.Op{Workload: check.Register, Kind: check.Get, Key: key})
		})
	}
	time.Sleep(queueTime) // let the reads reach the paused node's sockets
	leader.Resume()
	reading.Wait()
	return nil
}

// readers returns clients already connected to n, so their next read needs no handshake.
func (e *Env) readers(ctx context.Context, n *fleet.Node, key string) (all []*workload.Session) {
	for range staleReads {
		s := workload.NewSession(e.Recorder, e.Places[n.Index], workload.Plain)
		s.Do(ctx, check.Op{Workload: check.Register, Kind: check.Get, Key: key})
		all = append(all, s)
	}
	return all
}

// write retries setting key to a new value until acknowledged. Each attempt is short and uses a new
// client, because the node may still redirect to a paused leader.
func (e *Env) write(ctx context.Context, p workload.Place, key string) error {
	return proc.Poll(electTime, func() error {
		s := workload.NewSession(e.Recorder, p, workload.Plain)
		defer s.Close()
		ctx, cancel := context.WithTimeout(ctx, writeTime)
		defer cancel()
		op := s.Do(ctx, check.Op{Workload: check.Register, Kind: check.Set, Key: key, Arg: s.Token()})
		if op.Outcome != check.OK {
			return errors.New(op.Error)
		}
		return nil
	})
}
