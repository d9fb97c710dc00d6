package cluster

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
	"github.com/raftkv/raftkv/cluster/transport"
	"github.com/raftkv/raftkv/fsm"
)

// reader implements ReadIndex barriers on the leader and on followers.
type reader struct {
	state      *core
	tasks      *taskGroup
	machine    *fsm.Machine
	trans      *transport.Transport
	leaderWait time.Duration

	clock      *clock.Clock
	divergence *divergence
	leadership *tracker
	lifecycle  *lifecycle
	cloneGuard *cloneguard.Claims
	proposer   *proposer

	leading   roundQueue   // rounds on the leader, including those requested by followers
	following roundQueue   // rounds for a follower's own reads
	wanted    atomic.Int64 // the log clock value that a reader on this follower is waiting for

	mu        sync.Mutex
	confirmed *round // guarded by mu; the successful round that started last
}

// init prepares the internal state. It must be called once, after the exported fields are set.
func (r *reader) init() {
	r.leading, r.following = newRoundQueue(), newRoundQueue()
}

// serveLeading runs the leader's rounds until shutdown.
func (r *reader) serveLeading() { r.leading.serve(r.tasks.ctx, r.recording(r.leaderRound)) }

// serveFollowing runs a follower's rounds until shutdown.
func (r *reader) serveFollowing() { r.following.serve(r.tasks.ctx, r.recording(r.followerRound)) }

// leaderBarrier waits until every write acknowledged before the call is applied locally, and
// returns the time to read at. It fails on a follower.
func (r *reader) leaderBarrier(ctx context.Context) (now int64, err error) {
	_, err = r.barrier(ctx, &r.leading, r.leadership.checkLeader)
	return r.clock.Now(), err
}

// followerBarrier is like leaderBarrier but works on any node.
func (r *reader) followerBarrier(ctx context.Context) (now int64, err error) {
	for {
		if r.isLeader() {
			now, err = r.leaderBarrier(ctx)
			var moved *api.NotLeaderError
			if !errors.As(err, &moved) {
				return now, err
			}
		}
		now, err = r.barrier(ctx, &r.following, func() error {
			if r.isLeader() {
				return errBecameLeader
			}
			return r.leadership.checkReadable()
		})
		if !errors.Is(err, errBecameLeader) {
			return now, err
		}
	}
}

// errBecameLeader aborts a follower's barrier when this node becomes the leader.
var errBecameLeader = errors.New("this node has become leader")

// isLeader reports whether this node is the leader.
func (r *reader) isLeader() bool {
	if rn := r.state.raft.Load(); rn != nil && rn.State() != raft.Leader { // fast path
		return false
	}
	_, self, ok := r.leadership.leader()
	return ok && self
}

// barrier joins rounds until one succeeds, check returns an error, or the leader timeout expires.
func (r *reader) barrier(ctx context.Context, rs *roundQueue, check func() error) (now int64, err error) {
	if r.lifecycle.standalone() {
		return r.clock.Now(), nil
	}
	if r.state.loading.Load() {
		if err := r.awaitLoaded(ctx); err != nil {
			return 0, err
		}
	}
	var late <-chan time.Time
	for {
		changed := r.state.changed.C()
		if err := check(); err != nil {
			return 0, err
		}
		rd := rs.join()
		select {
		case <-rd.done:
		case <-ctx.Done():
			return 0, ctx.Err()
		case <-r.tasks.ctx.Done():
			return 0, api.ErrShutdown
		}
		if rd.err == nil {
			return rd.now, nil
		}
		if late == nil {
			t := time.NewTimer(r.leaderWait)
			defer t.Stop()
			late = t.C
		}
		retry := time.NewTimer(retryInterval)
		select {
		case <-changed:
		case <-retry.C:
		case <-late:
			return 0, api.ErrNoLeader
		case <-ctx.Done():
			return 0, ctx.Err()
		case <-r.tasks.ctx.Done():
			return 0, api.ErrShutdown
		}
		retry.Stop()
	}
}

