package failover

import (
	"context"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/cluster/internal/task"
	"github.com/raftkv/raftkv/cluster/sys/sleep"
)

// maxElection bounds the wait for votes. A voter writes its term and then its vote, and a disk counts
// as hung if either takes longer than replica.HangTimeout.
const maxElection = 2*replica.HangTimeout + time.Second

// Ballot gives an election as much time as its disks and links need. It suspends the candidate's
// election timeout while a vote is being stored or a responsive voter has yet to reply. See "Slow
// elections" in DESIGN.md.
type Ballot struct {
	State    *replica.State
	Tasks    *task.Group
	Timeouts *Timeouts
	Peers    Peers

	storing atomic.Int32 // writes of the term or the vote in flight
	changed task.Signal  // fires when the timeout is suspended

	mu      sync.Mutex
	since   time.Time         // guarded by mu; the latest request to suspend the timeout; zero if it is running
	awaited map[string]uint64 // guarded by mu; the term of the unanswered vote request, by voter
}

// Watch wraps the stable store, so that the Ballot knows when a term or a vote is being written.
func (b *Ballot) Watch(votes raft.StableStore) raft.StableStore {
	return watchedStore{votes, &b.storing}
}

// PreVoteGranted must be called before hashicorp/raft receives a granted pre-vote, because it then
// starts the election timer and waits for the disk before it can be interrupted.
func (b *Ballot) PreVoteGranted() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.suspendLocked()
}

// Requesting records a vote request to a voter. The caller must call done when the request ends.
func (b *Ballot) Requesting(id string, term uint64) (done func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.suspendLocked() {
		return func() {}
	}
	if b.awaited == nil {
		b.awaited = map[string]uint64{}
	}
	b.awaited[id] = term
	return func() { b.stopAwaiting(id, term) }
}

// InProgress reports whether this node is storing a term or a vote, or is waiting for votes. Another
// candidate would then only spoil that election.
func (b *Ballot) InProgress() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.inProgressLocked()
}

func (b *Ballot) inProgressLocked() bool { return b.storing.Load() > 0 || len(b.awaited) > 0 }

// Run resumes the election timeout once there is nothing left to wait for.
func (b *Ballot) Run() {
	for b.Tasks.Ctx.Err() == nil && b.changed.Until(b.Tasks.Ctx, b.suspended) == nil {
		r := b.State.Raft.Load()
		ctx, cancel := b.State.While(b.Tasks.Ctx, func() bool { return r.State() == raft.Candidate })
		if sleep.For(ctx, b.Timeouts.Base.HeartbeatInterval()) {
			b.pollAwaited(ctx)
		}
		cancel()
		b.resumeIfDone(r)
	}
}

func (b *Ballot) suspended() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return !b.since.IsZero()
}

// suspendLocked suspends the election timeout if this node is a candidate, and reports whether it is.
func (b *Ballot) suspendLocked() bool {
	r := b.State.Raft.Load()
	if r == nil || r.State() != raft.Candidate {
		return false
	}
	if b.since.IsZero() {
		b.Timeouts.suspend(true)
	}
	b.since = time.Now()
	b.changed.Broadcast()
	return true
}

// resumeIfDone restores the election timeout unless the election is still in progress.
func (b *Ballot) resumeIfDone(r *replica.RaftNode) {
	b.mu.Lock()
	defer b.mu.Unlock()
	// A granted pre-vote gets an interval in which to start the election.
	age := time.Since(b.since)
	if r.State() == raft.Candidate && age < maxElection && (b.inProgressLocked() || age < b.Timeouts.Base.HeartbeatInterval()) {
		return
	}
	b.since = time.Time{}
	clear(b.awaited)
	b.Timeouts.suspend(false)
}

// pollAwaited stops waiting for the voters that do not respond, are busy applying the log, or whose disks hang. A poll
// needs neither the voter's disk nor its Raft loop. pollAwaited also gives up on a voter that has had time to receive
// the vote request but is not writing to its disk: such a voter is stuck, not storing its vote.
func (b *Ballot) pollAwaited(ctx context.Context) {
	b.mu.Lock()
	awaited, since := maps.Clone(b.awaited), b.since
	b.mu.Unlock()
	timeout := b.Timeouts.Current().Heartbeat
	received := time.Since(since) >= timeout
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var wg sync.WaitGroup
	for id, term := range awaited {
		wg.Go(func() {
			if p, err := b.Peers.FetchProgress(ctx, id); err != nil || p.Busy || p.Short && !p.DiskFull || p.Idle && received {
				b.stopAwaiting(id, term)
			}
		})
	}
	wg.Wait()
}

func (b *Ballot) stopAwaiting(id string, term uint64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.awaited[id] == term {
		delete(b.awaited, id)
	}
}

// watchedStore counts the writes in flight.
type watchedStore struct {
	raft.StableStore
	storing *atomic.Int32
}

func (s watchedStore) Set(key, val []byte) error {
	s.storing.Add(1)
	defer s.storing.Add(-1)
	return s.StableStore.Set(key, val)
}

func (s watchedStore) SetUint64(key []byte, val uint64) error {
	s.storing.Add(1)
	defer s.storing.Add(-1)
	return s.StableStore.SetUint64(key, val)
}
