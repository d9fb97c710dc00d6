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
)

// A Subscription is a channel or pattern, with the number of its subscribers on one node.
type Subscription struct {
	Kind    SubscriptionKind
	Name    string
	Clients int
}

// A SubscriptionWatcher reports a node's subscriptions to the leader.
type SubscriptionWatcher interface {
	// Changed records a new number of subscribers, which may be 0. It never blocks.
	Changed(s Subscription)
	// Sync waits until the leader knows of all earlier changes. It gives up after a short time.
	Sync(ctx context.Context)
}
