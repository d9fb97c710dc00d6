package groups

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/internal/task"
	"github.com/raftkv/raftkv/cluster/sys/sleep"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/fsm/system"
)

const (
	// One move takes up to maxMoveSlots, and up to maxMoveBytes unless a single slot is larger.
	maxMoveSlots = 256
	maxMoveBytes = 64 << 20
	// A target that refuses a move is retried with exponential backoff.
	minBackoff = 10 * time.Millisecond
	maxBackoff = 2 * time.Second
	// maxTakeBackoff replaces maxBackoff once a move is open, because clients may be waiting for its slots.
	maxTakeBackoff = 200 * time.Millisecond
	// slotBackoff is how long a slot that cannot move is skipped, unless its move is forced.
	slotBackoff = 30 * time.Second
	// maxStuck is how many failures a mover remembers.
	maxStuck = 16
	// warnAfter is how long moves must fail before that is logged.
	warnAfter = 10 * time.Second
)

var (
	errPaused   = errors.New(system.MoveRate + " is 0")
	errRead     = errors.New("cannot read the data")
	errSlowSeal = errors.New("the last changes took too long to copy")
	errHot      = errors.New("the keys change faster than they are copied: raise " + system.MoveRate + ", or accept a longer pause with FORCE")
	// errSuperseded ends a copy when the plan changes, or a recovered group needs the mover.
	errSuperseded = errors.New("the move was superseded")
)

// mover is the sending side of moves.
type mover struct {
	*messenger
	gate *gate

	mu     sync.Mutex
	status progress // guarded by mu

	// completing is held from sending TAKE until DONE. A report of the owners takes it too, so that it
	// never lists a move as waiting for TAKE while TAKE is in flight.
	completing task.Mutex
	resends    resends

	// The remaining fields belong to run.
	targets  map[string]retry  // by group
	skipped  map[int]time.Time // when each slot may be tried again
	maxSlots int               // shrinks to isolate a slot that cannot move
	throttle throttle
	frozenAt time.Time // when the current move began to pause writes, or zero
}

type progress struct {
	stats   api.MoveStats
	sent    int64  // by the current move
	blocked string // why the last attempt failed
	stalled string // why the current move is not catching up with writes
	// stuck holds failures caused by particular slots, which outlast the success of other moves. The slice
	// is replaced, never modified.
	stuck []stuckSlots
}

type stuckSlots struct {
	slots  shard.Range
	reason string
}

// leaves reports whether the plan still moves any of the slots away from this group.
func (f stuckSlots) leaves(s *shard.State) bool {
	for range leaving(&s.Map, s.Self).Within(f.slots) {
		return true
	}
	return false
}

// problem returns why slots do not move, or "".
func (p *progress) problem(s *shard.State) string {
	reason := cmp.Or(p.stalled, p.blocked)
	for _, f := range p.stuck {
		if reason == "" && f.leaves(s) {
			reason = f.reason
		}
	}
	return reason
}

func (p *progress) forgetStuck(outdated func(stuckSlots) bool) {
	p.stuck = slices.DeleteFunc(slices.Clone(p.stuck), outdated)
}

type retry struct {
	at      time.Time
	backoff time.Duration
}

func (m *mover) progress() progress {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.status
}

func (m *mover) update(fn func(*progress)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	fn(&m.status)
}

// run moves slots until the group has none that the plan assigns elsewhere. Its decisions follow from the
// replicated state, so a new leader continues where the last one stopped.
func (m *mover) run(ctx context.Context) {
	m.targets, m.skipped, m.maxSlots, m.frozenAt = make(map[string]retry), make(map[int]time.Time), maxMoveSlots, time.Time{}
	var failingSince time.Time
	warn := rate.Sometimes{Interval: time.Minute}
	for m.await(ctx, m.hasWork) {
		if m.serveResend(ctx) && !m.hasMoves() {
			continue
		}
		tried, err := m.advance(ctx)
		switch {
		case !tried:
		case err == nil:
			failingSince = time.Time{}
			m.update(func(p *progress) { p.blocked = "" })
			continue
		case isRefusal(err, shard.ErrBusy), errors.Is(err, errSuperseded): // sources take turns at a target
			m.update(func(p *progress) { p.blocked = "" })
		default:
			m.update(func(p *progress) { p.blocked = err.Error() })
			if failingSince.IsZero() {
				failingSince = time.Now()
			} else if time.Since(failingSince) > warnAfter && ctx.Err() == nil && !errors.Is(err, errPaused) {
				warn.Do(func() { m.Log.Warn("cannot move slots", "reason", err) })
			}
		}
		sleep.For(ctx, m.retryDelay())
	}
}

