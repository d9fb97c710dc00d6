package cluster

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/internal/clock"
	"github.com/raftkv/raftkv/cluster/internal/logadapter"
	"github.com/raftkv/raftkv/cluster/transport"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/system"
)

const announceInterval = 500 * time.Millisecond

// announcer keeps this node's addresses up to date in the replicated member list.
type announcer struct {
	state   *core
	tasks   *taskGroup
	log     *slog.Logger
	machine *fsm.Machine
	trans   *transport.Transport

	clock      *clock.Clock
	former     *formerCluster
	leadership *tracker
	lifecycle  *lifecycle
	proposer   *proposer
	reader     *reader
}

// run announces this node's addresses to the leader whenever the replicated copy differs.
func (a *announcer) run() {
	const leaderlessTimeout = 3 * time.Second
	led, failing := time.Now(), time.Time{}
	var warned logadapter.OnceAMinute
	for a.tasks.ctx.Err() == nil {
		a.tasks.ticker.Await(a.tasks.ctx, announceInterval)
		if a.state.identity().State == datadir.Left {
			a.former.poll()
			continue
		}
		// A node that has had no leader for a while may have been removed while unreachable.
		// Announcing itself is how it finds out.
		if _, _, ok := a.leadership.leader(); ok {
			led = time.Now()
		}
		lost := time.Since(led) > leaderlessTimeout
		a.greetSeeds()
		a.syncClock()
		// After a restart the state machine is empty until a leader makes contact, and the leader
		// may not know this node's address. So treat unknown addresses as changed.
		me := a.state.self()
		r := a.state.raft.Load()
		if known, _ := a.machine.Member(me.ID); r == nil || known == me && !lost {
			continue
		}
		invitations := a.lifecycle.invitations.Load()
		ctx, cancel := context.WithTimeout(a.tasks.ctx, adminTimeout)
		err := a.announce(ctx, me)
		cancel()
		var refused *api.RefusedError
		switch {
		case errors.As(err, &refused) && refused.Final && !r.untouched():
			err = a.lifecycle.markRemoved(clusterView{}, invitations)
		case errors.Is(err, api.ErrNoLeader), errors.Is(err, transport.ErrNotSent):
			continue
		}
		// Errors are expected while the membership or the leader changes; warn only if they
		// persist.
		if err == nil {
			failing = time.Time{}
		} else if failing.IsZero() {
			failing = time.Now()
		} else if time.Since(failing) > adminTimeout && warned.Due() {
			a.log.Warn("this node cannot announce its addresses, so clients may not be redirected to it; see the leader's log", "error", err)
		}
	}
}

// greetSeeds contacts the seed addresses while no leader is known. If every node has moved, all
// address books are stale, and a handshake with any member refreshes them.
func (a *announcer) greetSeeds() {
	if _, _, ok := a.leadership.leader(); ok || a.state.raft.Load() == nil {
		return
	}
	seeds := seedAddresses(a.tasks.ctx, a.lifecycle.seeds(a.state.identity()))
	ctx, cancel := context.WithTimeout(a.tasks.ctx, roundTimeout)
	defer cancel()
	var greeted sync.WaitGroup
	for _, seed := range seeds { // in parallel, because addresses of deleted pods time out
		greeted.Go(func() {
			if err := callAddr(ctx, a.trans, seed, request{kind: kindHello}); err != nil {
				a.log.Debug("no answer from seed", "seed", seed, "error", err)
			}
		})
	}
	greeted.Wait()
}

// announce sends this node's addresses to the leader. A leader with a stale address cannot reach
// this node, so the leader may be unknown here; in that case another member relays the request.
func (a *announcer) announce(ctx context.Context, me system.Member) error {
	if _, _, ok := a.leadership.leader(); ok {
		return a.leadership.atLeader(ctx, kindAnnounce, me, func(ctx context.Context) error { return a.handleAnnounce(ctx, me) })
	}
	servers := a.state.servers()
	err := error(api.ErrNoLeader)
	for _, s := range servers {
		if string(s.ID) == me.ID {
			continue
		}
		if err = call(ctx, a.trans, string(s.ID), request{kind: kindRelay, body: me}); err == nil {
			return nil
		}
	}
	return err
}

// syncClock adopts the leader's clock once after startup. The local monotonic clock advances it
// from then on, so time does not jump if this node becomes leader.
func (a *announcer) syncClock() {
	if _, self, ok := a.leadership.leader(); !ok || self || a.clock.Synced() {
		return
	}
	ctx, cancel := context.WithTimeout(a.tasks.ctx, roundTimeout)
	defer cancel()
	if _, err := a.reader.followerBarrier(ctx); err != nil {
		a.log.Debug("leader's clock not learned yet", "error", err)
	}
}

// handleAnnounce commits a member's new addresses. It runs on the leader.
func (a *announcer) handleAnnounce(ctx context.Context, m system.Member) error {
	if _, ok := a.leadership.serving(); !ok {
		return api.ErrNoLeader
	}
	known, ok := a.machine.Member(m.ID)
	if !ok || known.Dir != m.Dir {
		return a.rejectNonMember(ctx, m)
	}
	if m.Learner = known.Learner; m == known {
		return nil
	}
	return a.proposer.proposeSystem(ctx, system.MemberSet(m))
}

// rejectNonMember refuses an announcement from a non-member, which is how a node that was down
// learns of its removal. A deposed leader could reject a node that was added later, so the refusal
// is final only after a read barrier.
func (a *announcer) rejectNonMember(ctx context.Context, m system.Member) error {
	if _, err := a.reader.leaderBarrier(ctx); err != nil {
		return api.ErrNoLeader
	}
	known, ok := a.machine.Member(m.ID)
	switch {
	case ok && known.Dir != m.Dir:
		return api.RefuseFinalf("node id %q belongs to another node now", m.ID)
	case !ok && !a.state.inConfig(m.ID):
		return api.RefuseFinalf("%s is not a member", m.ID)
	}
	return api.Refusef("%s is being added or removed", m.ID)
}
