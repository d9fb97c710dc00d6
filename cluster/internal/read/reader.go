// Package read implements linearizable reads with the ReadIndex protocol. Waiting readers share one
// quorum round, and no lease is used. The package provides barriers; it does not execute reads.
package read

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/faults"
	"github.com/raftkv/raftkv/cluster/internal/clock"
	"github.com/raftkv/raftkv/cluster/internal/cloneguard"
	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/cluster/internal/task"
	"github.com/raftkv/raftkv/cluster/sys/sleep"
	"github.com/raftkv/raftkv/cluster/transport"
	"github.com/raftkv/raftkv/fsm"
)

// Reader implements ReadIndex barriers on the leader and on followers.
type Reader struct {
	State      *replica.State
	Tasks      *task.Group
	Machine    *fsm.Machine
	Trans      *transport.Transport
	LeaderWait time.Duration

	Clock      *clock.Clock
	Divergence Divergence
	Leadership Leadership
	Lifecycle  Lifecycle
	CloneGuard *cloneguard.Guard
	Proposer   Proposer
	// Explain adds the cause to the error of a read that has waited too long.
	Explain func(error) error

	leaderRounds   roundQueue    // rounds on the leader, including those requested by followers
	followerRounds roundQueue    // rounds for a follower's own reads
	WantedLogClock atomic.Int64  // the log clock value that a reader on this follower is waiting for
	wasAlone       atomic.Bool   // the last round found no other voter; only a hint
	aloneAt        atomic.Uint64 // a committed index at which this node was the only voter

	mu        sync.Mutex
	confirmed *Round // guarded by mu; the successful round that started last
}

// Init prepares the internal state. It must be called once, after the exported fields are set.
func (r *Reader) Init() {
	r.leaderRounds, r.followerRounds = newRoundQueue(), newRoundQueue()
}

// ServeLeading runs the leader's rounds until shutdown.
func (r *Reader) ServeLeading() { r.leaderRounds.serve(r.Tasks.Ctx, r.withRecording(r.leaderRound)) }

// ServeFollowing runs a follower's rounds until shutdown.
func (r *Reader) ServeFollowing() {
	r.followerRounds.serve(r.Tasks.Ctx, r.withRecording(r.FollowerRound))
}

// LeaderBarrier waits until every write acknowledged before the call is applied locally, and
// returns the timestamp to use for the read. It fails on a follower.
func (r *Reader) LeaderBarrier(ctx context.Context) (now int64, err error) {
	if !r.confirmAlone() {
		_, err = r.barrier(ctx, &r.leaderRounds, r.Leadership.CheckLeader)
	}
	return r.Clock.Now(), err
}

// confirmAlone is a round for a leader that is the only voter. Such a round sends nothing, so the
// reader runs it itself instead of waiting for a shared one. It returns false if it would have to
// wait for anything.
func (r *Reader) confirmAlone() bool {
	if !r.wasAlone.Load() || r.State.Loading.Load() {
		return false
	}
	term, ok := r.Leadership.Serving()
	if !ok || r.Leadership.CheckLeader() != nil {
		return false
	}
	index := r.State.Raft.Load().CommitIndex()
	if !r.isOnlyVoter(index) {
		return false
	}
	now, ok := r.Leadership.Serving()
	return ok && now == term && r.State.Applied.Index.Load() >= index
}

// isOnlyVoter reports whether this node is the only voter of the latest configuration. Reading the configuration is
// slow, so a true result is cached until the log grows: only a new entry can change the configuration. commit is a
// commit index read before the call.
func (r *Reader) isOnlyVoter(commit uint64) bool {
	last := r.State.Raft.Load().LastIndex()
	if last == r.aloneAt.Load() {
		return true
	}
	if others, isVoter := r.otherVoters(); !isVoter || len(others) > 0 {
		return false
	}
	// Cache the result only if the last entry is committed. hashicorp/raft adopts a configuration just after it has
	// appended the entry, so the configuration may not reflect an uncommitted entry yet.
	if last == commit {
		r.aloneAt.Store(last)
	}
	return true
}

