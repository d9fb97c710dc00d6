package api

// Message is a pub/sub message.
type Message struct {
	Shard   bool // published to a shard channel
	Channel []byte
	Payload []byte
	// Client is the publisher's client ID on its own node, or 0. That client gets its reply before
	// the message.
	Client int64
	// Receivers counts the deliveries on the publisher's node, one per matching subscription.
	Receivers int
}
