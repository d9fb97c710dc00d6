package importer

import (
	"bufio"
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/cluster/sys/sleep"
	"github.com/raftkv/raftkv/cmd/internal/client"
	"github.com/raftkv/raftkv/cmd/internal/importer/verify"
	"github.com/raftkv/raftkv/cmd/internal/progress"
	"github.com/raftkv/raftkv/fsm/importstep"
)

// comparison runs a verify.Checker between the steps of a replica, on the replica's goroutine.
type comparison struct {
	replica *replica
	hurry   bool
	checker *verify.Checker // nil if the source is RaftKV, whose INFO does not show the offset of its stream

	// Used by other goroutines.
	report    atomic.Pointer[verify.Report]
	finishing atomic.Bool   // the source accepts no more writes
	wake      chan struct{} // signals finishing
}

func newComparison(r *replica, hurry bool) *comparison {
	c := &comparison{replica: r, hurry: hurry, wake: make(chan struct{}, 1)}
	c.report.Store(new(verify.Report))
	return c
}

// restart discards all results. The comparison's connections end with ctx.
func (c *comparison) restart(ctx context.Context) {
	r := c.replica
	if r.source.raftID != "" {
		return
	}
	m := *r.master.Load()
	config := verify.Config{
		Source: func() (*client.Conn, error) { return client.Dial(ctx, r.master.Load().address) },
		GroupOf: func(key []byte) int {
			if !m.ownsKey(key) {
				return -1
			}
			return slices.Index(r.w.routes, r.w.ownerOf(key))
		},
		Code: m.ownsSlotZero(), Refusal: (&converter{support: r.support}).refusal, Scratch: NewLocal(r.support.newScratch()),
		TooLarge: r.isTooLarge, Timeout: callTimeout, Hurry: c.hurry, Printf: r.out.printf,
	}
	for _, g := range r.w.routes {
		config.Groups = append(config.Groups, func() (*client.Conn, error) { return g.to.(*Cluster).DialLeader(ctx) })
	}
	c.interrupt()
	c.checker = verify.New(config)
	c.report.Store(new(verify.Report))
}

// interrupt must be called when the replica loses its connection.
func (c *comparison) interrupt() {
	if c.checker != nil {
		c.checker.Close()
	}
}

// note records a command of the stream that ends at offset.
func (c *comparison) note(offset int64, db int, args [][]byte) {
	if c.checker != nil && !isNoOp(args) && !is(args[0], "SELECT") && !is(args[0], "MULTI") && !is(args[0], "EXEC") {
		c.checker.Note(offset, db, args)
	}
}

// awaits reports whether the replica must stop at offset and call run.
func (c *comparison) awaits(offset int64) bool { return c.checker != nil && c.checker.Awaits(offset) }

// run compares keys until the stream has more input. The cluster must have applied the stream up to at.
func (c *comparison) run(stream *bufio.Reader, at position) error {
	if c.checker == nil || slices.ContainsFunc(c.replica.w.routes, func(g *route) bool { return g.ahead }) {
		return nil
	}
	if err := c.step(at); err != nil || stream.Buffered() > 0 {
		return err
	}
	input := make(chan error, 1)
	go func() { // after an error, closing the connection ends this goroutine
		_, err := stream.Peek(1)
		input <- err
	}()
	for {
		var due <-chan time.Time
		if when, ok := c.checker.Wake(at.offset); ok && !c.report.Load().Final {
			due = time.After(time.Until(when))
		}
		select {
		case err := <-input:
			if err != nil {
				return retryableError{err}
			}
			return nil
		case <-due:
		case <-c.wake:
		}
		if err := c.step(at); err != nil {
			return err
		}
	}
}

func (c *comparison) step(at position) error {
	if c.report.Load().Final { // the cluster may already accept writes
		return nil
	}
	if c.finishing.Load() {
		c.checker.Finish(c.replica.status.Load().failed > 0)
	}
	err := c.checker.Step(verify.Position{ID: at.id, Offset: at.offset}, func(commands []importstep.Command) error { return c.repair(commands, at) })
	report := c.checker.Report()
	c.report.Store(&report)
	return err
}

// repair applies commands in steps that keep the position at.
func (c *comparison) repair(commands []importstep.Command, at position) error {
	w := c.replica.w
	for _, command := range commands {
		if w.full() || argsSize(command.Args) > stepSize {
			if err := w.commit(at.String()); err != nil {
				return err
			}
		}
		if err := w.add(command, false); err != nil {
			return err
		}
	}
	if err := w.commit(at.String()); err != nil {
		return err
	}
	return w.sync()
}

const (
	// maxCutOverBacklog is the number of changed keys below which a cut-over starts. If the source's writes keep the
	// number higher, it starts settleTimeout after the comparison's pass.
	maxCutOverBacklog, settleTimeout = 1000, 30 * time.Second
	// finalComparisonTimeout limits the comparison during a cut-over. It allows for a large filter or document.
	finalComparisonTimeout = time.Minute
)

// comparisonReport sums the reports for all masters.
func (g *replicaGroup) comparisonReport() verify.Report {
	sum := verify.Report{Passed: true, Final: true}
	for _, s := range g.followers {
		sum = sum.Add(*s.comparison.report.Load())
	}
	return sum
}

// watchComparison describes the work that is left, and reports whether it is little enough for a cut-over. It prints
// the result of a pass that has just ended.
func (g *replicaGroup) watchComparison() (status string, settled bool) {
	report := g.comparisonReport()
	if !report.Passed {
		g.passed = time.Time{}
		return fmt.Sprintf("Compared %s so far.", plural(report.Keys, "key")), false
	}
	if g.passed.IsZero() {
		if g.passed = time.Now(); len(report.Unchecked) == 0 {
			g.out.printf("Compared %s with the source. Differences repaired: %s, remaining: %s.",
				plural(report.Keys, "key"), progress.Count(report.Repaired), progress.Count(report.Differing))
		}
	}
	settled = report.Pending <= maxCutOverBacklog || time.Since(g.passed) > settleTimeout
	return fmt.Sprintf("Left to compare: %s.", plural(int64(report.Pending+report.Deferred), "key")), settled
}

// finishComparison compares the keys that have changed. The cluster must have stored the source's last write.
func (g *replicaGroup) finishComparison(ctx context.Context) error {
	for _, s := range g.followers {
		s.comparison.finishing.Store(true)
		s.comparison.wake <- struct{}{}
	}
	for start := time.Now(); !g.comparisonReport().Final; sleep.For(ctx, max(time.Millisecond/4, time.Since(start)/20)) {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if time.Since(start) > finalComparisonTimeout {
			return fmt.Errorf("timed out after %s comparing the keys that had changed", finalComparisonTimeout)
		}
	}
	return nil
}