// FollowerBarrier is like LeaderBarrier but works on any node.
func (r *Reader) FollowerBarrier(ctx context.Context) (now int64, err error) {
	for {
		if r.IsLeader() {
			now, err = r.LeaderBarrier(ctx)
			if _, ok := errors.AsType[*api.NotLeaderError](err); !ok {
				return now, err
			}
		}
		now, err = r.barrier(ctx, &r.followerRounds, func() error {
			if r.IsLeader() {
				return errBecameLeader
			}
			return r.Leadership.CheckReadable()
		})
		if !errors.Is(err, errBecameLeader) {
			return now, err
		}
	}
}

// errBecameLeader aborts a follower's barrier when this node becomes the leader.
var errBecameLeader = errors.New("this node became the leader")

// IsLeader reports whether this node is the leader.
func (r *Reader) IsLeader() bool {
	if rn := r.State.Raft.Load(); rn != nil && rn.State() != raft.Leader { // fast path
		return false
	}
	_, self, ok := r.Leadership.Leader()
	return ok && self
}

// barrier waits for successive ReadIndex rounds until one succeeds, the check callback returns an
// error, or LeaderWait has passed since the first failure.
func (r *Reader) barrier(ctx context.Context, rs *roundQueue, check func() error) (now int64, err error) {
	if r.Lifecycle.Standalone() {
		return r.Clock.Now(), nil
	}
	if r.State.Loading.Load() {
		if err := r.awaitLoaded(ctx); err != nil {
			return 0, err
		}
	}
	var late <-chan time.Time
	for {
		changed := r.State.Changed.C()
		if err := check(); err != nil {
			return 0, err
		}
		rd := rs.join()
		if !rd.awaitBriefly() {
			select {
			case <-rd.done:
			case <-late:
				return 0, r.Explain(api.ErrNoLeader)
			case <-ctx.Done():
				return 0, ctx.Err()
			case <-r.Tasks.Ctx.Done():
				return 0, api.ErrShutdown
			}
		}
		if rd.err == nil {
			return rd.now, nil
		}
		if late == nil {
			t := time.NewTimer(r.LeaderWait)
			defer t.Stop()
			late = t.C
		}
		retry := time.NewTimer(replica.RetryInterval)
		select {
		case <-changed:
		case <-retry.C:
		case <-late:
			return 0, r.Explain(api.ErrNoLeader)
		case <-ctx.Done():
			return 0, ctx.Err()
		case <-r.Tasks.Ctx.Done():
			return 0, api.ErrShutdown
		}
		retry.Stop()
	}
}

// leaderRound confirms leadership with a quorum, then waits until the commit index is applied.
// Linearizability depends on the order: the round's readers are already fixed, then the commit
// index and configuration are read, and only then are new term requests sent to the voters.
func (r *Reader) leaderRound(rd *Round) error {
	term, ok := r.Leadership.Serving()
	if !ok {
		return errRoundFailed
	}
	rn := r.State.Raft.Load()
	rd.term, rd.index = term, rn.CommitIndex()
	if faults.On(faults.VerifyLeader) {
		if rn.Do(rn.VerifyLeader) != nil {
			return errRoundFailed
		}
	} else if !r.quorumInTerm(term) {
		return errRoundFailed
	}
	if now, ok := r.Leadership.Serving(); !ok || now != term {
		return errRoundFailed
	}
	if r.State.Applied.Index.Load() < rd.index {
		ctx, cancel := context.WithTimeout(r.Tasks.Ctx, r.LeaderWait)
		defer cancel()
		if r.State.AwaitApplied(ctx, rd.index) != nil {
			return errRoundFailed
		}
	}
	// Followers wait for this index, so it must belong to an entry that reaches their state
	// machines. Raft's own entries (no-ops and configurations) do not.
	rd.index, rd.now = r.Machine.Applied().Index, r.Clock.Now()
	return nil
}