// leaderRound confirms leadership with a quorum, then waits until the commit index is applied.
// Linearizability depends on the order: the round's readers are already fixed, then the commit
// index and configuration are read, and only then are new term requests sent to the voters.
func (r *reader) leaderRound(rd *round) error {
	term, ok := r.leadership.serving()
	if !ok {
		return errRound
	}
	rn := r.state.raft.Load()
	rd.term, rd.index = term, rn.CommitIndex()
	if faults.On(faults.VerifyLeader) {
		if rn.do(rn.VerifyLeader) != nil {
			return errRound
		}
	} else if !r.quorumInTerm(term, r.state.servers()) {
		return errRound
	}
	if now, ok := r.leadership.serving(); !ok || now != term {
		return errRound
	}
	ctx, cancel := context.WithTimeout(r.tasks.ctx, r.leaderWait)
	defer cancel()
	if r.state.awaitApplied(ctx, rd.index) != nil {
		return errRound
	}
	// Followers wait for this index, so it must be visible to their state machines. Raft's own
	// entries (no-ops and configurations) are not.
	rd.index, rd.now = r.machine.Applied().Index, r.clock.Now()
	return nil
}

// quorumInTerm reports whether a majority of the voters, counting this node, is still in term. A
// single voter in a later term fails the check.
func (r *reader) quorumInTerm(term uint64, servers []raft.Server) bool {
	var others []string
	voters, votes := 0, 0
	for _, s := range servers {
		if s.Suffrage != raft.Voter {
			continue
		}
		voters++
		if string(s.ID) == r.state.id {
			votes++
		} else {
			others = append(others, string(s.ID))
		}
	}
	need := voters/2 + 1 - votes
	if voters == 0 || need <= 0 {
		return voters > 0
	}
	p := termPoll{r: r, term: term, number: roundNumber.Add(1), replies: make(chan termReply, len(others))}
	return p.run(r.leading.responsiveFirst(others), need)
}

// confirmedCommit returns the commit index after a read round has confirmed leadership, and 0
// otherwise. Processes that may not vote yet do not count in that round.
func (r *reader) confirmedCommit(ctx context.Context) uint64 {
	if _, ok := r.leadership.serving(); !ok {
		return 0
	}
	rd := r.leading.join()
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

// handleTerm returns this node's current term. It returns nothing if the process may not vote,
// because it could be a stale clone. A voter persists a term before it votes in it, so a majority
// still in term T has elected no later leader.
func (r *reader) handleTerm(req []byte) []byte {
	rn := r.state.raft.Load()
	if rn == nil || len(req) != 8 || !r.cloneGuard.Votes() {
		return nil
	}
	return binary.LittleEndian.AppendUint64(req[:8:8], rn.CurrentTerm())
}

// recording wraps run to remember the most recently started successful round.
func (r *reader) recording(run func(*round) error) func(*round) error {
	return func(rd *round) error {
		rd.began = r.clock.Elapsed()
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

// freshness returns an upper bound on the staleness of the local state. If the bound exceeds renew,
// it starts a round in the background.
func (r *reader) freshness(renew time.Duration) (api.Freshness, error) {
	f := api.Freshness{Age: -1, Now: r.clock.Now()}
	if err := r.leadership.checkReadable(); err != nil {
		return f, err
	}
	if r.divergence.isDiverged() {
		return f, api.ErrNoLeader
	}
	r.mu.Lock()
	rd := r.confirmed
	r.mu.Unlock()
	if rd != nil {
		f.Age, f.Then = r.clock.Elapsed()-rd.began, rd.now
	}
	switch {
	case r.lifecycle.standalone():
		f.Age, f.Then = 0, f.Now
	case rd != nil && f.Age <= renew:
	case r.isLeader():
		r.leading.begin()
	default:
		r.following.begin()
	}
	if faults.On(faults.IgnoreBound) {
		f.Age = min(f.Age, 0)
	}
	return f, nil
}

// awaitLoaded waits up to the leader timeout for the snapshot to be restored.
func (r *reader) awaitLoaded(ctx context.Context) error {
	wait, cancel := context.WithTimeout(ctx, r.leaderWait)
	defer cancel()
	for r.state.loading.Load() {
		if wait.Err() != nil {
			return cmp.Or(ctx.Err(), api.ErrNoLeader)
		}
		sleep(wait, 5*time.Millisecond)
	}
	return nil
}
