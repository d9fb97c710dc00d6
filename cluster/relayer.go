package cluster

import (
	"context"
	"errors"
	"math"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/internal/forward"
	"github.com/raftkv/raftkv/cluster/transport"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/system"
)

// proposalForwarder connects package forward to the node. On a follower it maintains the feed to
// the leader; on the leader it implements forward.Log.
type proposalForwarder struct {
	state      *core
	tasks      *taskGroup
	machine    *fsm.Machine
	trans      *transport.Transport
	leaderWait time.Duration

	disk       *diskHealth
	divergence *divergence
	leadership *tracker
	outbox     *outbox
	proposer   *proposer
	blocker    *blocker
	leader     *forward.Leader
}

// init creates the leader side. It must be called once, after the exported fields are set.
func (r *proposalForwarder) init() {
	r.leader = forward.NewLeader(r)
	r.machine.OnUsers(func(u *system.Users) { r.leader.Users(u.At()) })
}

// checkForwardable returns an error if this node cannot forward proposals.
func (r *proposalForwarder) checkForwardable() error {
	if err := r.leadership.checkReadable(); err != nil {
		return err
	}
	if r.machine.Version() >= feature.Forwarding && !r.divergence.isDiverged() && !r.disk.deposed() {
		return nil
	}
	if err := r.leadership.checkLeader(); err != nil {
		return err
	}
	return api.ErrOutdated // the node may just be catching up after a restart
}

// forward queues proposals for the leader.
func (r *proposalForwarder) forward(ps []api.Proposal) {
	if err := r.checkForwardable(); err != nil {
		failAll(ps, err)
		return
	}
	r.outbox.forwarded.Submit(ps)
}

// forwardWait queues a blocking command for the leader.
func (r *proposalForwarder) forwardWait(p api.Proposal) (cancel func()) {
	if err := r.checkForwardable(); err != nil {
		p.Done(nil, err)
		return func() {}
	}
	return r.outbox.forwarded.Wait(p)
}

// run maintains a feed to the leader once the first proposal has been forwarded.
func (r *proposalForwarder) run() {
	f := r.outbox.forwarded
	for r.tasks.ctx.Err() == nil {
		changed := r.state.changed.C()
		_, leads := r.leadership.serving()
		refusal := r.checkForwardable()
		switch now, known := r.state.leaderTerm(); {
		case !f.Wanted():
		case leads: // all earlier terms are applied locally
			f.Settle()
			f.Refuse(api.ErrOutdated)
		case refusal != nil:
			f.Abandon()
			f.Refuse(refusal)
		case known && now.Leader != r.state.id:
			r.follow(now)
			continue
		}
		select {
		case <-changed:
		case <-f.Wake():
		case <-r.tasks.ctx.Done():
		}
	}
}

// follow forwards to leader until the leader changes or the feed closes.
func (r *proposalForwarder) follow(leader leaderTerm) {
	ctx, cancel := r.state.while(r.tasks.ctx, func() bool {
		now, _ := r.state.leaderTerm()
		return now == leader && r.checkForwardable() == nil
	})
	defer cancel()
	feed, err := r.trans.OpenFeed(ctx, leader.Leader, transport.Proposals)
	if err == nil {
		err = r.outbox.forwarded.Follow(ctx, feed, leader.Term)
	}
	if err != nil {
		sleep(ctx, retryInterval)
	}
}

// Submit implements forward.Log.
func (r *proposalForwarder) Submit(groups [][]api.Proposal) {
	if err := r.proposer.checkWritable(); err != nil {
		for _, ps := range groups {
			failAll(ps, err)
		}
		return
	}
	r.outbox.queue.AddAll(groups, time.Now().Add(r.leaderWait))
}

// Wait implements forward.Log.
func (r *proposalForwarder) Wait(p api.Proposal) (cancel func()) { return r.blocker.begin(p) }

// Timeout implements forward.Log.
func (r *proposalForwarder) Timeout(args [][]byte) time.Duration {
	ms, _ := r.machine.Patience(args)
	return time.Duration(min(ms, math.MaxInt64/int64(time.Millisecond))) * time.Millisecond
}

// Lead implements forward.Log.
func (r *proposalForwarder) Lead(ctx context.Context, term uint64) (context.Context, context.CancelFunc) {
	own := leaderTerm{Leader: r.state.id, Term: term}
	elected, cancel := r.state.while(ctx, func() bool {
		now, _ := r.state.leaderTerm()
		return now == own
	})
	defer cancel()
	_ = r.leadership.awaitServing(elected) // followers learn of a leader before it is ready
	return r.state.while(ctx, func() bool {
		now, ok := r.leadership.serving()
		return ok && now == term
	})
}

// Fence implements forward.Log.
func (r *proposalForwarder) Fence(ctx context.Context, term uint64) (index uint64, err error) {
	if err := r.proposer.proposeSystem(ctx); err != nil {
		return 0, err
	}
	at := r.machine.Applied()
	if at.Term != term {
		return 0, errors.New("the term has ended")
	}
	return at.Index, nil
}

// Used implements forward.Log.
func (r *proposalForwarder) Used(db int, key []byte) {
	if e := r.proposer.evictor; e != nil {
		e.Used(db, key)
	}
}
