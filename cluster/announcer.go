package cluster

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/internal/clock"
	"github.com/raftkv/raftkv/cluster/internal/logadapter"
	"github.com/raftkv/raftkv/cluster/transport"
	"github.com/raftkv/raftkv/fsm/system"
)

const announcePause = 500 * time.Millisecond

// announcer makes the leader log this node's addresses when they have changed.
type announcer struct {
	*core
	clock      *clock.Clock
	former     *formerCluster
	leadership *leadership
	lifecycle  *lifecycle
	proposer   *proposer
	reader     *reader
}

// watch tells the leader this node's addresses if the replicated ones differ.
func (a *announcer) watch() {
	const patience = 3 * time.Second
	led, failing := time.Now(), time.Time{}
	var warned logadapter.OnceAMinute
	for a.ctx.Err() == nil {
		a.cfg.Ticker.Await(a.ctx, announcePause)
		if a.identity().State == datadir.Left {
			a.former.lookBack()
			continue
		}
		// A node that knows no leader for a long time may have been removed while nobody
		// could tell it. So it asks.
		if _, _, ok := a.leadership.leader(); ok {
			led = time.Now()
		}
		lost := time.Since(led) > patience
		a.greetSeeds()
		a.syncClock()
		// After a restart the Machine is empty until there is contact with a leader, and
		// the leader may not know how to reach this node. So unknown addresses count as
		// different.
		me := a.self()
		r := a.raft.Load()
		if known, _ := a.machine.Member(me.ID); r == nil || known == me && !lost {
			continue
		}
		pledges := a.lifecycle.pledges.Load()
		ctx, cancel := context.WithTimeout(a.ctx, adminWait)
		err := a.to(ctx, me)
		cancel()
		var refused *api.RefusedError
		switch {
		case errors.As(err, &refused) && refused.Final && !untouched(r):
			err = a.lifecycle.removed(outlook{}, pledges)
		case errors.Is(err, api.ErrNoLeader), errors.Is(err, transport.ErrNotSent):
			continue
		}
		// This may fail for a while, because members or the leader are changing.
		if err == nil {
			failing = time.Time{}
		} else if failing.IsZero() {
			failing = time.Now()
		} else if time.Since(failing) > adminWait && warned.Due() {
			a.log.Warn("this node cannot announce its addresses, so clients may not be redirected to it; see the leader's log", "error", err)
		}
	}
}

// greetSeeds looks for members at the Join addresses and the seeds while no leader is
// known. If all nodes of a cluster have moved, their address books are useless. A
// handshake with a node that answers there updates them.
func (a *announcer) greetSeeds() {
	if _, _, ok := a.leadership.leader(); ok || a.raft.Load() == nil {
		return
	}
	seeds := seedAddresses(a.ctx, a.lifecycle.seeds(a.identity()))
	ctx, cancel := context.WithTimeout(a.ctx, roundWait)
	defer cancel()
	var greeted sync.WaitGroup
	for _, seed := range seeds { // all at once: the addresses of pods that are gone stay silent
		greeted.Go(func() {
			if err := a.askAddr(ctx, seed, request{kind: kindHello}); err != nil {
				a.log.Debug("no answer from seed", "seed", seed, "error", err)
			}
		})
	}
	greeted.Wait()
}

// to sends this node's addresses to the leader. A leader that does not know them cannot
// reach this node, so this node may not know the leader. Then it asks the other members
// to pass them on.
func (a *announcer) to(ctx context.Context, me system.Member) error {
	if _, _, ok := a.leadership.leader(); ok {
		return a.leadership.atLeader(ctx, kindAnnounce, me, func(ctx context.Context) error { return a.here(ctx, me) })
	}
	servers := a.servers()
	err := error(api.ErrNoLeader)
	for _, s := range servers {
		if string(s.ID) == me.ID {
			continue
		}
		if err = a.ask(ctx, string(s.ID), request{kind: kindRelay, body: me}); err == nil {
			return nil
		}
	}
	return err
}

// syncClock takes over the leader's clock once after a start. From then on this node's
// own monotonic clock continues it, so that the time does not jump if this node leads.
func (a *announcer) syncClock() {
	if _, self, ok := a.leadership.leader(); !ok || self || a.clock.Synced() {
		return
	}
	ctx, cancel := context.WithTimeout(a.ctx, roundWait)
	defer cancel()
	if _, err := a.reader.followerBarrier(ctx); err != nil {
		a.log.Debug("leader's clock not learned yet", "error", err)
	}
}

// here logs a member's new addresses, on the leader.
func (a *announcer) here(ctx context.Context, m system.Member) error {
	if _, ok := a.leadership.serving(); !ok {
		return api.ErrNoLeader
	}
	known, ok := a.machine.Member(m.ID)
	if !ok || known.Dir != m.Dir {
		return a.disown(ctx, m)
	}
	if m.Learner = known.Learner; m == known {
		return nil
	}
	return a.proposer.logSystem(ctx, system.MemberSet(m))
}

// disown refuses a node that is not a member, on the leader. A deposed leader that does
// not know it yet might refuse a node that was added since. So the refusal is final only
// after a read round. It tells a node that was down that it was removed.
func (a *announcer) disown(ctx context.Context, m system.Member) error {
	if _, err := a.reader.leaderBarrier(ctx); err != nil {
		return api.ErrNoLeader
	}
	known, ok := a.machine.Member(m.ID)
	switch {
	case ok && known.Dir != m.Dir:
		return refusedForGood("node id %q belongs to another node now", m.ID)
	case !ok && !a.configured(m.ID):
		return refusedForGood("%s is not a member", m.ID)
	}
	return refusedf("%s is being added or removed", m.ID)
}
