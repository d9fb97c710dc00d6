package cluster

import (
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
)

// reader makes reads linearizable, on the leader and on followers.
type reader struct {
	*core
	clock      *clock.Clock
	diverged   *diverged
	leadership *leadership
	lifecycle  *lifecycle
	claims     *cloneguard.Claims
	proposer   *proposer

	leading   rounds       // for reads on the leader, including those that followers ask for
	following rounds       // for a follower's own reads
	wanted    atomic.Int64 // a reader on this follower waits for the logged clock to reach this

	mu     sync.Mutex
	proven *round // guarded by mu; of the rounds that succeeded, the one that began last
}

func newReader(r *reader) *reader {
	r.leading, r.following = newRounds(), newRounds()
	return r
}

func (r *reader) serveLeading() { r.leading.serve(r.ctx, r.noted(r.leaderRound)) }

func (r *reader) serveFollowing() { r.following.serve(r.ctx, r.noted(r.followerRound)) }

// leaderBarrier returns once everything acknowledged before the call is applied
// here; see server.Replicator.
func (r *reader) leaderBarrier(ctx context.Context) (now int64, err error) {
	_, err = r.barrier(ctx, &r.leading, r.leadership.elsewhere)
	return r.clock.Now(), err
}

// followerBarrier does the same on any node.
func (r *reader) followerBarrier(ctx context.Context) (now int64, err error) {
	for {
		if r.leads() {
			now, err = r.leaderBarrier(ctx)
			var moved *api.NotLeaderError
			if !errors.As(err, &moved) {
				return now, err
			}
		}
		now, err = r.barrier(ctx, &r.following, func() error {
			if r.leads() {
				return errLeads
			}
			return r.leadership.absent()
		})
		if !errors.Is(err, errLeads) {
			return now, err
		}
	}
}

// errLeads says that this node leads now, and has nobody to ask.
var errLeads = errors.New("this node has become leader")

func (r *reader) leads() bool {
	if library := r.raft.Load(); library != nil && library.State() != raft.Leader { // the rest takes longer
		return false
	}
	_, self, ok := r.leadership.leader()
	return ok && self
}

// barrier joins rounds until one succeeds, giveUp returns an error, or the leader wait is
// over.
func (r *reader) barrier(ctx context.Context, rs *rounds, giveUp func() error) (now int64, err error) {
	if r.lifecycle.alone() {
		return r.clock.Now(), nil
	}
	if r.lifecycle.hearsay.loading.Load() {
		if err := r.awaitLoaded(ctx); err != nil {
			return 0, err
		}
	}
	var late <-chan time.Time
	for {
		changed := r.changed.C()
		if err := giveUp(); err != nil {
			return 0, err
		}
		rd := rs.join()
		select {
		case <-rd.done:
		case <-ctx.Done():
			return 0, ctx.Err()
		case <-r.ctx.Done():
			return 0, api.ErrShutdown
		}
		if rd.err == nil {
			return rd.now, nil
		}
		if late == nil {
			t := time.NewTimer(r.cfg.LeaderWait)
			defer t.Stop()
			late = t.C
		}
		retry := time.NewTimer(retryPause)
		select {
		case <-changed:
		case <-retry.C:
		case <-late:
			return 0, api.ErrNoLeader
		case <-ctx.Done():
			return 0, ctx.Err()
		case <-r.ctx.Done():
			return 0, api.ErrShutdown
		}
		retry.Stop()
	}
}

// leaderRound proves that this node led while the round's readers were waiting. Then it waits
// until all that was committed at that time is applied here. The proof depends on the order of
// the steps (DESIGN.md). The readers are fixed already. Now the commit index and the
// configuration are read. Only then are the voters asked for their terms, by new calls.
func (r *reader) leaderRound(rd *round) error {
	term, ok := r.leadership.serving()
	if !ok {
		return errRound
	}
	library := r.raft.Load()
	rd.term, rd.index = term, library.CommitIndex()
	if faults.On(faults.VerifyLeader) {
		if library.ask(library.VerifyLeader) != nil {
			return errRound
		}
	} else if !r.majorityAt(term, r.servers()) {
		return errRound
	}
	if now, ok := r.leadership.serving(); !ok || now != term {
		return errRound
	}
	ctx, cancel := context.WithTimeout(r.ctx, r.cfg.LeaderWait)
	defer cancel()
	if r.awaitApplied(ctx, rd.index) != nil {
		return errRound
	}
	// Followers wait for this index. It must be one that their Machines get to see: Raft's own
	// entries (no-ops, configurations) do not reach them.
	rd.index, rd.now = r.machine.Applied().Index, r.clock.Now()
	return nil
}

// majorityAt asks the voters for their current term, and reports whether a majority is in
// this one. This node counts if it is a voter. One voter in a later term ends the round.
func (r *reader) majorityAt(term uint64, servers []raft.Server) bool {
	var others []string
	voters, votes := 0, 0
	for _, s := range servers {
		if s.Suffrage != raft.Voter {
			continue
		}
		voters++
		if string(s.ID) == r.cfg.NodeID {
			votes++
		} else {
			others = append(others, string(s.ID))
		}
	}
	need := voters/2 + 1 - votes
	if voters == 0 || need <= 0 {
		return voters > 0
	}
	p := poll{r: r, term: term, number: roundNumber.Add(1), answers: make(chan answerOfTerm, len(others))}
	return p.run(r.leading.promptFirst(others), need)
}

// committed returns the commit index if this node leads, else 0. A read round proves that it
// leads. A process that has no vote yet does not answer in that round.
func (r *reader) committed(ctx context.Context) uint64 {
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

// answerTerm is the other side of a poll. It answers nothing if this process has no vote: it
// may be an older copy of its node. A term is on disk before a vote in it leaves. So a
// majority that is still in term T has elected nobody in a later one.
func (r *reader) answerTerm(req []byte) []byte {
	library := r.raft.Load()
	if library == nil || len(req) != 8 || !r.claims.Votes() {
		return nil
	}
	return binary.LittleEndian.AppendUint64(req[:8:8], library.CurrentTerm())
}

// noted returns a function that runs a round, and notes when it began if it succeeds.
func (r *reader) noted(run func(*round) error) func(*round) error {
	return func(rd *round) error {
		rd.began = r.clock.Elapsed()
		if err := run(rd); err != nil {
			return err
		}
		r.mu.Lock()
		defer r.mu.Unlock()
		if r.proven == nil || r.proven.began < rd.began {
			r.proven = rd
		}
		return nil
	}
}

// freshness says how old this node's state is at most; see Node.Freshness.
func (r *reader) freshness(renew time.Duration) (api.Freshness, error) {
	f := api.Freshness{Age: -1, Now: r.clock.Now()}
	if err := r.leadership.absent(); err != nil {
		return f, err
	}
	if r.diverged.on() {
		return f, api.ErrNoLeader
	}
	r.mu.Lock()
	rd := r.proven
	r.mu.Unlock()
	if rd != nil {
		f.Age, f.Then = r.clock.Elapsed()-rd.began, rd.now
	}
	switch {
	case r.lifecycle.alone():
		f.Age, f.Then = 0, f.Now
	case rd != nil && f.Age <= renew:
	case r.leads():
		r.leading.begin()
	default:
		r.following.begin()
	}
	if faults.On(faults.IgnoreBound) {
		f.Age = min(f.Age, 0)
	}
	return f, nil
}
