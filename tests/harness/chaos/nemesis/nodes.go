//go:build linux

package nemesis

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/raftkv/raftkv/tests/harness/chaos/fleet"
	"github.com/raftkv/raftkv/tests/harness/chaos/network"
	"github.com/raftkv/raftkv/tests/internal/proc"
)

// These faults hit the disk or the process of one node, and can last forever.

func diskFault(n *fleet.Node, note string) (*Fault, error) {
	return &Fault{Note: note, heal: func() error {
		n.Volume.Heal()
		return nil
	}}, nil
}

func slowDisk(_ *Env, n *fleet.Node, r *rand.Rand) (*Fault, error) {
	delay := millis(r, 50, 100) << r.IntN(5)
	n.Volume.Slow(delay)
	return diskFault(n, delay.String())
}

// sluggishDisk is a disk that is slow, but still works.
func sluggishDisk(_ *Env, n *fleet.Node, r *rand.Rand) (*Fault, error) {
	delay := millis(r, 200, 400)
	n.Volume.Slow(delay)
	return diskFault(n, delay.String())
}

func hungDisk(_ *Env, n *fleet.Node, _ *rand.Rand) (*Fault, error) {
	n.Volume.Hang()
	return diskFault(n, "")
}

func fullDisk(_ *Env, n *fleet.Node, _ *rand.Rand) (*Fault, error) {
	n.Volume.Fill(0)
	return diskFault(n, "")
}

// looping calls turn until the fault is healed or turn fails.
func looping(turn func(ctx context.Context) error) *Fault {
	var err error
	stop := background(func(ctx context.Context) {
		for err == nil && ctx.Err() == nil {
			err = turn(ctx)
		}
	})
	return &Fault{heal: func() error {
		stop()
		return err
	}}
}

// pauseLoop lets a node run only for moments, like a starved host.
func pauseLoop(_ *Env, n *fleet.Node, r *rand.Rand) (*Fault, error) {
	longest := 200 << r.IntN(4)
	f := looping(func(ctx context.Context) error {
		n.Pause()
		pause(ctx, millis(r, longest/2, longest))
		n.Resume()
		pause(ctx, millis(r, 20, 400))
		return nil
	})
	f.Note = fmt.Sprint("up to ", longest, "ms")
	return f, nil
}

func crashLoop(_ *Env, n *fleet.Node, r *rand.Rand) (*Fault, error) {
	return looping(func(ctx context.Context) error {
		n.Kill()
		pause(ctx, millis(r, 0, 500))
		err := n.Start()
		pause(ctx, millis(r, 100, 2000))
		return err
	}), nil
}

// diverge restarts a node as diverged. Its state is right, so the safety checks still apply, and an audit clears it.
func diverge(e *Env, n *fleet.Node, _ *rand.Rand) (*Fault, error) {
	n.Kill()
	return &Fault{Waits: true, heal: func() error {
		return proc.Poll(settleTimeout, func() error { return errors.Join(e.Fleet.Admin("RAFT.AUDIT"), n.Ready()) })
	}}, errors.Join(n.MarkDiverged(), n.Start())
}

// highPriority makes every leader want to transfer leadership to the node.
func highPriority(_ *Env, n *fleet.Node, _ *rand.Rand) (*Fault, error) {
	n.Kill()
	return &Fault{Waits: true, heal: func() error { return errors.Join(n.Term(), n.Start()) }}, n.Start("--leader-priority", "10")
}

// catchUp restarts a node that lacks more data than its links can carry during the fault. The node either has a high
// priority or is the target of transfers.
func catchUp(e *Env, n *fleet.Node, r *rand.Rand) (*Fault, error) {
	const megabytes, rate = 8, 256 << 10
	n.Kill()
	if err := e.WriteBacklog(megabytes); err != nil {
		return nil, errors.Join(err, n.Start())
	}
	healLinks, err := e.Fleet.Net.Impair(between(e.peers(n), []*fleet.Node{n}), network.Impairment{Rate: rate})
	if err != nil {
		return nil, errors.Join(err, n.Start())
	}
	inject, note := highPriority, "with a priority"
	if r.IntN(2) == 0 {
		inject, note = transferLoop, "with transfers"
	}
	f, err := inject(e, n, r)
	if err := errors.Join(err, n.Start()); err != nil {
		return nil, errors.Join(err, healLinks())
	}
	return &Fault{Note: note, Waits: true, heal: func() error { return errors.Join(healLinks(), f.heal()) }}, nil
}

// WriteBacklog adds incompressible entries to the log.
func (e *Env) WriteBacklog(megabytes int) error {
	value := make([]byte, 1<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(value) // never fails
	for i := range megabytes {
		if err := e.Fleet.Admin("SET", fmt.Sprint("probe:", e.Tag, "backlog", i), value); err != nil {
			return errors.New("cannot write a backlog") // the error contains the value
		}
	}
	return nil
}

// transferLoop keeps asking the leader to transfer leadership to a node.
func transferLoop(e *Env, n *fleet.Node, r *rand.Rand) (*Fault, error) {
	return looping(func(ctx context.Context) error {
		if leader, _ := e.Fleet.Leader(); leader != nil && leader != n {
			_, _ = leader.Do(ctx, "RAFT.TRANSFER", n.ID()) // other faults make it fail
		}
		pause(ctx, millis(r, 300, 2000))
		return nil
	}), nil
}

// replaceLoop keeps removing a node and adding a new one in its place.
func replaceLoop(e *Env, n *fleet.Node, r *rand.Rand) (*Fault, error) {
	ctx, cancel := context.WithCancel(context.Background())
	loop := looping(func(healed context.Context) error {
		err := e.replace(ctx, n)
		pause(healed, millis(r, 100, 2000))
		return err
	})
	return &Fault{Waits: true, heal: func() error {
		late := time.AfterFunc(swapTimeout, cancel)
		defer late.Stop()
		defer cancel()
		return loop.heal()
	}}, nil
}
