package routed

import (
	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/server/internal/pubsub"
	"github.com/raftkv/raftkv/server/internal/router"
)

// follower adapts a Peer to router.MessageFollower. It is safe for concurrent use.
type follower struct{ peer *Peer }

func (f follower) Push(message []byte) { f.peer.Out.Push(message) }

func (f follower) Backlog() int {
	replies, messages := f.peer.Out.Pending()
	return replies + messages
}

func (f follower) Abort() { go f.peer.Session.Kill() }

// RelaysMessages reports whether the session is a feed of messages, which is exempt from the output limits. It is safe
// for concurrent use.
func (p *Peer) RelaysMessages() bool { return p.relaysMessages.Load() }

// Close ends the session's feed, if it has one.
func (p *Peer) Close() { p.Source.Leave(follower{p}) }

func (p *Peer) startFeed(args [][]byte) error {
	switch p.feed = router.FeedKind(args[len(args)-1]); p.feed {
	case router.Changes:
		p.Source.FollowChanges(follower{p})
	case router.Messages:
		p.relaysMessages.Store(true)
		p.Source.FollowMessages(follower{p}, string(args[1]) == router.Filtered)
		p.Cluster.Listen(p.Session.Context(), pubsub.Shard)
		p.Source.Messages.Sync(p.Session.Context())
	default:
		return errMalformed
	}
	return nil
}

// sync serves router.OpSync. Its reply follows the events of all writes that were acknowledged before the call. If the
// call names a shard channel, sync first publishes an empty message there, as a marker.
func (p *Peer) sync(args [][]byte, w *resp.Writer) (err error) {
	ctx := p.Session.Context()
	if len(args) > 1 {
		err = p.Cluster.Publish(ctx, []api.Message{{Shard: true, Channel: args[1]}})
	}
	if err == nil {
		_, err = p.Cluster.FollowerBarrier(ctx)
	}
	if err != nil {
		return err
	}
	if p.feed == router.Messages {
		p.SendNotifications()
	}
	p.Out.MovePushes(w)
	w.OK()
	return nil
}
