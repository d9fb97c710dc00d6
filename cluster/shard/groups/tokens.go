package groups

import (
	"context"
	"errors"
	"strings"

	"github.com/raftkv/raftkv/cluster/api"
)

// topicTokens carries the requests of package membership about join tokens. Any group may use it, because nodes
// join a recovered group before it is added again.
const topicTokens = "tokens"

// HandleTokens sets the function that answers AskTokens. listed reports whether the calling group is in the
// directory.
func (c *Coordinator) HandleTokens(serve func(ctx context.Context, listed bool, request []byte) ([]byte, error)) {
	c.handlers.Store(topicTokens, handler{anyGroup, func(ctx context.Context, h header, request []byte) ([]byte, error) {
		return serve(ctx, c.state().Has(h.From, h.FromID), request)
	}})
}

// AskTokens sends a request about join tokens to a group. It returns api.ErrUnknownTopic if that group's
// leader runs a binary in which each group has its own tokens.
func (c *Coordinator) AskTokens(ctx context.Context, group string, request []byte) ([]byte, error) {
	response, err := c.callWithTimeout(ctx, group, topicTokens, request)
	if refused, ok := errors.AsType[*api.RefusedError](err); ok && strings.HasSuffix(refused.Reason, "runs an older binary") {
		err = api.ErrUnknownTopic
	}
	return response, err
}
