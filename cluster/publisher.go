package cluster

import (
	"context"
	"errors"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/internal/broadcast"
	"github.com/raftkv/raftkv/cluster/transport"
)

// publisher connects the pub/sub hub to the current leader.
type publisher struct {
	*core
	leadership *leadership
	lifecycle  *lifecycle
	peers      *peers
	hub        *broadcast.Hub
}

func newPublisher(p *publisher) *publisher {
	p.hub = broadcast.New(broadcast.Options{
		Deliver: func([]api.Message) {}, Listening: func() bool { return false }, Patience: p.cfg.LeaderWait, Log: p.log,
	})
	return p
}

// run switches the hub between leading and following as this node's role changes.
func (p *publisher) watch() {
	defer p.hub.Leave()
	for p.ctx.Err() == nil {
		changed := p.changed.C()
		switch now, still := p.role(); {
		case still != nil:
			p.hub.Lead(now.Term, still, p.others())
			p.awaitEnd(still)
			p.hub.Rest()
		case now.Leader != "":
			p.follow(now)
		default:
			select {
			case <-changed:
			case <-p.ctx.Done():
			}
		}
	}
}

// role returns the known leader. If that is this node, stillLeads is non-nil and reports whether it
// remains so.
func (p *publisher) role() (now reign, still func() bool) {
	if p.raft.Load() == nil {
		if !p.lifecycle.alone() {
			return reign{}, nil
		}
		return reign{}, func() bool { return p.raft.Load() == nil && p.lifecycle.alone() }
	}
	if term, ok := p.leadership.serving(); ok {
		return reign{p.cfg.NodeID, term}, func() bool {
			t, ok := p.leadership.serving()
			return ok && t == term
		}
	}
	if now, known := p.reign(); known && now.Leader != p.cfg.NodeID {
		return now, nil
	}
	return reign{}, nil
}

// followers returns the members expected to connect. It includes recently unresponsive members,
// which may be back or may have been following the previous leader all along.
func (p *publisher) others() (ids []string) {
	for _, s := range p.servers() {
		if id := string(s.ID); id != p.cfg.NodeID && !p.gone(id) {
			ids = append(ids, id)
		}
	}
	return ids
}

// exited reports whether a member's process has exited. A member that refused the last poll but has
// connected since has restarted.
func (p *publisher) gone(id string) bool { return p.peers.liveness.refuses(id) && !p.trans.Linked(id) }

// awaitStepDown waits until this node is no longer the leader.
func (p *publisher) awaitEnd(still func() bool) {
	for {
		changed := p.changed.C()
		if !still() {
			return
		}
		select {
		case <-changed:
		case <-p.ctx.Done():
			return
		}
	}
}

// backoff waits before reconnecting to the leader.
func (p *publisher) pause(why error) {
	changed, d := p.changed.C(), retryPause
	var refused *transport.HandshakeError
	if errors.As(why, &refused) { // an older binary; it will refuse until it is upgraded
		d = time.Second
	}
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
	case <-changed:
		pause(p.ctx, retryPause)
	case <-p.ctx.Done():
	}
}

// feedDrainTimeout is how long a former leader may keep sending messages that it has already
// sequenced. The new leader waits slightly longer for this node.
const lastWords = 200 * time.Millisecond

// follow subscribes to a leader's feed until the leader changes.
func (p *publisher) follow(leader reign) {
	ctx, cancel := context.WithTimeout(p.ctx, p.timing.heartbeat)
	f, err := p.trans.OpenFeed(ctx, leader.Leader, transport.Messages)
	cancel()
	if err != nil {
		p.pause(err)
		return
	}
	ended := make(chan error, 1)
	go func() { ended <- p.hub.Follow(f, leader.Term) }()
	for {
		changed := p.changed.C()
		if now, still := p.role(); still != nil || now.Leader != "" && now != leader {
			break
		}
		select {
		case err := <-ended:
			if err != nil {
				p.pause(err)
			}
			return
		case <-changed:
			continue
		case <-p.ctx.Done():
		}
		break
	}
	late := time.AfterFunc(lastWords, f.Close)
	<-ended
	late.Stop()
}
