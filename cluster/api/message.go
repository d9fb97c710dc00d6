package api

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
}
