package groups

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"time"

	"github.com/raftkv/raftkv/cluster/faults"
	"github.com/raftkv/raftkv/cluster/internal/task"
	"github.com/raftkv/raftkv/cluster/sys/sleep"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/evict"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/fsm/wire"
)

// maxFailedPolls is how many polls of the source must fail in a row before the target aborts an unsealed
// move.
const maxFailedPolls = 8

// Unless they are forced, moves leave 1/reserveDivisor of a group's memory to its clients. checkPlan
// requires twice that reserve, so an accepted change completes unless the data grows.
const reserveDivisor = 20

// noMemory is the suffix of a refusal after which the source tries fewer slots. The source matches on this
// text, so it must not change.
const noMemory = "does not have the memory for these slots"

// Headroom is how many bytes a group's keyspace may grow by.
type Headroom struct {
	Limit  int64 // before writes may be rejected
	Memory int64 // before a member is short of memory, whatever maxmemory is
	Spills bool  // arriving values go cold, so Memory does not shrink by their size
	Evicts bool  // maxmemory-policy evicts keys
	// EvictsAny is set if the policy evicts keys without a deadline too. Limit then ignores maxmemory.
	EvictsAny bool
}

// target is the receiving side of moves.
type target struct {
	*messenger
	mu task.Mutex // serializes the source's steps
	// copyStamp is the stamp of the EXPECT that began the current copy. Each payload repeats it, so delayed
	// payloads of an earlier copy of the same move are rejected. It need not be replicated, because a new
	// leader drops an unsealed copy. Guarded by mu.
	copyStamp shard.Stamp
}

// run drops an incoming move that the source has canceled. If the source is unreachable, it can abort the
// move only before the copy is sealed.
func (t *target) run(ctx context.Context) {
	var in *shard.Incoming
	failures := 0
	for t.await(ctx, func() bool { in = t.state().In; return in != nil }) {
		sleep.For(ctx, pollInterval)
		s := t.state()
		if s.In != in { // the move is making progress
			failures = 0
			continue
		}
		var open bool
		var err error
		if _, exists := s.Group(in.Source); exists {
			open, err = topicIsOpen.Call(ctx, t.callOnce, in.Source, in.ID)
		}
		if failures++; err == nil {
			failures = 0
		} else if failures >= maxFailedPolls && !in.Sealed {
			_ = t.commit(ctx, shard.Step{Op: shard.Abort, Move: in.Move}) // retried in the next round
		}
		// A recovered group may have lost the TAKE; Reinstate decides whether it keeps the copy.
		if err == nil && !open && (s.Status != shard.Recovered || in.Kept) {
			_ = t.commit(ctx, shard.Step{Op: shard.Drop, Move: in.Move}) // retried in the next round
		}
	}
}

// handleStep commits a step at the source's request.
func (t *target) handleStep(ctx context.Context, from string, request []byte) ([]byte, error) {
	if err := t.mu.Lock(ctx); err != nil {
		return nil, err
	}
	defer t.mu.Unlock()
	step, err := decodeStep(request)
	receiving := t.state().In != nil
	switch {
	case err != nil:
	case step.Move.Source != from:
		err = errors.New("only the source of a move may send its steps")
	case step.Op == shard.Expect && !step.Move.Kept && t.AwaitsArchive != nil && len(t.state().Held()) == 0 && t.AwaitsArchive():
		err = shard.ErrBusy // without a base snapshot, the archive could not restore these slots
	case step.Op == shard.Expect:
		err = t.prepare(ctx, &step.Move)
		if !receiving {
			t.copyStamp = step.Stamp
		}
	case step.Op == shard.Copy, step.Op == shard.Seal:
		if stamped := step.Stamp != (shard.Stamp{}); !receiving || stamped && step.Stamp != t.copyStamp { // older binaries send none
			return nil, shard.ErrCanceled
		}
		size := max(int64(len(step.Keys)), min(t.Machine.ArrivingBytes(), 1)) // what has arrived must fit too
		err = t.ensureMemory(ctx, &step.Move, size)
	case step.Op == shard.Take:
		t.awaitClocks(ctx, step)
	case step.Op != shard.Drop:
		err = fmt.Errorf("%.32q is not a step that the target of a move accepts", step.Op)
	}
	if err != nil {
		return nil, err
	}
	return nil, t.commit(ctx, *step)
}

