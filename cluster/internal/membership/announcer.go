package membership

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/internal/clock"
	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/cluster/internal/rpc"
	"github.com/raftkv/raftkv/cluster/internal/task"
	"github.com/raftkv/raftkv/cluster/transport"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/system"
)

const announceInterval = 500 * time.Millisecond

// Announcer keeps this node's addresses up to date in the replicated member list.
type Announcer struct {
	State   *replica.State
	Tasks   *task.Group
	Log     *slog.Logger
	Machine *fsm.Machine
	Trans   *transport.Transport

	Clock      *clock.Clock
	Former     FormerCluster
	Leadership Leadership
	Lifecycle  *Lifecycle
	Proposer   Proposer
	Reader     Reader
}

// Run announces this node's addresses to the leader whenever the replicated copy differs.
func (a *Announcer) Run() {
	const leaderlessTimeout = 3 * time.Second
	lastLeaderAt, failing := time.Now(), time.Time{}
	warned := rate.Sometimes{Interval: time.Minute}
	for a.Tasks.Ctx.Err() == nil {
		a.Tasks.Ticker.Await(a.Tasks.Ctx, announceInterval)
		if a.State.Identity().State == datadir.Left {
			a.Former.Poll()
			continue
		}
		// A node that has had no leader for a while may have been removed while unreachable.
		// Announcing itself is how it finds out.
		if _, _, ok := a.Leadership.Leader(); ok {
			lastLeaderAt = time.Now()
		}
		lost := time.Since(lastLeaderAt) > leaderlessTimeout
		a.contactSeeds()
		a.SyncClock()
		// After a restart the state machine is empty until a leader makes contact, and the leader
		// may not know this node's address. So treat unknown addresses as changed.
		me := a.State.Self()
		r := a.State.Raft.Load()
		if known, _ := a.Machine.Member(me.ID); r == nil || known == me && !lost {
			continue
		}
		invitations := a.Lifecycle.invitations.Load()
		ctx, cancel := context.WithTimeout(a.Tasks.Ctx, replica.AdminTimeout)
		err := a.announce(ctx, me)
		cancel()
		var refused *api.RefusedError
		switch {
		case errors.As(err, &refused) && refused.Final && !r.HasNoState():
			err = a.Lifecycle.markRemoved(replica.View{}, invitations)
		case errors.Is(err, api.ErrNoLeader), errors.Is(err, transport.ErrNotSent):
			continue
		}
		// Errors are expected while the membership or the leader changes; warn only if they
		// persist.
		if err == nil {
			failing = time.Time{}
		} else if failing.IsZero() {
			failing = time.Now()
		} else if time.Since(failing) > replica.AdminTimeout {
			warned.Do(func() {
				a.Log.Warn("cannot announce this node's addresses, so clients may not be redirected here; check the leader's log", "error", err)
			})
		}
	}
}

// contactSeeds contacts the seed addresses while no leader is known. If every node's address has
// changed, all address books are stale, and a handshake with any member refreshes them.
func (a *Announcer) contactSeeds() {
	if _, _, ok := a.Leadership.Leader(); ok || a.State.Raft.Load() == nil {
		return
	}
	seeds := seedAddresses(a.Tasks.Ctx, a.Lifecycle.seeds(a.State.Identity()))
	ctx, cancel := context.WithTimeout(a.Tasks.Ctx, replica.RoundTimeout)
	defer cancel()
	var greeted sync.WaitGroup
	for _, seed := range seeds { // in parallel, because addresses of deleted pods time out
		greeted.Go(func() {
			if _, err := TopicHello.Call(ctx, rpc.ByAddr(a.Trans), seed, nil); err != nil {
				a.Log.Debug("seed is not responding", "seed", seed, "error", err)
			}
		})
	}
	greeted.Wait()
}

// announce sends this node's addresses to the leader. If the leader has a stale address for this
// node, it cannot reach this node, which then does not know who the leader is. In that case another
// member relays the request.
func (a *Announcer) announce(ctx context.Context, me system.Member) error {
	if _, _, ok := a.Leadership.Leader(); ok {
		return a.Leadership.AtLeader(ctx, rpc.NewRequest(TopicAnnounce, me, nil), func(ctx context.Context) error { return a.HandleAnnounce(ctx, me) })
	}
	servers := a.State.Servers()
	err := error(api.ErrNoLeader)
	for _, s := range servers {
		if string(s.ID) == me.ID {
			continue
		}
		if _, err = TopicRelay.Call(ctx, rpc.ByID(a.Trans), string(s.ID), me); err == nil {
			return nil
		}
	}
	return err
}

// SyncClock adopts the leader's clock once in each term. The local monotonic clock advances it
// from then on, so time does not jump if this node becomes leader.
func (a *Announcer) SyncClock() {
	if _, self, ok := a.Leadership.Leader(); !ok || self {
		return
	}
	if r := a.State.Raft.Load(); r == nil || a.Clock.Synced(r.CurrentTerm()) {
		return
	}
	ctx, cancel := context.WithTimeout(a.Tasks.Ctx, replica.RoundTimeout)
	defer cancel()
	if _, err := a.Reader.FollowerBarrier(ctx); err != nil {
		a.Log.Debug("cannot sync with the leader's clock yet", "error", err)
	}
}

// HandleAnnounce commits a member's new addresses. It runs on the leader.
func (a *Announcer) HandleAnnounce(ctx context.Context, m system.Member) error {
	if _, ok := a.Leadership.Serving(); !ok {
		return api.ErrNoLeader
	}
	known, ok := a.Machine.Member(m.ID)
	if !ok || known.Dir != m.Dir {
		return a.rejectNonMember(ctx, m)
	}
	if m.Learner = known.Learner; m == known {
		return nil
	}
	return a.Proposer.ProposeSystem(ctx, system.MemberSet(m))
}

// rejectNonMember refuses an announcement from a non-member, which is how a node that was down
// learns of its removal. A deposed leader could reject a node that was added later, so the refusal
// is final only after a read barrier.
func (a *Announcer) rejectNonMember(ctx context.Context, m system.Member) error {
	if _, err := a.Reader.LeaderBarrier(ctx); err != nil {
		return api.ErrNoLeader
	}
	known, ok := a.Machine.Member(m.ID)
	switch {
	case ok && known.Dir != m.Dir:
		return api.RefuseFinalf("node id %q belongs to another node now", m.ID)
	case !ok && !a.State.InConfig(m.ID):
		return api.RefuseFinalf("%s is not a member", m.ID)
	}
	return api.Refusef("%s is being added or removed", m.ID)
}
