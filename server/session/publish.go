package session

import (
	"context"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/server/internal/pipeline"
	"github.com/raftkv/raftkv/server/internal/pubsub"
	"github.com/raftkv/raftkv/server/internal/route"
	"github.com/raftkv/raftkv/server/internal/router"
)

// NewMessage returns the message of a PUBLISH or SPUBLISH command.
func (s *Session) NewMessage(args [][]byte, shard bool) api.Message {
	count := s.SeesCluster() && (shard || !pubsub.IsSentinelChannel(args[1]))
	return api.Message{Shard: shard, Channel: args[1], Payload: args[2], Client: s.ID(), CountRemote: count}
}

// Publish sends the message of a PUBLISH or SPUBLISH command at once. It returns the number of receivers on the nodes that
// the client sees.
func (s *Session) Publish(args [][]byte, shard bool) (receivers int, err error) {
	ps := []pipeline.Publication{{Message: s.NewMessage(args, shard), Args: args}}
	s.SendMessages(ps)
	return ps[0].Receivers + ps[0].Remote, ps[0].Err
}

// addPublication hands a command that has a Message to the batch.
func (s *Session) addPublication(cmd *Command, args [][]byte) {
	m := cmd.Message(s, args)
	toSelf := s.shared.PubSub.MayReceive(&s.subscriber, m.Shard, m.Channel)
	s.batch.AddPublication(pipeline.Publication{Message: m, Decl: &cmd.Command, Args: args, ToSelf: toSelf}, s.replyMode != ReplyOn)
	s.consumeSkip()
}

// SendMessages implements pipeline.Session. It sends as many messages at once as it can, so that a follower does not
// need a round trip to the leader for each message.
func (s *Session) SendMessages(ps []pipeline.Publication) {
	for len(ps) > 0 {
		first, n, placement := &ps[0], 1, route.Read
		if first.Err == nil && first.Shard {
			placement, first.Err = s.placeChannel(first.Channel)
		}
		switch {
		case first.Err != nil:
		case placement == route.RouteToGroup:
			first.Err = s.batch.UseRouter(first.Channel, func(ctx context.Context, c *router.Client, caller router.Caller) (err error) {
				first.Receivers, err = c.Publish(ctx, caller, first.Args)
				return err
			})
			first.Receivers += s.shared.PubSub.Subscribers(pubsub.Shard, first.Channel)
		default:
			for n < len(ps) && s.sharesSequencer(first, &ps[n]) {
				n++
			}
			s.broadcast(ps[:n])
		}
		ps = ps[n:]
	}
}

// sharesSequencer reports whether next can be published in the same call as first. This group must serve the channel of
// first.
func (s *Session) sharesSequencer(first, next *pipeline.Publication) bool {
	return next.Err == nil && next.Shard == first.Shard && (!next.Shard || s.ShardState().Access(resp.Slot(next.Channel)) == shard.Served)
}

func (s *Session) broadcast(ps []pipeline.Publication) {
	ms := make([]api.Message, len(ps))
	for i := range ps {
		ms[i] = ps[i].Message
	}
	// Applications send SUBSCRIBE on one connection and PUBLISH on another without waiting. Redis runs them in arrival
	// order, but Go's scheduler favors the goroutine that became ready last. Yield so that the SUBSCRIBE runs first. A
	// batch with writes need not yield, because the SUBSCRIBE had time to run during the commit.
	if !s.batch.Writes() {
		s.shared.wakeups.yield()
	}
	err := s.shared.Replicator.Publish(s.ctx, ms)
	for i := range ps {
		ps[i].Message, ps[i].Err = ms[i], err
	}
}
