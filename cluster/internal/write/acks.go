package write

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/cluster/internal/rpc"
	"github.com/raftkv/raftkv/cluster/internal/task"
	"github.com/raftkv/raftkv/fsm"
)

// AckTracker tracks, on the leader, how much of the log each follower has stored durably. It learns
// this from AppendEntries responses and sends no requests of its own.
type AckTracker struct {
	State   *replica.State
	Tasks   *task.Group
	Machine *fsm.Machine

	Lifecycle  Lifecycle
	Leadership Leadership

	mu      sync.Mutex
	term    uint64            // guarded by mu; term of the acknowledgements
	last    map[string]uint64 // guarded by mu; last stored index by member
	waiting []*ackWaiter      // guarded by mu; sorted by index
}

// ackWaiter waits for a number of followers to store an index.
type ackWaiter struct {
	index  uint64
	want   int
	notify func()
}

// Stored records that a follower has stored the log up to index. Acknowledgements from earlier
// terms are ignored, because the log may have been truncated since.
func (h *AckTracker) Stored(id string, term, index uint64) {
	h.mu.Lock()
	if term > h.term {
		h.term, h.last = term, make(map[string]uint64)
	}
	before, known := h.last[id]
	if term < h.term || known && index <= before {
		h.mu.Unlock()
		return
	}
	h.last[id] = index
	if !known {
		before = 0
	}
	reached := h.reachedLocked(before, index)
	h.mu.Unlock()
	for _, q := range reached {
		q.notify()
	}
}

// reachedLocked removes and returns the waiters satisfied by a follower's advance between two
// indexes. Only waiters in that range can be affected.
func (h *AckTracker) reachedLocked(from, to uint64) (reached []*ackWaiter) {
	if len(h.waiting) == 0 {
		return nil
	}
	first, _ := slices.BinarySearchFunc(h.waiting, from, byIndex)
	left := h.waiting[:first]
	for i, q := range h.waiting[first:] {
		switch {
		case q.index > to:
			left = append(left, h.waiting[first+i:]...)
			clear(h.waiting[len(left):])
			h.waiting = left
			return reached
		case h.countLocked(q.index) >= q.want:
			reached = append(reached, q)
		default:
			left = append(left, q)
		}
	}
	clear(h.waiting[len(left):])
	h.waiting = left
	return reached
}

func byIndex(q *ackWaiter, index uint64) int { return cmp.Compare(q.index, index) }

// countLocked returns the number of followers that have stored index.
func (h *AckTracker) countLocked(index uint64) (n int) {
	for id, last := range h.last {
		if _, member := h.Machine.Member(id); member && last >= index {
			n++
		}
	}
	return n
}

// Count returns the number of followers that have stored index durably. It fails on a follower.
func (h *AckTracker) Count(index uint64) (int, error) {
	if h.State.Identity().State == datadir.Pristine {
		return 0, nil
	}
	term, ok := h.Leadership.Serving()
	if !ok {
		if err := h.Leadership.CheckLeader(); err != nil {
			return 0, err
		}
		return 0, api.ErrNoLeader
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.term != term {
		return 0, nil
	}
	return h.countLocked(index), nil
}

// Await calls notify once want followers have stored index, or this node is no longer the leader.
func (h *AckTracker) Await(index uint64, want int, notify func()) (stop func()) {
	q := &ackWaiter{index, want, notify}
	h.mu.Lock()
	enough := h.countLocked(index) >= want
	if !enough {
		i, _ := slices.BinarySearchFunc(h.waiting, index+1, byIndex)
		h.waiting = slices.Insert(h.waiting, i, q)
	}
	h.mu.Unlock()
	if enough || !h.isLeader() {
		notify()
	}
	return func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		if i := slices.Index(h.waiting, q); i >= 0 {
			h.waiting = slices.Delete(h.waiting, i, i+1)
		}
	}
}

// AckRequest asks the leader how many followers have stored an index.
type AckRequest struct {
	Index uint64
	Want  int // the leader may delay its response while the count is lower
}

// Query sends q to the leader, retrying if leadership changes.
func (h *AckTracker) Query(ctx context.Context, q AckRequest) (n int, err error) {
	for tries := 0; tries < 3; tries++ {
		was, _ := h.State.LeaderTerm()
		same, cancel := h.State.While(ctx, func() bool {
			now, _ := h.State.LeaderTerm()
			return now == was || was.Leader == ""
		})
		err = h.Leadership.CallLeader(same, rpc.Request{Kind: rpc.KindAcks, Body: q, Result: &n}, func(ctx context.Context) (err error) {
			n, err = h.HandleQuery(ctx, q)
			return err
		})
		waited := errors.Is(err, api.ErrNoLeader) && same.Err() == nil
		if cancel(); err == nil || waited || ctx.Err() != nil {
			return n, err
		}
	}
	return 0, api.ErrNoLeader
}

// HandleQuery waits up to a second for q.Want acknowledgements and returns the count.
func (h *AckTracker) HandleQuery(ctx context.Context, q AckRequest) (int, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	defer h.Await(q.Index, q.Want, cancel)()
	<-ctx.Done()
	return h.Count(q.Index)
}

// IsLeader reports whether further acknowledgements can arrive.
func (h *AckTracker) isLeader() bool {
	r := h.State.Raft.Load()
	return r == nil && h.Lifecycle.Standalone() || r != nil && r.State() == raft.Leader
}

// Run releases all waiters whenever this node loses leadership.
func (h *AckTracker) Run() {
	for h.Tasks.Ctx.Err() == nil {
		changed := h.State.Changed.C()
		if !h.isLeader() {
			h.mu.Lock()
			all := h.waiting
			h.waiting = nil
			h.mu.Unlock()
			for _, q := range all {
				q.notify()
			}
		}
		select {
		case <-changed:
		case <-h.Tasks.Ctx.Done():
		}
	}
}
