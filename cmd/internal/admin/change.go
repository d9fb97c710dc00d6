package admin

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/raftkv/raftkv/cmd/internal/client"
)

// PollInterval exceeds the time for which a node reuses a diagnosis, so each poll sees the effect of the
// previous request.
const PollInterval = 300 * time.Millisecond

// WithWait limits the wait for a change. The context's cause is a message for the user.
func WithWait(ctx context.Context, wait time.Duration) (context.Context, context.CancelFunc) {
	return context.WithTimeoutCause(ctx, wait, fmt.Errorf("timed out after %s", wait))
}

// Change is like Do for a command without a result. It removes the code from an ERR reply.
func (s *Session) Change(ctx context.Context, timeout time.Duration, words ...string) error {
	_, err := s.Do(ctx, timeout, words...)
	if client.Code(err) == "ERR" {
		return errors.New(strings.Replace(err.Error(), "ERR ", "", 1))
	}
	return err
}

// IsTransient reports whether err is a reply that an election or a restart can cause.
func IsTransient(err error) bool {
	switch client.Code(err) {
	case "CLUSTERDOWN", "TRYAGAIN", "LOADING", "UNKNOWN":
		return true
	}
	return false
}
