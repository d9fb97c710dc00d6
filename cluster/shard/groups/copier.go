package groups

import (
	"context"
	"fmt"
	"math"
	"time"

	"github.com/raftkv/raftkv/cluster/sys/sleep"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/shard"
)

const (
	// maxPayload caps the bytes that one step reads from each stream. Applying a full step delays the
	// target's writes by about 1 ms.
	maxPayload = 256 << 10
	// maxFrozenBytes is the most data that may be left to copy when the freeze begins.
	maxFrozenBytes = 128 << 10
	// maxFreeze is how long writes wait for the last payloads before the move is canceled.
	maxFreeze = time.Second
	// A copy has stalled once it has sent hotFactor times its initial size, plus hotSlack, without reducing
	// its lag.
	hotFactor = 3
	hotSlack  = 4 << 20
)

// copier sends the data of one move.
type copier struct {
	m         *mover
	move      shard.Move
	force     bool
	started   shard.Stamp // the stamp of EXPECT; see target.copyStamp
	keys      keyStream
	replies   shard.Stream
	seq       uint64
	sent      int64
	tolerated int64         // the pending bytes that catchUp accepted when the copy stalled
	busy      time.Duration // time spent sending, excluding waits for the throttle
}

// keyStream is the result of Machine.ExportKeys.
type keyStream interface {
	shard.Stream
	Lag() (bytes int64, ok bool)
}

// startCopy sends EXPECT to the target, and opens the streams of keys and stored replies.
func startCopy(ctx context.Context, m *mover, move shard.Move, force bool) (*copier, error) {
	c := &copier{m: m, move: move, force: force}
	c.started.Now, c.started.Wall = m.Replica.Clocks()
	if err := m.sendStep(ctx, shard.Step{Op: shard.Expect, Move: move, Stamp: c.started}); err != nil {
		return nil, err
	}
	c.keys, c.replies = m.Machine.ExportKeys(move.Slots), m.Machine.ExportReplies(move.Slots)
	return c, nil
}

func (c *copier) close() {
	c.keys.Close()
	c.replies.Close()
}

// catchUp copies while clients keep writing, until little enough is left for the freeze. If the lag stops
// shrinking, it fails with errHot, unless the move is forced or the rest of a single slot fits into the
// freeze.
func (c *copier) catchUp(ctx context.Context) error {
	size := max(c.pending(), c.move.Bytes)
	minLag, gainedAt := int64(math.MaxInt64), c.sent
	defer c.m.update(func(p *progress) { p.stalled = "" })
	for c.sent-gainedAt <= hotFactor*size+hotSlack {
		if err := c.m.throttle.wait(ctx, c.rate); err != nil {
			return err
		}
		step, err := c.next()
		if err != nil || payloadSize(&step) == 0 {
			return err
		}
		if err := c.send(ctx, step); err != nil {
			return err
		}
		// pending does not know the size of edits, so also require a partial payload or a small lag.
		lag, known := c.lag()
		if recent := len(step.Keys) < maxPayload || known && lag <= maxFrozenBytes; recent && c.pending() <= maxFrozenBytes {
			return nil
		}
		switch {
		case known && lag < minLag-minLag/100:
			minLag, gainedAt = lag, c.sent
			c.m.update(func(p *progress) { p.stalled = "" })
		case (c.sent-gainedAt-maxPayload)/2 > minLag && !c.force && !c.fitsFreeze(lag):
			c.m.update(func(p *progress) { p.stalled = slotsError(c.move.Slots, c.errHot()).Error() })
		}
	}
	if lag, _ := c.lag(); c.force || c.move.Slots.Len() == 1 && c.fitsFreeze(lag) {
		c.tolerated = c.pending()
		return nil
	}
	return c.errHot()
}

// rate returns the bytes per second at which to copy, or the reason to stop.
func (c *copier) rate() (int64, error) {
	for planned := range c.m.state().Plan.Within(c.move.Slots) {
		if planned.Group != c.move.Target {
			return 0, errSuperseded
		}
	}
	if c.m.resends.request.Load() != nil {
		return 0, errSuperseded
	}
	if rate := c.m.rate(); rate > 0 {
		return rate, nil
	}
	return 0, errPaused
}

// lag estimates the bytes by which the target is behind. known is false during the first pass over the keys.
func (c *copier) lag() (bytes int64, known bool) {
	bytes, known = c.keys.Lag()
	return bytes + c.replies.Pending(), known
}

// fitsFreeze reports whether the bytes can be sent within maxFreeze, at the speed measured so far.
func (c *copier) fitsFreeze(bytes int64) bool {
	return c.busy/time.Duration(max(c.seq, 1))*time.Duration(bytes/maxPayload) < maxFreeze
}

func (c *copier) errHot() error {
	if c.move.Version < feature.MoveEdits {
		return fmt.Errorf("%w; a key that changes is sent again whole until you run raftkv upgrade", errHot)
	}
	return errHot
}

// seal copies the rest of the frozen slots at full speed.
func (c *copier) seal(ctx context.Context) error {
	if !c.force {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, maxFreeze)
		defer cancel()
		if !c.fitsFreeze(c.pending() - c.tolerated) { // a large key was replaced just before the freeze
			return c.errHot()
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
	step.Op, step.Move = shard.Copy, c.move
	if step.Keys, err = c.keys.Next(maxPayload); err == nil {
		step.Replies, err = c.replies.Next(maxPayload)
	}
	if !c.isOpen() { // checked after reading, because the keys may be deleted once the move has ended
		return step, shard.ErrCanceled
	}
	if err != nil {
		return step, fmt.Errorf("%w: %w", errRead, err)
	}
	return step, nil
}

func (c *copier) isOpen() bool {
	s := c.m.state()
	if c.move.Kept {
		return keeps(s, &c.move)
	}
	return s.Out != nil && s.Out.ID == c.move.ID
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
	start := time.Now()
	err := c.m.sendStep(ctx, step)
	c.busy += time.Since(start)
	return err
}

func payloadSize(step *shard.Step) int64 { return int64(len(step.Keys) + len(step.Replies)) }

// throttle limits the average send rate. It waits after bytes are sent, not before, so the payloads of a
// freeze go out at once and delay only the next move.
type throttle struct {
	since time.Time
	debt  int64 // bytes sent since then
}

func (t *throttle) add(bytes int64) { t.debt += bytes }

// wait returns once the bytes sent so far are within the rate, which may change meanwhile.
func (t *throttle) wait(ctx context.Context, bytesPerSecond func() (int64, error)) error {
	for ctx.Err() == nil {
		rate, err := bytesPerSecond()
		if err != nil {
			return err
		}
		left := float64(t.debt)/float64(rate) - time.Since(t.since).Seconds()
		if left < time.Microsecond.Seconds() {
			t.since, t.debt = time.Now(), 0
			return nil
		}
		sleep.For(ctx, time.Duration(min(left, pollInterval.Seconds())*float64(time.Second)))
	}
	return ctx.Err()
}
