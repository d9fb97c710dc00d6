package api

import (
	"context"
	"errors"
)

// Queries sends requests directly to the members of the cluster. It bypasses the log, so it works
// without a leader, and it guarantees neither order nor delivery. Requests and responses are opaque
// and limited to MaxQuery bytes.
type Queries interface {
	// Handle sets the function that answers a topic on this node. Handlers run concurrently, also
	// while the node is loading. A topic name is part of the wire format.
	Handle(topic string, h QueryHandler)
	// Ask sends a request to one member, which may be this node.
	Ask(ctx context.Context, node, topic string, request []byte) Answer
	// AskAll asks all members concurrently, including this node, and returns their answers sorted
	// by node ID. An unresponsive member delays it until ctx is done.
	AskAll(ctx context.Context, topic string, request []byte) []Answer
	// AskLive is like AskAll, but does not wait for members that are known to be down. Their answer
	// is ErrMemberDown.
	AskLive(ctx context.Context, topic string, request []byte) []Answer
	// AskResponsive is like AskLive, but leaves out this node, and treats a member as down as soon as it
	// has missed one poll.
	AskResponsive(ctx context.Context, topic string, request []byte) []Answer
}

// A QueryHandler answers a request. Only the text of its error reaches another node.
type QueryHandler func(ctx context.Context, request []byte) ([]byte, error)

// An Answer is one member's response to a query.
type Answer struct {
	Node string
	Body []byte
	Err  error
}

// MaxQuery is the maximum size of a query's request or response.
const MaxQuery = 31 << 20

var (
	// ErrUnknownTopic means that the member runs a binary without a handler for the topic.
	ErrUnknownTopic = errors.New("the member runs an older binary")
	// ErrQueryRefused means that the member is running, but was too busy or its handler failed.
	ErrQueryRefused = errors.New("the member refused the request")
	// ErrMemberDown means that the member was not asked, because it has stopped responding.
	ErrMemberDown = errors.New("the member is down")
)
