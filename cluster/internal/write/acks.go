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
func (a *AckTracker) Stored(id string, term, index uint64) {
	a.mu.Lock()
	if term > a.term {
		a.term, a.last = term, make(map[string]uint64)
	}
	before, known := a.last[id]
	if term < a.term || known && index <= before {
		a.mu.Unlock()
		return
	}
	a.last[id] = index
	if !known {
		before = 0
	}
	reached := a.reachedLocked(before, index)
	a.mu.Unlock()
	for _, q := range reached {
		q.notify()
	}
}

// Forget drops a follower's acknowledgements. It must be called before another node takes over the follower's ID.
func (a *AckTracker) Forget(id string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.last, id)
}

// reachedLocked removes and returns the waiters that are satisfied now that a follower's stored
// index has advanced over the given range. Only waiters in that range can be affected.
func (a *AckTracker) reachedLocked(from, to uint64) (reached []*ackWaiter) {
	if len(a.waiting) == 0 {
		return nil
	}
	first, _ := slices.BinarySearchFunc(a.waiting, from, byIndex)
	left := a.waiting[:first]
	for i, q := range a.waiting[first:] {
		switch {
		case q.index > to:
			left = append(left, a.waiting[first+i:]...)
			clear(a.waiting[len(left):])
			a.waiting = left
			return reached
		case a.countLocked(q.index) >= q.want:
			reached = append(reached, q)
		default:
			left = append(left, q)
		}
	}
	clear(a.waiting[len(left):])
	a.waiting = left
	return reached
}

func byIndex(q *ackWaiter, index uint64) int { return cmp.Compare(q.index, index) }

// countLocked returns the number of followers that have stored index.
func (a *AckTracker) countLocked(index uint64) (n int) {
	for id, last := range a.last {
		if _, member := a.Machine.Member(id); member && last >= index {
			n++
		}
	}
	return n
}

// StoredBy returns the last index that a follower has acknowledged in the given term, or 0.
func (a *AckTracker) StoredBy(id string, term uint64) (index uint64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.term != term {
		return 0
	}
	return a.last[id]
}

// Count returns the number of followers that have stored index durably. It fails on a follower.
func (a *AckTracker) Count(index uint64) (int, error) {
	if a.State.Identity().State == datadir.Uninitialized {
		return 0, nil
	}
	term, ok := a.Leadership.Serving()
	if !ok {
		if err := a.Leadership.CheckLeader(); err != nil {
			return 0, err
		}
		return 0, api.ErrNoLeader
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.term != term {
		return 0, nil
	}
	return a.countLocked(index), nil
}

// Await calls notify when at least want followers have stored the entry at index, or when this node
// stops being the leader.
func (a *AckTracker) Await(index uint64, want int, notify func()) (stop func()) {
	q := &ackWaiter{index, want, notify}
	a.mu.Lock()
	enough := a.countLocked(index) >= want
	if !enough {
		i, _ := slices.BinarySearchFunc(a.waiting, index+1, byIndex)
		a.waiting = slices.Insert(a.waiting, i, q)
	}
	a.mu.Unlock()
	if enough || !a.isLeader() {
		notify()
	}
	return func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		if i := slices.Index(a.waiting, q); i >= 0 {
			a.waiting = slices.Delete(a.waiting, i, i+1)
		}
	}
}

// TopicAcks calls HandleQuery on the leader.
var TopicAcks = rpc.NewTopic[AckRequest, int](rpc.KindAcks)

// AckRequest asks the leader how many followers have stored an index.
type AckRequest struct {
	Index uint64
	Want  int // the leader may delay its response while the count is lower
}

// Query sends q to the leader, retrying if leadership changes.
func (a *AckTracker) Query(ctx context.Context, q AckRequest) (n int, err error) {
	for tries := 0; tries < 3; tries++ {
		was, _ := a.State.LeaderTerm()
		same, cancel := a.State.While(ctx, func() bool {
			now, _ := a.State.LeaderTerm()
			return now == was || was.Leader == ""
		})
		err = a.Leadership.CallLeader(same, rpc.NewRequest(TopicAcks, q, &n), func(ctx context.Context) (err error) {
			n, err = a.HandleQuery(ctx, q)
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
func (a *AckTracker) HandleQuery(ctx context.Context, q AckRequest) (int, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	defer a.Await(q.Index, q.Want, cancel)()
	<-ctx.Done()
	return a.Count(q.Index)
}

// isLeader reports whether this node is the leader, so that further acknowledgements can arrive.
func (a *AckTracker) isLeader() bool {
	r := a.State.Raft.Load()
	return r == nil && a.Lifecycle.Standalone() || r != nil && r.State() == raft.Leader
}

// Run releases all waiters whenever this node loses leadership.
func (a *AckTracker) Run() {
	for a.Tasks.Ctx.Err() == nil {
		changed := a.State.Changed.C()
		if !a.isLeader() {
			a.mu.Lock()
			all := a.waiting
			a.waiting = nil
			a.mu.Unlock()
			for _, q := range all {
				q.notify()
			}
		}
		select {
		case <-changed:
		case <-a.Tasks.Ctx.Done():
		}
	}
}
