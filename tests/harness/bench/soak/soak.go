//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"syscall"
	"time"

	"github.com/raftkv/raftkv/tests/harness/bench/peers"
)

// soak is one run.
type soak struct {
	out              io.Writer
	binary, dir      string
	duration, period time.Duration
	rate, keys       int

	cluster   *peers.Raft
	started   time.Time
	failovers int
	elections elections
}

// survivor is the node that is never restarted, because a restart hides leaks.
const survivor = 0

// recoveryTimeout bounds each wait for the cluster. It is long, so a busy machine does not fail
// the run.
const recoveryTimeout = 5 * time.Minute

// run runs for the duration or until ctx is done, and then prints and judges the results.
func (s *soak) run(ctx context.Context) (err error) {
	// In forward mode every node serves every client, so all three carry connections.
	flags := []string{"--follower-mode", "forward", "--audit-interval", "5m", "--notify-keyspace-events", "Ex"}
	if s.cluster, err = peers.StartRaftKV(ctx, peers.Options{Binary: s.binary, Dir: s.dir, Flags: flags}); err != nil {
		return err
	}
	defer s.cluster.Close()
	clients := newTraffic(s.cluster.Addrs(), s.keys)
	if err := s.retry(ctx, "store the data", clients.fill); err != nil {
		return err
	}
	if s.elections.term, err = s.term(ctx); err != nil {
		return err
	}
	s.started = time.Now()
	running, stop := context.WithTimeout(ctx, s.duration)
	defer stop()
	usage := newSampler(s.cluster)
	var background sync.WaitGroup
	background.Go(func() { clients.run(running, s.rate) })
	background.Go(func() { usage.run(running, min(3*time.Second, s.duration/40)) })

	ctx = context.WithoutCancel(ctx) // an interrupted run finishes its failover and is still checked
	err = s.failOverUntil(ctx, running.Done(), usage)
	stop()
	background.Wait()
	took := time.Since(s.started)
	fmt.Fprintf(s.out, "\n%s, %d failovers; %s was never restarted. The nodes and the clients used %.0f%% of a core.\n",
		took.Round(time.Second), s.failovers, s.cluster.NodeName(survivor), 100*usage.cpu().Seconds()/took.Seconds())
	err = errors.Join(err, clients.report(s.out), s.elections.report(s.out), s.verify(ctx, clients.ledger), usage.report(s.out, took))
	switch {
	case err != nil:
	case took < minJudged:
		fmt.Fprintf(s.out, "PASS, but flatness is judged only in runs of at least %s\n", minJudged)
	default:
		fmt.Fprintln(s.out, "PASS: memory, goroutines, descriptors and disk use are flat")
	}
	return err
}

// failOverUntil causes a failover in every period, and prints a line for each.
func (s *soak) failOverUntil(ctx context.Context, done <-chan struct{}, usage *sampler) error {
	tick := time.NewTicker(s.period)
	defer tick.Stop()
	for {
		select {
		case <-done:
			return s.countElections(ctx)
		case <-tick.C:
		}
		if err := s.countElections(ctx); err != nil {
			return err
		}
		what, err := s.failOver(ctx)
		if err != nil {
			return err
		}
		if s.elections.term, err = s.term(ctx); err != nil {
			return err
		}
		s.failovers++
		fmt.Fprintf(s.out, "%7s  %-17s  term %-3d  %s: %s\n",
			time.Since(s.started).Round(time.Second), what, s.elections.term, s.cluster.NodeName(survivor), usage.latest(survivor))
	}
}

// countElections ends a period without a planned failover.
func (s *soak) countElections(ctx context.Context) error {
	term, err := s.term(ctx)
	if err == nil {
		s.elections.endPeriod(term, time.Since(s.started))
	}
	return err
}

