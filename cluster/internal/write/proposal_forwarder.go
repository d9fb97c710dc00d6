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
	"github.com/raftkv/raftkv/cluster/sys/sleep"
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
func (pf *ProposalForwarder) Init() {
	pf.Leader = forward.NewLeader(pf)
	var previous *system.Users
	pf.Machine.OnUsers(func(next *system.Users) {
		var changed []uint64
		for u := range previous.Diff(next) {
			changed = append(changed, system.Tag(u.Name))
		}
		previous = next
		pf.Leader.SetACLRevision(next.Rev(), changed...)
	})
}

// checkForwardable returns an error if this node cannot forward proposals.
func (pf *ProposalForwarder) checkForwardable() error {
	if err := pf.Leadership.CheckReadable(); err != nil {
		return err
	}
	if pf.Disk.QuorumFull.Load() {
		return api.ErrDiskFull
	}
	if pf.Disk.LogFull.Load() {
		return api.ErrLogFull
	}
	if pf.Machine.Version() >= feature.Forwarding && !pf.Divergence.IsDiverged() && !pf.Disk.Deposed() && !pf.State.Applied.Stuck.Load() {
		return nil
	}
	if err := pf.Leadership.CheckLeader(); err != nil {
		return err
	}
	return api.ErrOutdated // the node may just be catching up after a restart
}

// Forward queues proposals for the leader.
func (pf *ProposalForwarder) Forward(ps []api.Proposal) {
	if err := pf.checkForwardable(); err != nil {
		failAll(ps, err)
		return
	}
	pf.Outbox.Forwarded.Submit(ps)
}

// ForwardWait queues a blocking command for the leader.
func (pf *ProposalForwarder) ForwardWait(p api.Proposal) (cancel func()) {
	if err := pf.checkForwardable(); err != nil {
		p.Done(nil, err)
		return func() {}
	}
	return pf.Outbox.Forwarded.Wait(p)
}

// Run maintains a feed to the leader once the first proposal has been forwarded.
func (pf *ProposalForwarder) Run() {
	f := pf.Outbox.Forwarded
	for pf.Tasks.Ctx.Err() == nil {
		changed := pf.State.Changed.C()
		_, leads := pf.Leadership.Serving()
		refusal := pf.checkForwardable()
		switch now, known := pf.State.LeaderTerm(); {
		case !f.HasWork():
		case leads: // all earlier terms are applied locally
			f.Requeue()
			f.Refuse(api.ErrOutdated)
		case errors.Is(refusal, api.ErrDiskFull):
			f.AbandonWith(api.ErrUnknownNoSpace)
			f.Refuse(refusal)
		case refusal != nil:
			f.Abandon()
			f.Refuse(refusal)
		case known && now.Leader != pf.State.ID:
			pf.follow(now)
			continue
		}
		select {
		case <-changed:
		case <-f.Wake():
		case <-pf.Tasks.Ctx.Done():
		}
	}
}

// follow forwards proposals to the given leader until the leader changes or the stream closes.
func (pf *ProposalForwarder) follow(leader replica.LeaderTerm) {
	ctx, cancel := pf.State.While(pf.Tasks.Ctx, func() bool {
		now, _ := pf.State.LeaderTerm()
		return now == leader && pf.checkForwardable() == nil
	})
	defer cancel()
	feed, err := pf.Trans.OpenFeed(ctx, leader.Leader, transport.Proposals)
	if err == nil {
		err = pf.Outbox.Forwarded.Follow(ctx, waitingFeed{feed}, leader.Term)
	}
	if err != nil {
		sleep.For(ctx, replica.RetryInterval)
	}
}

// waitingFeed is a feed whose Send waits while the send buffer is full. Blocking commands can fill it, because they
// have no window. The transport closes a feed whose peer has stopped reading, which ends the wait.
type waitingFeed struct{ forward.Feed }

func (f waitingFeed) Send(code uint8, body []byte) error {
	for {
		if err := f.Feed.Send(code, body); !errors.Is(err, transport.ErrBusy) {
			return err
		}
		time.Sleep(replica.RetryInterval)
	}
}

// Submit implements forward.Log.
func (pf *ProposalForwarder) Submit(groups [][]api.Proposal) {
	if pf.Proposer.checkWritable(nil) != nil {
		for _, ps := range groups { // a full disk refuses only some of them
			pf.Proposer.Submit(ps)
		}
		return
	}
	if held := pf.Machine.Warm(api.Entries(groups...)); held != nil { // only this follower waits for the disk
		ps := groups[len(groups)-1]
		last := &ps[len(ps)-1]
		done := last.Done
		last.Done = func(reply []byte, err error) {
			held.Release()
			done(reply, err)
		}
	}
	pf.Outbox.Queue.AddAll(groups, time.Now().Add(pf.LeaderWait))
}

// Wait implements forward.Log.
func (pf *ProposalForwarder) Wait(p api.Proposal) (cancel func()) { return pf.Blocker.Begin(p) }

// Timeout implements forward.Log.
func (pf *ProposalForwarder) Timeout(args [][]byte) time.Duration {
	ms, _ := pf.Machine.BlockTimeout(args)
	return time.Duration(min(ms, math.MaxInt64/int64(time.Millisecond))) * time.Millisecond
}

// Lead implements forward.Log.
func (pf *ProposalForwarder) Lead(ctx context.Context, term uint64) (context.Context, context.CancelFunc) {
	own := replica.LeaderTerm{Leader: pf.State.ID, Term: term}
	elected, cancel := pf.State.While(ctx, func() bool {
		now, _ := pf.State.LeaderTerm()
		return now == own
	})
	defer cancel()
	_ = pf.Leadership.AwaitServing(elected) // followers learn of a leader before it is ready
	return pf.State.While(ctx, func() bool {
		now, ok := pf.Leadership.Serving()
		return ok && now == term
	})
}

// Fence implements forward.Log.
func (pf *ProposalForwarder) Fence(ctx context.Context, term uint64) (index uint64, err error) {
	if err := pf.Proposer.ProposeSystem(ctx); err != nil {
		return 0, err
	}
	at := pf.Machine.Applied()
	if at.Term != term {
		return 0, errors.New("the term has ended")
	}
	return at.Index, nil
}

// Used implements forward.Log.
func (pf *ProposalForwarder) Used(db int, key []byte) {
	if e := pf.Proposer.Evictor; e != nil {
		e.Used(db, key)
	}
}
