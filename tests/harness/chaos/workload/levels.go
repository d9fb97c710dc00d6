//go:build linux

package workload

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/raftkv/raftkv/tests/harness/chaos/check"
)

// profile is a reader's operation mix. Kinds are weighted by repetition, and bounded reads use any
// of the bounds.
type profile struct {
	kinds  []check.Kind
	bounds []time.Duration
}

// profiles lists the readers on each side. Stale values are visible while a node is partitioned,
// when any operation that needs the leader blocks. So only the first reader writes, and the reader
// with a long bound uses no other bound.
var profiles = []profile{
	{
		[]check.Kind{check.Append, check.Append, check.Append, check.Append, check.Local, check.Local, check.Bounded, check.Get},
		[]time.Duration{100 * time.Millisecond, 2 * time.Second},
	},
	{[]check.Kind{check.Bounded}, []time.Duration{0, 20 * time.Millisecond, 100 * time.Millisecond}},
	{[]check.Kind{check.Bounded}, []time.Duration{time.Second}},
	{[]check.Kind{check.Local}, nil},
}

// reader reads from its side's node at several consistency levels. The guarantees are per
// connection, so each connection is a separate client in the history.
type reader struct {
	*Session
	wire   *wire
	writer *Session // repeats the writes that the node redirects; nil if the node forwards
	profile
	keys  *keys
	rnd   *rand.Rand
	level []string // the connection's current level
}

// startReaders starts the clients of the workload Levels.
func (c *Pool) startReaders(ctx context.Context) {
	keys := newKeys(check.Levels, len(c.opts.Places))
	for side, place := range c.opts.Places {
		for row, habit := range profiles {
			r := &reader{profile: habit, keys: keys, rnd: rand.New(rand.NewPCG(^c.opts.Seed, uint64(side*len(profiles)+row)))}
			c.working.Go(func() { r.work(ctx, c.rec, place, c.opts.Pace) })
		}
	}
}

// work keeps reconnecting and reading until ctx is done.
func (r *reader) work(ctx context.Context, rec *Recorder, p Place, pace time.Duration) {
	if p.Forward == "" {
		r.writer = NewSession(rec, p, Plain)
		defer r.writer.Close()
	}
	for ; ctx.Err() == nil; pause(ctx, pingInterval) {
		mode := Forwarded
		if !slices.Contains(r.kinds, check.Append) && r.rnd.IntN(2) == 0 {
			mode = Plain // a follower answers at these levels on every port, and without READONLY
		}
		var err error
		if r.wire, err = openWire(ctx, p, mode); err != nil {
			continue
		}
		r.Session, r.level = NewSession(rec, p, mode), levelOf(&check.Op{Kind: check.Get})
		for ctx.Err() == nil && r.step(context.WithoutCancel(ctx)) {
			pause(ctx, time.Duration(float64(pace)*(0.5+r.rnd.Float64())))
		}
		r.wire.close()
	}
}

// step runs one operation and reports whether the connection is still usable.
func (r *reader) step(ctx context.Context) bool {
	op := check.Op{Workload: check.Levels, Kind: r.kinds[r.rnd.IntN(len(r.kinds))], Key: r.keys.next(r.rnd)}
	if op.Kind == check.Bounded {
		op.TTL = r.bounds[r.rnd.IntN(len(r.bounds))]
	}
	if op.Kind == check.Append {
		op.Arg = r.Token()
	}
	op.Call = r.rec.History.Now()
	a, inStep := r.wire.exchange(ctx, r.requests(&op))
	a.node = r.caller.place.Names[r.caller.place.Own]
	if _, moved := movedTo(a.err); a.err != nil && !moved { // the error may have been that of RAFT.LEVEL
		r.level = nil
	}
	reply := len(a.replies) - 1
	if a.outcome == check.OK && op.Kind != check.Append {
		reply--
		if op.Age, a.err = reportedAge(&op, a.last()); a.err != nil {
			a.outcome = check.Unknown
		}
	}
	r.finish(op, &a, func() check.Value { return value(a.replies[reply]) })
	if _, moved := movedTo(a.err); moved && op.Kind == check.Append && r.writer != nil {
		op.Arg = r.writer.Token()
		r.writer.Do(ctx, op)
	}
	return inStep
}

// requests returns the commands of an operation. A read uses either the connection's level or its
// own, and is followed by a query for its age.
func (r *reader) requests(op *check.Op) (all [][]string) {
	level, read := levelOf(op), []string{"GET", op.Key}
	switch {
	case op.Kind == check.Append:
		return [][]string{{"APPEND", op.Key, op.Arg}}
	case slices.Equal(level, r.level):
	case r.rnd.IntN(2) == 0:
		read = slices.Concat([]string{"RAFT.READ"}, level, read)
	default:
		all, r.level = append(all, append([]string{"RAFT.LEVEL"}, level...)), level
	}
	return append(all, read, []string{"RAFT.LEVEL"})
}

// levelOf returns a read's level as command arguments.
func levelOf(op *check.Op) []string {
	switch op.Kind {
	case check.Bounded:
		return []string{"BOUNDED", strconv.FormatInt(op.TTL.Milliseconds(), 10)}
	case check.Local:
		return []string{"LOCAL"}
	}
	return []string{"LINEARIZABLE"}
}

// reportedAge parses a read's age from the reply to RAFT.LEVEL. The read must have used the
// requested level, except that a bounded read may fall back to linearizable.
func reportedAge(op *check.Op, reply any) (time.Duration, error) {
	told := map[string]string{}
	for pairs := texts(reply); len(pairs) >= 2; pairs = pairs[2:] {
		told[pairs[0]] = pairs[1]
	}
	level := told["last_read_level"]
	ms, err := strconv.Atoi(told["last_read_age_ms"])
	madeSure := level == "linearizable" && ms == 0 && op.Kind != check.Local
	if err != nil || !madeSure && (op.Kind == check.Get || !strings.EqualFold(level, levelOf(op)[0])) {
		return 0, errorReply(fmt.Sprintf("RAFT.LEVEL reports %v after a read at %v", reply, levelOf(op)))
	}
	return time.Duration(ms) * time.Millisecond, nil
}

// exchange sends commands and reads their replies. The first error decides the outcome. inStep
// reports whether all replies arrived, leaving the connection in sync.
func (w *wire) exchange(ctx context.Context, commands [][]string) (a answer, inStep bool) {
	ctx, cancel := context.WithTimeout(ctx, replyTime)
	defer cancel()
	for _, args := range commands {
		if err := w.send(args...); err != nil {
			return answer{outcome: check.Unknown, err: err}, false
		}
	}
	a.outcome = check.OK
	for range commands {
		reply, err := w.next(ctx)
		if err != nil && a.err == nil {
			a.outcome, a.err = outcome(err, true), err
		}
		if err != nil && reply == nil {
			return a, false
		}
		a.replies = append(a.replies, reply)
	}
	return a, true
}
