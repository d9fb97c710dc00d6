package api

import "context"

// Message is a pub/sub message.
type Message struct {
	Shard   bool // published to a shard channel
	Channel []byte
	Payload []byte
	// Client is the publishing client's ID on the node that it is connected to, or 0. If that
	// client is also subscribed, it receives its PUBLISH reply before the message.
	Client int64
	// Receivers counts the deliveries on the publisher's node, one per matching subscription.
	Receivers int
	// CountRemote asks the leader to count the matching subscriptions on all other nodes. The
	// result is in Remote by the time the message is delivered on the publisher's node.
	CountRemote bool
	Remote      int
	// OnDelivery, if set, is called with Receivers plus Remote when the message is delivered on the
	// publisher's node. It must not block. It is never called if the message is lost.
	OnDelivery func(receivers int)
}

// SubscriptionKind is the type of a subscription. The values are part of the wire format.
type SubscriptionKind uint8

// The subscription kinds. Shard channels are a separate namespace that PUBLISH does not reach.
const (
	ChannelSubscription SubscriptionKind = iota
	PatternSubscription
	ShardSubscription
	// OversizedSubscription is the hash of a very long name. Only older binaries exchange it.
	OversizedSubscription
	// RelayedSubscription is a shard channel whose messages the node passes on to routers in other groups.
	RelayedSubscription
	// RelayedAllSubscription has no name. The node passes on the messages of all shard channels.
	RelayedAllSubscription

	NumSubscriptionKinds
)

// A Gap reports whether a subscription has missed messages, or may have.
type Gap func(k SubscriptionKind, name string) bool

// Subscribers is a node's side of pub/sub. Its methods must not block or call the cluster.
type Subscribers interface {
	// Deliver passes messages to the local subscribers, and sets their Receivers field.
	Deliver(ms []Message)
	// HasSubscribers reports whether a published message could reach a client through this node.
	HasSubscribers() bool
	// Subscriptions returns the number of this node's clients that subscribe to a channel by its name.
	Subscriptions(shard bool, channel []byte) int
	// EachPattern calls visit with each of this node's patterns and its number of clients. visit must not block.
	EachPattern(visit func(pattern string, clients int))
	// WatchSubscriptions reports the node's subscriptions to w, and then every change to them, until stop is called.
	WatchSubscriptions(w SubscriptionWatcher) (stop func())
	// MessageQueueLimit returns the size of the message queue to a node, in bytes. All subscriptions of that node share
	// it; see interest.Limit.
	MessageQueueLimit() int
	// ReportGap disconnects the subscribers that have missed published messages. They get no later message.
	ReportGap(gap Gap)
	// ReportRestore is called when a snapshot has taken the place of log entries, whose keyspace notifications
	// are therefore missing.
	ReportRestore()
}

// A Subscription is a channel or pattern, with the number of its subscribers on one node.
type Subscription struct {
	Kind    SubscriptionKind
	Name    string
	Clients int
}

// A SubscriptionWatcher reports a node's subscriptions to a node that sends it messages.
type SubscriptionWatcher interface {
	// Changed records a new number of subscribers, which may be 0. It never blocks.
	Changed(s Subscription)
	// Sync waits until the sending node knows of all earlier changes, or the connection to it has failed.
	Sync(ctx context.Context)
}
