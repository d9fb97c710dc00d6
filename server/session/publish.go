package session

import (
	"bytes"
	"runtime"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/resp/request"
	"github.com/raftkv/raftkv/server/acl"
)

// publishing is the messages that a pipeline publishes one behind the other. The first command
// sends them all: on a follower each would otherwise wait for the leader.
type publishing struct {
	frames []request.Frame // the pipeline's commands
	at     int             // the one that runs
	first  int             // the command that sent ms
	ms     []api.Message
	err    error
}

// mostTogether is how many messages are sent at once.
const mostTogether = 1024

// end releases the memory of a pipeline.
func (p *publishing) end() {
	clear(p.ms)
	if p.frames, p.ms = nil, p.ms[:0]; cap(p.ms) > mostTogether/8 {
		p.ms = nil
	}
}

// Publish sends the message of a PUBLISH or SPUBLISH, args, and returns how many of this node's
// clients got it.
func (s *Session) Publish(args [][]byte, shard bool) (receivers int, err error) {
	m := api.Message{Shard: shard, Channel: args[1], Payload: args[2], Client: s.id}
	if s.conn == nil || s.executing || s.Subscribed() { // a subscriber gets each message right behind its reply
		ms := [1]api.Message{m}
		err := s.sendMessages(ms[:])
		return ms[0].Receivers, err
	}
	p := &s.publishing
	if i := p.at - p.first; len(p.ms) == 0 || i >= len(p.ms) {
		p.first, p.ms = p.at, append(p.ms[:0], m)
		s.gatherMessages(args, shard)
		p.err = s.sendMessages(p.ms)
	}
	return p.ms[p.at-p.first].Receivers, p.err
}

// sendMessages lets other connections go first whose commands have come, too. Programs send
// SUBSCRIBE on one connection, and PUBLISH on another without waiting for the reply: Redis takes
// them in that order, but Go prefers what came last.
func (s *Session) sendMessages(ms []api.Message) error {
	runtime.Gosched()
	return s.Replicator.Publish(s.ctx, ms)
}

// gatherMessages adds the messages of the commands that come right behind, if they are like the
// one that runs and its user may send them.
func (s *Session) gatherMessages(args [][]byte, shard bool) {
	p := &s.publishing
	decl := s.called(args)
	for _, f := range p.frames[p.at+1:] {
		if f.TooLarge || f.NoRoom || f.Argc != 3 || len(p.ms) == mostTogether {
			return
		}
		next, err := s.in.parse(f)
		if err != nil || !bytes.Equal(next[0], args[0]) || !s.Account().All() && s.Account().Check(decl, next).Reason != acl.Allowed {
			return
		}
		p.ms = append(p.ms, api.Message{Shard: shard, Channel: next[1], Payload: next[2], Client: s.id})
	}
}
