package write

import (
	"context"
	"errors"
	"math"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/internal/forward"
	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/cluster/internal/task"
	"github.com/raftkv/raftkv/cluster/transport"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/system"
)

// ProposalForwarder connects package forward to the node. On a follower it maintains the feed to
// the leader; on the leader it implements forward.Log.
type ProposalForwarder struct {
	State      *replica.State
	Tasks      *task.Group
	Machine    *fsm.Machine
	Trans      *transport.Transport
	LeaderWait time.Duration

	Disk       *replica.DiskHealth
	Divergence Divergence
	Leadership Leadership
	Outbox     *Outbox
	Proposer   *Proposer
	Blocker    *Blocker
	Leader     *forward.Leader
}

// Init creates the leader side. It must be called once, after the exported fields are set.
func (r *ProposalForwarder) Init() {
	r.Leader = forward.NewLeader(r)
	r.Machine.OnUsers(func(u *system.Users) { r.Leader.Users(u.At()) })
}

// checkForwardable returns an error if this node cannot forward proposals.
func (r *ProposalForwarder) checkForwardable() error {
	if err := r.Leadership.CheckReadable(); err != nil {
		return err
	}
	if r.Machine.Version() >= feature.Forwarding && !r.Divergence.IsDiverged() && !r.Disk.Deposed() {
		return nil
	}
	if err := r.Leadership.CheckLeader(); err != nil {
		return err
	}
	return api.ErrOutdated // the node may just be catching up after a restart
}

// Forward queues proposals for the leader.
func (r *ProposalForwarder) Forward(ps []api.Proposal) {
	if err := r.checkForwardable(); err != nil {
		failAll(ps, err)
		return
	}
	r.Outbox.Forwarded.Submit(ps)
}

// ForwardWait queues a blocking command for the leader.
func (r *ProposalForwarder) ForwardWait(p api.Proposal) (cancel func()) {
	if err := r.checkForwardable(); err != nil {
		p.Done(nil, err)
		return func() {}
	}
	return r.Outbox.Forwarded.Wait(p)
}

// Run maintains a feed to the leader once the first proposal has been forwarded.
func (r *ProposalForwarder) Run() {
	f := r.Outbox.Forwarded
	for r.Tasks.Ctx.Err() == nil {
		changed := r.State.Changed.C()
		_, leads := r.Leadership.Serving()
		refusal := r.checkForwardable()
		switch now, known := r.State.LeaderTerm(); {
		case !f.Wanted():
		case leads: // all earlier terms are applied locally
			f.Settle()
			f.Refuse(api.ErrOutdated)
		case refusal != nil:
			f.Abandon()
			f.Refuse(refusal)
		case known && now.Leader != r.State.ID:
			r.follow(now)
			continue
		}
		select {
		case <-changed:
		case <-f.Wake():
		case <-r.Tasks.Ctx.Done():
		}
	}
}

// follow forwards to leader until the leader changes or the feed closes.
func (r *ProposalForwarder) follow(leader replica.LeaderTerm) {
	ctx, cancel := r.State.While(r.Tasks.Ctx, func() bool {
		now, _ := r.State.LeaderTerm()
		return now == leader && r.checkForwardable() == nil
	})
	defer cancel()
	feed, err := r.Trans.OpenFeed(ctx, leader.Leader, transport.Proposals)
	if err == nil {
		err = r.Outbox.Forwarded.Follow(ctx, feed, leader.Term)
	}
	if err != nil {
		task.Sleep(ctx, replica.RetryInterval)
	}
}

// Submit implements forward.Log.
func (r *ProposalForwarder) Submit(groups [][]api.Proposal) {
	if err := r.Proposer.checkWritable(); err != nil {
		for _, ps := range groups {
			failAll(ps, err)
		}
		return
	}
	r.Outbox.Queue.AddAll(groups, time.Now().Add(r.LeaderWait))
}

// Wait implements forward.Log.
func (r *ProposalForwarder) Wait(p api.Proposal) (cancel func()) { return r.Blocker.Begin(p) }

// Timeout implements forward.Log.
func (r *ProposalForwarder) Timeout(args [][]byte) time.Duration {
	ms, _ := r.Machine.Patience(args)
	return time.Duration(min(ms, math.MaxInt64/int64(time.Millisecond))) * time.Millisecond
}

// Lead implements forward.Log.
func (r *ProposalForwarder) Lead(ctx context.Context, term uint64) (context.Context, context.CancelFunc) {
	own := replica.LeaderTerm{Leader: r.State.ID, Term: term}
	elected, cancel := r.State.While(ctx, func() bool {
		now, _ := r.State.LeaderTerm()
		return now == own
	})
	defer cancel()
	_ = r.Leadership.AwaitServing(elected) // followers learn of a leader before it is ready
	return r.State.While(ctx, func() bool {
		now, ok := r.Leadership.Serving()
		return ok && now == term
	})
}

// Fence implements forward.Log.
func (r *ProposalForwarder) Fence(ctx context.Context, term uint64) (index uint64, err error) {
	if err := r.Proposer.ProposeSystem(ctx); err != nil {
		return 0, err
	}
	at := r.Machine.Applied()
	if at.Term != term {
		return 0, errors.New("the term has ended")
	}
	return at.Index, nil
}

// Used implements forward.Log.
func (r *ProposalForwarder) Used(db int, key []byte) {
	if e := r.Proposer.Evictor; e != nil {
		e.Used(db, key)
	}
}
