package cluster

import (
	"context"
	"errors"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/internal/broadcast"
	"github.com/raftkv/raftkv/cluster/transport"
)

// publisher brings published messages to all nodes. It tells the hub, which does the work, who
// leads.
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

// watch has the hub lead or follow as this node does.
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

// role returns who leads, as far as this node knows. If it is this node, still says for how
// long.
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

// others are the members that are expected to follow. One that was silent lately is among them: it
// may just be back, and may have heard the last leader all along.
func (p *publisher) others() (ids []string) {
	for _, s := range p.servers() {
		if id := string(s.ID); id != p.cfg.NodeID && !p.gone(id) {
			ids = append(ids, id)
		}
	}
	return ids
}

// gone reports whether a member's process has ended. One that refused the last question may have
// started again since, and then it has called this node.
func (p *publisher) gone(id string) bool { return p.peers.liveness.refuses(id) && !p.trans.Linked(id) }

// awaitEnd waits until this node no longer leads.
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

// pause waits until it makes sense to ask a leader again that could not be joined.
func (p *publisher) pause(why error) {
	changed, d := p.changed.C(), retryPause
	var refused *transport.HandshakeError
	if errors.As(why, &refused) { // an older program, until somebody starts a newer one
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

// lastWords is how long a former leader may still send what it had put into the order. The new
// one waits a little longer than that for this node.
const lastWords = 200 * time.Millisecond

// follow joins a leader until there is another one.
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
