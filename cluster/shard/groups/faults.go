package groups

import (
	"cmp"
	"context"

	"github.com/raftkv/raftkv/cluster/faults"
	"github.com/raftkv/raftkv/fsm/shard"
)

// commitWithFaults is like commit, but applies the injected bugs and the breakpoint of package faults.
func (l *local) commitWithFaults(ctx context.Context, step shard.Step) error {
	switch {
	case faults.On(faults.LeaveChanges) && step.Op == shard.Seal:
		step.Keys = nil
	case faults.On(faults.LeaveReplies):
		step.Replies = nil
	case faults.On(faults.LeaveToken):
		step.Stamp.Fence = 0
	case faults.On(faults.NoClockOffset) && step.Op == shard.Expect:
		step.Stamp.Now, _ = l.Replica.Clocks()
	}
	if err := l.Replica.Propose(ctx, step.Command()); err != nil {
		return err
	}
	if faults.On(faults.TakeEarly) && step.Op == shard.Seal {
		_ = l.Replica.Propose(ctx, (&shard.Step{Op: shard.Take, Move: step.Move}).Command()) // the source sends it again
	}
	faults.Breakpoint(string(step.Op), cmp.Or(step.Move.Source, l.state().Self)+" "+step.Move.Target)
	return nil
}
