package session

import (
	"context"
	"strconv"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/server/internal/notify"
	"github.com/raftkv/raftkv/server/internal/pubsub"
	"github.com/raftkv/raftkv/server/internal/router"
	"github.com/raftkv/raftkv/server/internal/tracking"
	"github.com/raftkv/raftkv/server/internal/tunnel"
)

// This file connects the node to the router, and the events of the other groups to this node's clients.

// messagesTimeout is how long a feed of messages may go unconfirmed, as when its node has no leader, before it is given
// up for another node. It is longer than an election.
const messagesTimeout = 5 * time.Second

// initRouter creates the router and its feeds. It connects to nothing yet.
func (sh *Shared) initRouter() {
	sh.TunnelListener, sh.source.Listen = tunnel.NewListener(), sh.Machine.Listen
	sh.Router = router.New(router.Config{
		Tunnels: sh.Tunnels, Loopback: sh.TunnelListener.Loopback, Shards: sh.routeConfig.ShardState, Buffers: &sh.buffers,
		HoldMoves: func(kind api.HoldKind) { sh.Groups.HoldMoves(kind) }, Wait: sh.routeConfig.Wait(), Log: sh.Log,
	})
	sh.changes = sh.Router.NewFeeds(router.FeedConfig{
		Kind: router.Changes, Timeout: tracking.StaleTimeout, Needed: sh.Tracking.Active, Deliver: sh.onRelayedEvent,
		Gap: func(string) { sh.Tracking.FlushAll() },
	})
	sh.messages = sh.Router.NewFeeds(router.FeedConfig{
		Kind: router.Messages, Timeout: messagesTimeout, Needed: func() bool { return sh.PubSub.Clients() > 0 }, Deliver: sh.onRelayedEvent,
		Watch: sh.PubSub.Watch, Needs: sh.groupNeeds,
		Gap: func(group string) {
			sh.Log.Warn("the feed of another group's keyspace notifications and shard messages was interrupted", "group", group)
			sh.loseGroup(group)
		},
	})
	sh.Machine.OnShards(func(_, _ *shard.State) {
		sh.changes.GroupsChanged()
		sh.messages.GroupsChanged()
	})
}

// onRelayedEvent passes an event of another group to this node's clients.
func (sh *Shared) onRelayedEvent(e router.Event) {
	switch e.Kind {
	case router.KeyChanged:
		sh.Tracking.Invalidate(e.Name, e.Client)
	case router.AllChanged:
		sh.Tracking.FlushAll()
	case router.Notification:
		sh.PubSub.DeliverRelayed(e.Name, e.Payload)
	case router.ShardMessage:
		sh.PubSub.DeliverShard(e.Name, e.Payload, 0)
	case router.MessagesLost:
		kind, _ := strconv.Atoi(string(e.Payload))
		sh.closeSubscribers(causeRelayed, sh.PubSub.DropRelayed(pubsub.Kind(kind), e.Name))
	}
}

// groupNeeds implements router.FeedConfig.Needs. A shard channel is reported to every group, because its slot may move
// to any of them.
func (sh *Shared) groupNeeds(group string, s api.Subscription) (report, await bool) {
	if s.Kind == pubsub.Shard {
		return true, sh.ownsChannel(group, s.Name)
	}
	report = notify.MayMatch(s.Kind, s.Name)
	return report, report
}

// ownsChannel reports whether a group owns the slot of a shard channel. It never blocks.
func (sh *Shared) ownsChannel(group, channel string) bool {
	state := sh.Machine.Shards()
	return state.Sharded() && state.Owners.At(resp.Slot(channel)).Group == group
}

// HandOverFeeds asks the routers that follow this node to move their feeds of messages to another node, and waits for
// them; see router.Source.HandOver.
func (sh *Shared) HandOverFeeds(ctx context.Context) { sh.source.HandOver(ctx) }

// HasFollowers reports whether a router of another group wants this group's notifications and shard messages.
func (sh *Shared) HasFollowers() bool { return sh.source.Messages.Active() }
