package cluster

import (
	"context"
	"errors"
	"math"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/internal/forward"
	"github.com/raftkv/raftkv/cluster/transport"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/system"
)

// proposalForwarder connects package forward to the node. On a follower it maintains the feed to
// the leader; on the leader it implements forward.Log.
type relayer struct {
	*core
	leadership *leadership
	outbox     *outbox
	proposer   *proposer
	waits      *waits
	leader     *forward.Leader
}

func newRelayer(r *relayer) *relayer {
	r.leader = forward.NewLeader(r)
	r.machine.OnUsers(func(u *system.Users) { r.leader.Users(u.At()) })
	return r
}

// checkForwardable returns an error if this node cannot forward proposals.
func (r *relayer) refusal() error {
	if err := r.leadership.absent(); err != nil {
		return err
	}
	if r.machine.Version() >= feature.Forwarding && !r.leadership.diverged.on() && !r.leadership.disk.deposed() {
		return nil
	}
	if err := r.leadership.elsewhere(); err != nil {
		return err
	}
	return api.ErrOutdated // the node may just be catching up after a restart
}

// forward queues proposals for the leader.
func (r *relayer) forward(ps []api.Proposal) {
	if err := r.refusal(); err != nil {
		refuseAll(ps, err)
		return
	}
	r.outbox.relayed.Submit(ps)
}

// forwardWait queues a blocking command for the leader.
func (r *relayer) forwardWait(p api.Proposal) (takeBack func()) {
	if err := r.refusal(); err != nil {
		p.Done(nil, err)
		return func() {}
	}
	return r.outbox.relayed.Wait(p)
}

// run maintains a feed to the leader once the first proposal has been forwarded.
func (r *relayer) watch() {
	f := r.outbox.relayed
	for r.ctx.Err() == nil {
		changed := r.changed.C()
		_, leads := r.leadership.serving()
		refusal := r.refusal()
		switch now, known := r.reign(); {
		case !f.Wanted():
		case leads: // all earlier terms are applied locally
			f.Settle()
			f.Refuse(api.ErrOutdated)
		case refusal != nil:
			f.Abandon()
			f.Refuse(refusal)
		case known && now.Leader != r.cfg.NodeID:
			r.follow(now)
			continue
		}
		select {
		case <-changed:
		case <-f.Wake():
		case <-r.ctx.Done():
		}
	}
}

// follow forwards to leader until the leader changes or the feed closes.
func (r *relayer) follow(leader reign) {
	ctx, cancel := r.while(r.ctx, func() bool {
		now, _ := r.reign()
		return now == leader && r.refusal() == nil
	})
	defer cancel()
	feed, err := r.trans.OpenFeed(ctx, leader.Leader, transport.Proposals)
	if err == nil {
		err = r.outbox.relayed.Follow(ctx, feed, leader.Term)
	}
	if err != nil {
		pause(ctx, retryPause)
	}
}

// while returns a context that is canceled once holds returns false. holds is evaluated on every
// state change.
func (c *core) while(parent context.Context, holds func() bool) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(parent)
	go func() {
		defer cancel()
		for changed := c.changed.C(); ctx.Err() == nil && holds(); {
			select {
			case <-changed:
				changed = c.changed.C()
			case <-ctx.Done():
			}
		}
	}()
	return ctx, cancel
}

// Submit implements forward.Log.
func (r *relayer) Submit(groups [][]api.Proposal) {
	if err := r.proposer.refusal(); err != nil {
		for _, ps := range groups {
			refuseAll(ps, err)
		}
		return
	}
	r.outbox.queue.AddAll(groups, time.Now().Add(r.cfg.LeaderWait))
}

func (r *relayer) Wait(p api.Proposal) (takeBack func()) { return r.waits.begin(p) }

func (r *relayer) Timeout(args [][]byte) time.Duration {
	ms, _ := r.machine.Patience(args)
	return time.Duration(min(ms, math.MaxInt64/int64(time.Millisecond))) * time.Millisecond
}

func (r *relayer) Lead(ctx context.Context, term uint64) (context.Context, context.CancelFunc) {
	own := reign{r.cfg.NodeID, term}
	elected, cancel := r.while(ctx, func() bool {
		now, _ := r.reign()
		return now == own
	})
	defer cancel()
	_ = r.leadership.awaitServing(elected) // followers learn of a leader before it is ready
	return r.while(ctx, func() bool {
		now, ok := r.leadership.serving()
		return ok && now == term
	})
}

func (r *relayer) Fence(ctx context.Context, term uint64) (index uint64, err error) {
	if err := r.proposer.logSystem(ctx); err != nil {
		return 0, err
	}
	at := r.machine.Applied()
	if at.Term != term {
		return 0, errors.New("the term has ended")
	}
	return at.Index, nil
}

func (r *relayer) Used(db int, key []byte) {
	if e := r.proposer.evictor; e != nil {
		e.Used(db, key)
	}
}
