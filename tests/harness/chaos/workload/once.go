//go:build linux

package workload

import (
	"context"
	"time"

	"github.com/raftkv/raftkv/tests/harness/chaos/check"
)

const (
	// repeatPause is the pause before a command is sent again.
	repeatPause = 20 * time.Millisecond
	// lastChance is how long a client goes on sending it after the crew was stopped.
	lastChance = 10 * time.Second
	// hastyTime is how long a hasty client waits for a reply at most.
	hastyTime = 3 * time.Millisecond
)

// countOnce reads a counter, or increments it and sends that again until it has the reply. So no
// increment has an unknown outcome, and each counter must be right to the unit.
func (w *worker) countOnce(ctx context.Context, dice int) {
	if w.session == "" {
		a := w.caller.call(ctx, false, []any{"RAFT.SESSION"})
		if w.note(a.err); a.outcome != check.OK {
			return
		}
		w.session, _ = a.last().(string)
	}
	key := w.keys.next(w.rnd)
	if dice < 25 {
		w.do(ctx, check.Get, check.Op{Key: key})
		return
	}
	w.seq++
	op := check.Op{Workload: w.workload, Kind: check.Incr, Key: key, Call: w.rec.History.Now()}
	a := w.repeat(ctx, &op, dice >= 90)
	w.finish(op, &a, func() check.Value { return value(a.last()) })
}

// repeat sends an increment until it is acknowledged. A hasty client gives its first try up at once,
// so that there are repetitions without faults, too.
func (w *worker) repeat(ctx context.Context, op *check.Op, hasty bool) answer {
	maybeDone := false
	var giveUp time.Time
	for ; ; time.Sleep(repeatPause) {
		patience := callTime
		if hasty {
			patience, hasty = time.Duration(w.rnd.Int64N(int64(hastyTime))), false
		}
		if maybeDone {
			op.Repeats++
		}
		try, cancel := context.WithTimeout(ctx, patience)
		a := w.caller.call(try, false, []any{"RAFT.ONCE", w.session, w.seq, "INCR", op.Key})
		cancel()
		if a.outcome == check.OK {
			return a
		}
		if maybeDone = maybeDone || a.outcome == check.Unknown; maybeDone {
			a.outcome = check.Unknown // a refusal speaks only of its own try
		}
		if giveUp.IsZero() && w.working.Err() != nil {
			giveUp = time.Now().Add(lastChance)
		}
		if unexplained(a.err, w.caller.mode) || !giveUp.IsZero() && time.Now().After(giveUp) {
			return a
		}
	}
}
