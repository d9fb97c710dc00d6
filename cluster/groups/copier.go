package groups

import (
	"context"
	"fmt"
	"time"

	"github.com/raftkv/raftkv/cluster/internal/task"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/shard"
)

const (
	// maxPayload is how much one step takes from each stream. It delays the target's writes by about 1 ms.
	maxPayload = 256 << 10
	// maxFrozenBytes is how much may be left to copy when writes are paused.
	maxFrozenBytes = 128 << 10
	// maxHotBytes replaces maxFrozenBytes for a single slot that never gets that far, such as a busy queue.
	maxHotBytes = 8 << 20
	// maxFreeze is how long writes wait for the last payloads before the move is canceled.
	maxFreeze = time.Second
	// A move fails with errHot after sending hotFactor times its initial size, plus hotSlack.
	hotFactor = 3
	hotSlack  = 4 << 20
)

// copier sends the data of one move.
type copier struct {
	m             *mover
	move          shard.Move
	force         bool
	started       shard.Stamp // of EXPECT; see target.copyStamp
	keys, replies shard.Stream
	seq           uint64
	sent          int64
}

// startCopy makes the target expect a move.
func startCopy(ctx context.Context, m *mover, move shard.Move, force bool) (*copier, error) {
	c := &copier{m: m, move: move, force: force}
	c.started.Now, c.started.Wall = m.Replica.Clocks()
	if err := m.sendStep(ctx, shard.Step{Op: shard.Expect, Move: move, Stamp: c.started}); err != nil {
		return nil, err
	}
	c.keys, c.replies = fsm.ExportKeys(m.Machine, move.Slots), fsm.ExportReplies(m.Machine, move.Slots)
	return c, nil
}

func (c *copier) close() {
	c.keys.Close()
	c.replies.Close()
}

// catchUp copies while clients keep writing, until little is left.
func (c *copier) catchUp(ctx context.Context) error {
	for limit := hotFactor*max(c.pending(), c.move.Bytes) + hotSlack; c.sent <= limit; {
		if err := c.m.throttle.wait(ctx, c.m.rate); err != nil {
			return err
		}
		step, err := c.next()
		if err != nil || payloadSize(&step) == 0 {
			return err
		}
		if err := c.send(ctx, step); err != nil || c.pending() <= maxFrozenBytes {
			return err
		}
	}
	if c.force || c.move.Slots.Len() == 1 && c.pending() <= maxHotBytes {
		return nil
	}
	return errHot
}

// seal copies the rest of the frozen slots at full speed.
func (c *copier) seal(ctx context.Context) error {
	if !c.force {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, maxFreeze)
		defer cancel()
		if c.pending() > maxHotBytes { // a large key was changed just before the freeze
			return errHot
		}
	}
	sent := c.sent
	step, err := c.next()
	for err == nil {
		var following shard.Step
		if following, err = c.next(); err != nil {
			break
		}
		if payloadSize(&following) == 0 {
			step.Op = shard.Seal
			err = c.send(ctx, step)
			break
		}
		err, step = c.send(ctx, step), following
	}
	if err != nil && ctx.Err() != nil && c.sent-sent > maxFrozenBytes {
		return errSlowSeal
	}
	return err
}

func (c *copier) pending() int64 { return c.keys.Pending() + c.replies.Pending() }

func (c *copier) next() (step shard.Step, err error) {
	if out := c.m.state().Out; out == nil || out.ID != c.move.ID {
		return step, shard.ErrCanceled
	}
	step.Op, step.Move = shard.Copy, c.move
	if step.Keys, err = c.keys.Next(maxPayload); err == nil {
		step.Replies, err = c.replies.Next(maxPayload)
	}
	if err != nil {
		return step, fmt.Errorf("%w: %w", errRead, err)
	}
	return step, nil
}

func (c *copier) send(ctx context.Context, step shard.Step) error {
	c.seq++
	step.Seq, step.Stamp = c.seq, c.started
	size := payloadSize(&step)
	c.sent += size
	c.m.throttle.add(size)
	c.m.update(func(p *progress) {
		p.sent += size
		p.stats.Bytes += size
	})
	return c.m.sendStep(ctx, step)
}

func payloadSize(step *shard.Step) int64 { return int64(len(step.Keys) + len(step.Replies)) }

// throttle limits the average rate of sending. Bytes are paid for after they are sent, so that no wait falls
// into a pause.
type throttle struct {
	since time.Time
	debt  int64 // bytes sent since then
}

func (t *throttle) add(bytes int64) { t.debt += bytes }

// wait returns once the bytes sent so far are within the rate, which may change meanwhile.
func (t *throttle) wait(ctx context.Context, bytesPerSecond func() int64) error {
	for ctx.Err() == nil {
		rate := bytesPerSecond()
		if rate == 0 {
			return errPaused
		}
		left := float64(t.debt)/float64(rate) - time.Since(t.since).Seconds()
		if left < time.Microsecond.Seconds() {
			t.since, t.debt = time.Now(), 0
			return nil
		}
		task.Sleep(ctx, time.Duration(min(left, pollInterval.Seconds())*float64(time.Second)))
	}
	return ctx.Err()
}
