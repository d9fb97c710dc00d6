package cluster

import (
	"context"
	"errors"
	"time"

	"github.com/raftkv/raftkv/cluster/internal/broadcast"
	"github.com/raftkv/raftkv/cluster/internal/leadership"
	"github.com/raftkv/raftkv/cluster/internal/membership"
	"github.com/raftkv/raftkv/cluster/internal/peer"
	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/cluster/internal/task"
	"github.com/raftkv/raftkv/cluster/sys/sleep"
	"github.com/raftkv/raftkv/cluster/transport"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/shard"
)

// publisher connects the pub/sub hub to the current leader.
type publisher struct {
	state  *replica.State
	tasks  *task.Group
	trans  *transport.Transport
	timing replica.Timing

	leadership *leadership.Tracker
	lifecycle  *membership.Lifecycle
	peers      *peer.Monitor
	hub        *broadcast.Hub
	selector   *broadcast.Selector
}

// initSelector creates the selector for p.hub. group is Config.Group.
func (p *publisher) initSelector(m *fsm.Machine, group string) {
	p.selector = broadcast.NewSelector(p.hub, func() *shard.State { return m.ShardsOrWaiting(group) })
	m.OnShards(func(_, _ *shard.State) { p.selector.ShardsChanged() })
	p.trans.HandleFeeds(transport.GroupMessages, func(f *transport.Feed) { p.selector.AcceptForeign(f, f.Cluster()) })
}

func (p *publisher) dialHome(ctx context.Context, l broadcast.HomeLeader) (broadcast.Feed, error) {
	return p.trans.OpenGroupFeed(ctx, l.Addr, transport.Identity{ID: l.ID, Cluster: l.Cluster})
}

// run switches the hub between leading and following as this node's role changes.
func (p *publisher) run() {
	p.tasks.Go(func() { p.selector.FollowHome(p.tasks.Ctx, p.dialHome) })
	defer p.hub.Leave()
	for p.tasks.Ctx.Err() == nil {
		changed := p.state.Changed.C()
		switch now, stillLeads := p.role(); {
		case stillLeads != nil:
			p.selector.Lead(now.Term, stillLeads, p.followers())
			_ = p.state.Changed.Until(p.tasks.Ctx, func() bool { return !stillLeads() })
			p.hub.StepDown()
		case now.Leader != "":
			p.follow(now)
		default:
			select {
			case <-changed:
			case <-p.tasks.Ctx.Done():
			}
		}
	}
}

// role returns the known leader. If this node is the leader, it also returns a function that
// reports whether it still is.
func (p *publisher) role() (now replica.LeaderTerm, stillLeads func() bool) {
	if p.state.Raft.Load() == nil {
		if !p.lifecycle.Standalone() {
			return replica.LeaderTerm{}, nil
		}
		return replica.LeaderTerm{}, func() bool { return p.state.Raft.Load() == nil && p.lifecycle.Standalone() }
	}
	if term, ok := p.leadership.Serving(); ok {
		return replica.LeaderTerm{Leader: p.state.ID, Term: term}, func() bool {
			t, ok := p.leadership.Serving()
			return ok && t == term
		}
	}
	if now, known := p.state.LeaderTerm(); known && now.Leader != p.state.ID {
		return now, nil
	}
	return replica.LeaderTerm{}, nil
}

// followers returns the members expected to connect. It includes recently unresponsive members,
// which may be back or may have been following the previous leader all along.
func (p *publisher) followers() (ids []string) {
	for _, s := range p.state.Servers() {
		if id := string(s.ID); id != p.state.ID && !p.exited(id) {
			ids = append(ids, id)
		}
	}
	return ids
}

// exited reports whether a member's process has exited. A member that refused the last poll but has
// connected since has restarted.
func (p *publisher) exited(id string) bool {
	return p.peers.Liveness.ConnRefused(id) && !p.trans.HasInbound(id)
}

// alive implements broadcast.Options.Alive.
func (p *publisher) alive(id string) bool {
	return p.peers.Liveness.MayBeAlive(id) || p.selector.ForeignAlive(id)
}

// inGrace reports whether a member that counts as hung keeps its feed. In an idle cluster, its last
// response can be a second older than its stall.
func (p *publisher) inGrace(id string) bool { return p.state.InConfig(id) && p.alive(id) }

// backoff waits before reconnecting to the leader.
func (p *publisher) backoff(why error) {
	changed, d := p.state.Changed.C(), replica.RetryInterval
	if _, ok := errors.AsType[*transport.HandshakeError](why); ok { // an older binary; it will refuse until it is upgraded
		d = time.Second
	}
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
	case <-changed:
		sleep.For(p.tasks.Ctx, replica.RetryInterval)
	case <-p.tasks.Ctx.Done():
	}
}

// follow subscribes to a leader's feed until the leader changes.
func (p *publisher) follow(leader replica.LeaderTerm) {
	// Connecting to a distant leader takes several round trips, so give up only when it is replaced.
	ctx, cancel := p.state.While(p.tasks.Ctx, func() bool {
		now, _ := p.state.LeaderTerm()
		return now == leader
	})
	f, err := p.trans.OpenFeed(ctx, leader.Leader, transport.Messages)
	cancel()
	if err != nil {
		p.backoff(err)
		return
	}
	ended := make(chan error, 1)
	go func() { ended <- p.hub.Follow(f, leader.Term) }()
	for {
		changed := p.state.Changed.C()
		if now, stillLeads := p.role(); stillLeads != nil || now.Leader != "" && now != leader {
			break
		}
		select {
		case err := <-ended:
			if err != nil {
				p.backoff(err)
			}
			return
		case <-changed:
			continue
		case <-p.tasks.Ctx.Done():
		}
		break
	}
	p.hub.Drain(p.tasks.Ctx, f)
	<-ended
}
