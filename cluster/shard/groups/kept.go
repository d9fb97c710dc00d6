package groups

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/cluster/sys/sleep"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/fsm/system"
)

const (
	// releaseInterval is how often a leader checks the age of the kept copies.
	releaseInterval = time.Second
	// maxOutage is how long a copy is kept beyond system.MoveRetention while the slots' new owner is not
	// active, or its learners lack them.
	maxOutage = 24 * time.Hour
)

// releaseKept deletes the copies that this group keeps of moved slots, once their retention has passed or
// the disks are full.
func (m *mover) releaseKept(ctx context.Context) {
	for m.await(ctx, func() bool { return len(m.state().Releasable()) > 0 }) {
		s, safe := m.state(), make(map[string]bool)
		retention := time.Duration(m.Machine.Setting(system.MoveRetention)) * time.Second
		now, _ := m.Replica.Clocks()
		for _, k := range s.Releasable() {
			age := time.Duration(now-k.Stamp.Now) * time.Millisecond
			if age < retention && !m.Replica.DiskFull() {
				continue
			}
			if _, listed := s.Group(k.Target); listed && age < retention+maxOutage {
				if _, asked := safe[k.Target]; !asked {
					r, err := topicReport.Call(ctx, m.callOnce, k.Target, reportRequest{Taken: s.Owners.Of(k.Target)})
					safe[k.Target] = !r.LearnersBehind && (retention == 0 || err == nil && r.Status == shard.Active)
				}
				if !safe[k.Target] {
					continue
				}
			}
			if slices.Contains(m.state().Kept, k) {
				_ = m.release(ctx, k.Slots) // retried in the next round
			}
		}
		sleep.For(ctx, releaseInterval)
	}
}

func (l *local) release(ctx context.Context, slots shard.Range) error {
	return l.commit(ctx, shard.Step{Op: shard.Release, Move: shard.Move{Slots: slots}})
}

// resends tracks the requests of recovered groups for kept copies. It is not replicated, because a
// recovered group repeats its request until it has its slots.
type resends struct {
	request atomic.Pointer[resendRequest] // nil if there is none
	move    atomic.Uint64                 // the ID of the copy in flight, or 0
	failure atomic.Pointer[error]         // of the last request
}

type resendRequest struct {
	target string
	slots  shard.Table
}

// handleResend queues a request for the mover, unless one is pending. It returns the error of the previous
// request.
func (m *mover) handleResend(_ context.Context, h header, slots shard.Table) (struct{}, error) {
	if !slots.Valid() {
		return struct{}{}, errors.New("invalid slot range")
	}
	if m.resends.request.CompareAndSwap(nil, &resendRequest{h.From, slots}) {
		m.changed.Broadcast()
	}
	if err := m.resends.failure.Swap(nil); err != nil {
		return struct{}{}, fmt.Errorf("group %s cannot send its copy of the lost slots: %v", m.state().Self, *err)
	}
	return struct{}{}, nil
}

// serveResend runs the pending request, and reports whether there was one.
func (m *mover) serveResend(ctx context.Context) bool {
	q := m.resends.request.Load()
	if q == nil {
		return false
	}
	defer m.resends.request.Store(nil)
	for _, k := range m.state().Kept {
		for span := range q.slots.Within(k.Slots) {
			switch err := m.resend(ctx, q.target, span.Slots, k); {
			case err == nil, isRefusal(err, shard.ErrCanceled): // the request may be outdated
			case isRefusal(err, shard.ErrBusy):
				return true
			default:
				m.resends.failure.Store(&err)
				return true
			}
		}
	}
	return true
}

// resend sends a part of a kept copy at full speed.
func (m *mover) resend(ctx context.Context, target string, slots shard.Range, k shard.KeptCopy) error {
	move := shard.Move{
		ID: rand.Uint64(), Slots: slots, Source: m.state().Self, SourceID: m.Machine.ClusterID(), Target: target, Epoch: k.Epoch, Kept: true,
	}
	m.resends.move.Store(move.ID)
	defer m.resends.move.Store(0)
	c, err := startCopy(ctx, m, move, true)
	if err != nil {
		return err
	}
	defer c.close()
	if err := c.seal(ctx); err != nil {
		return err
	}
	return m.sendStep(ctx, shard.Step{Op: shard.Take, Move: move, Stamp: k.Stamp})
}

// keeps reports whether s has a complete copy of the slots of a move.
func keeps(s *shard.State, move *shard.Move) bool {
	return slices.ContainsFunc(s.Kept, func(k shard.KeptCopy) bool {
		return k.Epoch == move.Epoch && k.Slots.Intersect(move.Slots) == move.Slots
	})
}
