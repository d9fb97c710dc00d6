//go:build linux

package bench

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"syscall"
	"time"

	"github.com/raftkv/raftkv/tests/harness/bench/load"
	"github.com/raftkv/raftkv/tests/harness/bench/peers"
)

// stage has systems that take turns. One runs, and the others are stopped by SIGSTOP, so that
// neither their heartbeats nor work that they have put off take anything from it.
type stage struct {
	*runner
	long    time.Duration // of one load
	servers []peers.Server
	running peers.Server // nil if all are stopped
	// backwards says in which order the next round goes.
	backwards bool
}

// add starts a system and stores so many keys in it. It returns nil if the system is left out.
func (st *stage) add(ctx context.Context, name string, more with, keys int) (peers.Server, error) {
	if err := st.clear(ctx); err != nil {
		return nil, err
	}
	s, err := st.startWith(ctx, name, more)
	if err != nil || s == nil {
		return nil, err
	}
	st.servers, st.running = append(st.servers, s), s
	if err := fill(ctx, s, load.Keyspace{Keys: keys, Size: usual}); err != nil {
		return nil, err
	}
	_, err = st.load(ctx, s, st.Scale.shape(loneSET), 0) // one SET, whose WAIT lets replicas catch up
	return s, err
}

// close ends all systems.
func (st *stage) close() {
	if err := st.discard(st.servers...); err != nil {
		st.say("%v", err)
	}
	st.servers, st.running = nil, nil
}

// clear stops the system that runs, once it has finished with its files.
func (st *stage) clear(ctx context.Context) error {
	s := st.running
	if s == nil {
		return nil
	}
	if err := s.Settled(ctx); err != nil {
		return err
	}
	s.SignalAll(syscall.SIGSTOP)
	st.running = nil
	return nil
}

// call gives a system the machine, and returns when it serves. A cluster that was stopped may elect
// another leader first.
func (st *stage) call(ctx context.Context, s peers.Server) error {
	if st.running == s {
		return s.Settled(ctx)
	}
	if err := st.clear(ctx); err != nil {
		return err
	}
	s.SignalAll(syscall.SIGCONT)
	st.running = s
	if c, ok := s.(*peers.Raft); ok {
		return c.Steady(ctx)
	}
	return nil
}

// compare measures a shape on the systems for which it makes sense. Rounds go forwards and
// backwards in turns, so a drift of the machine favours nobody.
func (st *stage) compare(ctx context.Context, shape Shape, rounds int) ([]ShapeResult, error) {
	able := slices.DeleteFunc(slices.Clone(st.servers), func(s peers.Server) bool { return !shape.fits(s.Name()) })
	results := make([]ShapeResult, len(able))
	for range rounds {
		for i := range able {
			if st.backwards {
				i = len(able) - 1 - i
			}
			round, err := st.turn(ctx, able[i], shape)
			if err != nil {
				return nil, err
			}
			results[i] = ShapeResult{Shape: shape, System: able[i].Name(), Rounds: append(results[i].Rounds, round)}
		}
		st.backwards = !st.backwards
	}
	return results, nil
}

// turn gives a system the machine and measures one round.
func (st *stage) turn(ctx context.Context, s peers.Server, shape Shape) (round Round, err error) {
	if err = st.call(ctx, s); err == nil {
		round, err = st.costed(ctx, s, shape)
	}
	if err != nil && ctx.Err() == nil {
		st.say("  once more, %s %s: %v", s.Name(), shape.Name, err) // another node may lead now
		round, err = st.costed(ctx, s, shape)
	}
	if err != nil {
		return round, fmt.Errorf("%s, %s: %w", s.Name(), shape.Name, err)
	}
	return round, nil
}

// costed warms a system up, measures one round, and notes what it cost each process.
func (st *stage) costed(ctx context.Context, s peers.Server, shape Shape) (round Round, err error) {
	pids, err := st.warm(ctx, s, shape)
	if err != nil {
		return round, err
	}
	var out *load.Outcome
	used, err := usedBy(pids, func() (err error) {
		out, err = st.load(ctx, s, shape, st.long)
		return err
	})
	if err != nil {
		return round, err
	}
	round = roundOf(out)
	requests := float64(out.Requests)
	for _, u := range used {
		round.CPU += u.CPU.Seconds() / requests * 100_000
		round.Written += float64(u.Written) / requests
		round.Costs = append(round.Costs, Cost{
			CPU: microseconds(u.CPU) / requests, User: microseconds(u.User()) / requests, Switches: float64(u.Switches) / requests,
		})
	}
	return round, nil
}

// warm runs a load for a moment, and returns the system's processes, the leader first.
func (st *stage) warm(ctx context.Context, s peers.Server, shape Shape) ([]int, error) {
	if _, err := st.load(ctx, s, shape, st.long/10); err != nil {
		return nil, err
	}
	return leaderFirst(ctx, s)
}

// leaderFirst are the processes of a system, beginning with the one that clients talk to.
func leaderFirst(ctx context.Context, s peers.Server) ([]int, error) {
	pids := s.PIDs()
	c, ok := s.(peers.Cluster)
	if !ok {
		return pids, nil
	}
	if len(pids) != c.Size() {
		return nil, errors.New("a node has ended")
	}
	leader, err := c.Leader(ctx)
	return slices.Concat(pids[leader:], pids[:leader]), err
}

// usedBy is what each process uses while during runs.
func usedBy(pids []int, during func() error) (used []peers.Usage, err error) {
	used = make([]peers.Usage, len(pids))
	look := func() error {
		for i := range pids {
			now, err := peers.UsageOf(pids[i : i+1])
			if err != nil {
				return err
			}
			used[i] = now.Since(used[i])
		}
		return nil
	}
	if err := look(); err != nil {
		return nil, err
	}
	if err := during(); err != nil {
		return nil, err
	}
	return used, look()
}

// pause lets time pass, as part of a measurement.
func pause(ctx context.Context, long time.Duration) error {
	select {
	case <-time.After(long):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