// term returns the current term, once no election is in progress.
func (s *soak) term(ctx context.Context) (term int64, err error) {
	err = s.retry(ctx, "read the term", func(ctx context.Context) (err error) {
		if err = s.cluster.Steady(ctx); err == nil {
			term, err = s.cluster.Term(ctx)
		}
		return err
	})
	return term, err
}

// failOver replaces the leader by kill -9, SIGTERM or a transfer, in turn, and waits until all
// nodes serve again.
func (s *soak) failOver(ctx context.Context) (what string, err error) {
	var leader int
	find := func(ctx context.Context) (err error) {
		leader, err = s.cluster.Leader(ctx)
		return err
	}
	if err := s.retry(ctx, "find the leader", find); err != nil {
		return "", err
	}
	sig, node := plan(s.failovers, leader)
	if err := s.retry(ctx, "transfer leadership", func(ctx context.Context) error { return s.cluster.Transfer(ctx, node) }); err != nil {
		return "", err
	}
	what = map[syscall.Signal]string{syscall.SIGKILL: "kill -9 ", syscall.SIGTERM: "SIGTERM ", 0: "transfer to "}[sig] + s.cluster.NodeName(node)
	if sig != 0 {
		if err := s.restart(node, sig); err != nil {
			return what, err
		}
	}
	return what, s.retry(ctx, "recover after "+what, s.cluster.AwaitHealthy)
}

// plan returns the node that must become the leader in the nth failover, and the signal that it
// then gets, if any. Transfers favor the survivor, so it often leads too.
func plan(n, leader int) (sig syscall.Signal, node int) {
	sig = [...]syscall.Signal{syscall.SIGKILL, syscall.SIGTERM, 0}[n%3]
	switch {
	case leader == survivor:
		return sig, 1 + n%2
	case sig == 0:
		return sig, survivor
	}
	return sig, leader
}

// restart stops a node and leaves it down for a tenth of a period, so it has to catch up.
func (s *soak) restart(node int, sig syscall.Signal) error {
	exited := s.cluster.Signal(node, sig)
	if exited == nil {
		return s.cluster.Exited()
	}
	select {
	case <-exited:
	case <-time.After(recoveryTimeout):
		return fmt.Errorf("%s still runs %s after signal %d", s.cluster.NodeName(node), recoveryTimeout, sig)
	}
	time.Sleep(s.period / 10)
	return s.cluster.Launch(node)
}

// verify checks the acknowledged writes and compares the nodes' states.
func (s *soak) verify(ctx context.Context, l *ledger) error {
	err := s.retry(ctx, "read the counters", func(ctx context.Context) error {
		addr, err := s.cluster.Addr(ctx)
		if err != nil {
			return err
		}
		client := connect(addr)
		defer client.Close()
		return l.readAll(ctx, client)
	})
	if err != nil {
		return errors.Join(l.err(), err)
	}
	fmt.Fprintf(s.out, "Counters: %d acknowledged increments, %d violations.\n", l.acknowledged, len(l.violations))
	var verdict string
	err = s.retry(ctx, "audit", func(ctx context.Context) (err error) {
		if verdict, err = s.cluster.Audit(ctx); verdict == "incomplete" {
			return errors.New("a node did not answer in time")
		}
		return err
	})
	fmt.Fprintf(s.out, "RAFT.AUDIT: %s.\n", verdict)
	if err == nil && verdict != "ok" {
		err = fmt.Errorf("the audit's verdict is %q", verdict)
	}
	return errors.Join(l.err(), err)
}

// retry calls step until it succeeds. It gives up after recoveryTimeout, or if a node has exited.
func (s *soak) retry(ctx context.Context, what string, step func(context.Context) error) error {
	for end := time.Now().Add(recoveryTimeout); ; time.Sleep(500 * time.Millisecond) {
		if err := errors.Join(ctx.Err(), s.cluster.Exited()); err != nil {
			return err
		}
		err := step(ctx)
		if err == nil {
			return nil
		}
		if time.Now().After(end) {
			return fmt.Errorf("cannot %s: %w", what, err)
		}
	}
}