// quorumInTerm reports whether a majority of the voters, counting this node, is still in the given
// term. It returns false if any voter reports a later term.
func (r *Reader) quorumInTerm(term uint64) bool {
	others, isVoter := r.otherVoters()
	r.wasAlone.Store(isVoter && len(others) == 0)
	if len(others) == 0 {
		return isVoter
	}
	need := len(others)/2 + 1
	if isVoter {
		need = (len(others) + 1) / 2
	}
	p := termPoll{r: r, term: term, number: roundNumber.Add(1), replies: make(chan termReply, len(others)), peers: r.Trans}
	return p.run(r.leaderRounds.responsiveFirst(others), need)
}

// otherVoters returns the other voters of the latest configuration, and whether this node is one.
func (r *Reader) otherVoters() (others []string, isVoter bool) {
	for _, s := range r.State.Servers() {
		switch {
		case s.Suffrage != raft.Voter:
		case string(s.ID) == r.State.ID:
			isVoter = true
		default:
			others = append(others, string(s.ID))
		}
	}
	return others, isVoter
}

// ConfirmedCommit runs a ReadIndex round and returns the commit index, or 0 if leadership could not
// be confirmed. Nodes that the clone guard has not yet allowed to vote do not count toward the
// round's quorum.
func (r *Reader) ConfirmedCommit(ctx context.Context) uint64 {
	if _, ok := r.Leadership.Serving(); !ok {
		return 0
	}
	rd := r.leaderRounds.join()
	select {
	case <-rd.done:
	case <-ctx.Done():
		return 0
	}
	if rd.err != nil {
		return 0
	}
	return rd.index
}

// HandleTerm returns this node's current term. It returns nothing if the process may not vote,
// because it could be a stale clone. A voter persists a term before it votes in it, so a majority
// still in term T has elected no later leader.
func (r *Reader) HandleTerm(req []byte) []byte {
	rn := r.State.Raft.Load()
	if rn == nil || len(req) != 8 || !r.CloneGuard.Votes() {
		return nil
	}
	return binary.LittleEndian.AppendUint64(req[:8:8], rn.CurrentTerm())
}

// withRecording wraps a round function so that it stores the latest successful round in
// r.confirmed.
func (r *Reader) withRecording(run func(*Round) error) func(*Round) error {
	return func(rd *Round) error {
		rd.began = r.Clock.Elapsed()
		if err := run(rd); err != nil {
			return err
		}
		r.mu.Lock()
		defer r.mu.Unlock()
		if r.confirmed == nil || r.confirmed.began < rd.began {
			r.confirmed = rd
		}
		return nil
	}
}

// Freshness returns an upper bound on the staleness of the local state. If the bound exceeds the
// renew threshold, Freshness also starts a round in the background.
func (r *Reader) Freshness(renew time.Duration) (api.Freshness, error) {
	f := api.Freshness{Age: -1, Now: r.Clock.Now()}
	if err := r.Leadership.CheckReadable(); err != nil {
		return f, err
	}
	if r.Divergence.IsDiverged() {
		return f, api.ErrNoLeader
	}
	r.mu.Lock()
	rd := r.confirmed
	r.mu.Unlock()
	if rd != nil {
		f.Age, f.Then = r.Clock.Elapsed()-rd.began, rd.now
	}
	switch {
	case r.Lifecycle.Standalone():
		f.Age, f.Then = 0, f.Now
	case rd != nil && f.Age <= renew:
	case r.IsLeader():
		r.leaderRounds.begin()
	default:
		r.followerRounds.begin()
	}
	if faults.On(faults.IgnoreBound) {
		f.Age = min(f.Age, 0)
	}
	return f, nil
}

// awaitLoaded waits up to LeaderWait for the snapshot to be restored.
func (r *Reader) awaitLoaded(ctx context.Context) error {
	wait, cancel := context.WithTimeout(ctx, r.LeaderWait)
	defer cancel()
	for r.State.Loading.Load() {
		if wait.Err() != nil {
			return cmp.Or(ctx.Err(), r.Explain(api.ErrNoLeader))
		}
		sleep.For(wait, 5*time.Millisecond)
	}
	return nil
}