// hasWork reports whether there are slots to move or to resend. It also clears the failures of moves that
// are no longer planned.
func (m *mover) hasWork() bool {
	s := m.state()
	m.update(func(p *progress) {
		if p.forgetStuck(func(f stuckSlots) bool { return !f.leaves(s) }); s.Out == nil && len(leaving(&s.Map, s.Self)) == 0 {
			p.blocked = ""
			clear(m.skipped)
		}
	})
	return m.hasMoves() || m.resends.request.Load() != nil
}

func (m *mover) hasMoves() bool {
	s := m.state()
	return s.Status == shard.Active && s.In == nil && (s.Out != nil || len(leaving(&s.Map, s.Self)) > 0)
}

// retryDelay returns how long to wait after a failure.
func (m *mover) retryDelay() time.Duration {
	s, delay := m.state(), pollInterval
	if s.Out != nil {
		return min(max(m.targets[s.Out.Target].backoff, minBackoff), maxTakeBackoff)
	}
	if _, ok := m.pick(s); ok && m.rate() > 0 {
		return minBackoff
	}
	for _, r := range m.targets {
		if wait := time.Until(r.at); wait > 0 {
			delay = min(delay, wait)
		}
	}
	return delay
}

func (m *mover) rate() int64 { return m.Machine.Setting(system.MoveRate) }

// advance ends the open move, or else runs a new one. tried is false if all candidates are backing off.
func (m *mover) advance(ctx context.Context) (tried bool, err error) {
	s := m.state()
	if s.Out != nil {
		if err = m.finish(ctx); err != nil {
			m.backOff(s.Out.Target, maxTakeBackoff)
		}
		return true, err
	}
	if m.rate() == 0 {
		return true, errPaused
	}
	span, ok := m.pick(s)
	if !ok {
		return false, nil
	}
	move := shard.Move{ID: rand.Uint64(), Target: span.Group}
	move.Slots, move.Bytes = m.Machine.MeasureSlots(span.Slots, maxMoveBytes)
	err = m.give(ctx, move, span.Force)
	finishErr := m.finish(ctx)
	if err == nil {
		delete(m.targets, move.Target)
		m.maxSlots = min(2*m.maxSlots, maxMoveSlots)
		return true, finishErr
	}
	m.backOff(move.Target, maxBackoff)
	if !dependsOnSlots(err) {
		return true, err
	}
	if m.maxSlots = max(move.Slots.Len()/4, 1); move.Slots.Len() == 1 {
		m.skipped[move.Slots.First] = time.Now().Add(slotBackoff)
	}
	err = slotsError(move.Slots, err)
	m.update(func(p *progress) {
		p.forgetStuck(func(f stuckSlots) bool { return f.slots.Intersect(move.Slots).Valid() })
		p.stuck = append(p.stuck[:min(len(p.stuck), maxStuck-1)], stuckSlots{move.Slots, err.Error()})
	})
	return true, err
}

func slotsError(slots shard.Range, err error) error { return fmt.Errorf("slots %s: %w", slots, err) }

// dependsOnSlots reports whether a move of other or fewer slots could succeed.
func dependsOnSlots(err error) bool {
	return errors.Is(err, errHot) || errors.Is(err, errRead) || errors.Is(err, errSlowSeal) || strings.HasSuffix(err.Error(), noMemory)
}

func (m *mover) backOff(target string, limit time.Duration) {
	backoff := min(max(2*m.targets[target].backoff, minBackoff), limit)
	m.targets[target] = retry{time.Now().Add(jitter(backoff)), backoff}
}

// pick returns the next slots to move.
func (m *mover) pick(s *shard.State) (shard.Span, bool) {
	now := time.Now()
	for _, span := range leaving(&s.Map, s.Self) {
		skip := func(slot int) bool { return !span.Force && now.Before(m.skipped[slot]) }
		first := span.Slots.First
		for first <= span.Slots.Last && skip(first) {
			first++
		}
		if first > span.Slots.Last || now.Before(m.targets[span.Group].at) {
			continue
		}
		last := first
		for last < min(span.Slots.Last, first+m.maxSlots-1) && !skip(last+1) {
			last++
		}
		span.Slots = shard.Range{First: first, Last: last}
		return span, true
	}
	return shard.Span{}, false
}