// prepare frees memory for a move, and deletes any copy that the group has kept of the move's slots.
func (t *target) prepare(ctx context.Context, move *shard.Move) error {
	s := t.state()
	if s.Status != shard.Active || s.In != nil || s.Out != nil || move.Epoch <= s.Owners.MaxEpoch(move.Slots) {
		return nil // EXPECT decides
	}
	if s.Release(move.Slots) != s {
		if err := t.release(ctx, move.Slots); err != nil {
			return err
		}
	}
	return t.ensureMemory(ctx, move, move.Bytes)
}

// ensureMemory returns an error unless the given number of bytes of a move fit into memory. If deleting
// hidden keys would help, it releases kept copies and returns shard.ErrBusy, so that the source retries.
func (t *target) ensureMemory(ctx context.Context, move *shard.Move, bytes int64) error {
	s, headroom := t.state(), t.Replica.Headroom()
	excess := 2*bytes - headroom.Memory // a value is held twice until its last part arrives
	if headroom.Spills {                // it is checked again for each payload, and ends when little memory is left
		excess = min(excess, 0)
	}
	free, limit := t.freeBelowLimit(headroom, s.Plan.At(move.Slots.First).Force)
	if !move.Kept {
		excess = max(excess, bytes-free)
	}
	copies := s.Releasable()
	switch {
	case bytes == 0 || excess <= 0:
		return nil
	case t.Machine.HasGarbage() && s.In == nil:
		return shard.ErrBusy
	case len(copies) == 0 && free <= limit/100: // moving the smallest slots would only fragment the map
		return fmt.Errorf("group %s does not have the memory for more slots", s.Self)
	case len(copies) == 0 || headroom == Headroom{}: // releasing copies does not help if the disk is full
		return fmt.Errorf("group %s %s", s.Self, noMemory)
	}
	for ; len(copies) > 0 && excess > 0; copies = copies[1:] {
		excess -= t.Machine.KeptBytes(copies[0])
		if err := t.release(ctx, copies[0].Slots); err != nil {
			return err
		}
	}
	return shard.ErrBusy
}

// freeBelowLimit returns the bytes that moves may still add, and the keyspace size at which writes may be
// rejected. Evictable keys count as free, because clients keep a cache full. A forced move may also use the
// clients' reserve, and clients need none if any key can be evicted.
func (t *target) freeBelowLimit(headroom Headroom, forced bool) (free, limit int64) {
	free = min(headroom.Limit, math.MaxInt64/2)
	if limit = free + t.Machine.Bytes(); !forced && !headroom.EvictsAny {
		free -= limit / reserveDivisor
	}
	if headroom.Evicts && headroom.Limit < headroom.Memory { // otherwise headroom.Limit assumes that any key can go
		free += volatileBytes(t.Machine)
	}
	return free, limit
}

// volatileBytes estimates the size of the keys that have a deadline.
func volatileBytes(m *fsm.Machine) (bytes int64) {
	const samples = 512
	m.WithCandidates(func(c *evict.Candidates) {
		c.Draw = rand.Uint64
		census := c.Census(true)
		for i := 0; i < samples && census.Len() > 0; i++ {
			c.Sample(census.DB(c.Draw()), 1, true, func(key evict.Candidate) { bytes += key.Size * int64(census.Len()) })
		}
	})
	return bytes / samples
}

// awaitClocks waits until a Take step would not fail with shard.ErrEarly.
func (t *target) awaitClocks(ctx context.Context, step *shard.Step) {
	if faults.On(faults.NoClockOffset) {
		step.Stamp.Now = 0 // or a target whose log time is behind would never take the slots
	}
	if in := t.state().In; in != nil && in.ID == step.Move.ID {
		now, wall := t.Replica.Clocks()
		if behind := max(step.Stamp.Now+in.Offset-now, step.Stamp.Wall-wall); behind > 0 {
			sleep.For(ctx, time.Duration(min(behind, shard.MaxSkew))*time.Millisecond)
		}
	}
}

// encodeStep joins the arguments of a step's command, each after its length.
func encodeStep(step *shard.Step) (b []byte) {
	for _, arg := range step.Command().Args {
		b = append(binary.AppendUvarint(b, uint64(len(arg))), arg...)
	}
	return b
}

func decodeStep(b []byte) (*shard.Step, error) {
	const maxArgs = 8
	var args [][]byte
	r := wire.NewCursor(b)
	for r.Len() > 0 && len(args) < maxArgs {
		args = append(args, r.Bytes())
	}
	if r.End() != nil {
		return nil, errors.New("malformed step")
	}
	return shard.ParseStep(args)
}