// give runs a move up to its commit point.
func (m *mover) give(ctx context.Context, move shard.Move, force bool) error {
	m.update(func(p *progress) { p.sent = 0 })
	if err := m.commit(ctx, shard.Step{Op: shard.Open, Move: move}); err != nil {
		return err
	}
	out := m.state().Out
	if out == nil || out.ID != move.ID {
		return shard.ErrCanceled
	}
	c, err := startCopy(ctx, m, out.Move, force)
	if err != nil {
		return err
	}
	defer c.close()
	freeze := func() error {
		m.frozenAt = time.Now()
		return m.commit(ctx, shard.Step{Op: shard.Freeze, Move: move})
	}
	if err := m.gate.pass(ctx, &move, c.catchUp, freeze); err != nil {
		return err
	}
	if err := c.seal(ctx); err != nil {
		return err
	}
	return m.commit(ctx, shard.Step{Op: shard.Give, Move: move})
}

// finish completes the open move if it has passed its commit point, and cancels it otherwise.
func (m *mover) finish(ctx context.Context) error {
	s := m.state()
	if s.Out == nil {
		m.endPause()
		return nil
	}
	move := s.Out.Move
	move.SourceID = m.Machine.ClusterID() // a recovery changes it
	if s.Out.Phase != shard.Given {
		return m.cancel(ctx, move)
	}
	err := m.complete(ctx, move, s.Out.Stamp)
	if isRefusal(err, shard.ErrCanceled) || isRefusal(err, shard.ErrIncomplete) {
		if err = m.copyAgain(ctx, move); err == nil {
			err = m.complete(ctx, move, s.Out.Stamp)
		}
	}
	if err != nil {
		return err
	}
	pause := m.endPause()
	m.update(func(p *progress) {
		p.stats.Completed++
		p.stats.Slots += int64(move.Slots.Len())
	})
	m.Log.Debug("moved slots", "slots", move.Slots.String(), "target", move.Target, "pause", pause)
	return nil
}

// complete runs the steps after the commit point.
func (m *mover) complete(ctx context.Context, move shard.Move, given shard.Stamp) error {
	if err := m.completing.Lock(ctx); err != nil {
		return err
	}
	defer m.completing.Unlock()
	if _, exists := m.state().Group(move.Target); exists { // a target that was removed has taken the slots and passed them on
		if err := m.sendStep(ctx, shard.Step{Op: shard.Take, Move: move, Stamp: given}); err != nil {
			return err
		}
	}
	return m.commit(ctx, shard.Step{Op: shard.Done, Move: move})
}

// copyAgain replaces the sealed copy that a recovered target has lost. The source keeps the keys until DONE.
func (m *mover) copyAgain(ctx context.Context, move shard.Move) error {
	if err := m.sendStep(ctx, shard.Step{Op: shard.Drop, Move: move}); err != nil {
		return err
	}
	c, err := startCopy(ctx, m, move, true)
	if err != nil {
		return err
	}
	defer c.close()
	if err = c.seal(ctx); err == nil {
		m.Log.Warn("copied slots to a recovered group again; writes that it accepted for them before the recovery are lost", "slots", move.Slots.String(), "target", move.Target)
	}
	return err
}

// isRefusal reports whether err has the text of reason. errors.Is would not work, because only the text of
// an error crosses groups.
func isRefusal(err, reason error) bool { return err != nil && err.Error() == reason.Error() }

func (m *mover) cancel(ctx context.Context, move shard.Move) error {
	if err := m.commit(ctx, shard.Step{Op: shard.Cancel, Move: move}); err != nil {
		return err
	}
	if paused := m.endPause() > 0; paused || m.progress().sent > 0 {
		m.update(func(p *progress) { p.stats.Canceled++ })
		ctx, cancel := context.WithTimeout(ctx, pollInterval)
		defer cancel()
		_ = m.sendStep(ctx, shard.Step{Op: shard.Drop, Move: move}) // otherwise the target finds out by polling
	}
	return nil
}

// endPause records and returns how long the current move has paused writes.
func (m *mover) endPause() (pause time.Duration) {
	if m.frozenAt.IsZero() {
		return 0
	}
	pause, m.frozenAt = time.Since(m.frozenAt), time.Time{}
	m.update(func(p *progress) {
		p.stats.PauseMicros += pause.Microseconds()
		p.stats.MaxPauseMicros = max(p.stats.MaxPauseMicros, pause.Microseconds())
	})
	return pause
}

// sendStep commits a step in the target's log.
func (m *mover) sendStep(ctx context.Context, step shard.Step) error {
	_, err := m.callOnce(ctx, step.Move.Target, topicStep, encodeStep(&step))
	return err
}

// handleIsOpen reports whether a move may still complete. It needs a read barrier, because a deposed leader
// would not know of a newer move.
func (m *mover) handleIsOpen(ctx context.Context, _ header, id uint64) (bool, error) {
	err := m.Replica.Barrier(ctx)
	out := m.state().Out
	return out != nil && out.ID == id || m.resends.move.Load() == id, err
}
