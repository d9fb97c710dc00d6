package groups

import (
	"context"
	"sync"

	"github.com/raftkv/raftkv/cluster/secret"
)

// simSecrets is the secrets of a group with one member.
type simSecrets struct {
	mu  sync.Mutex
	set secret.Set
}

func (s *simSecrets) Current() secret.Set {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.set
}

func (s *simSecrets) Distribute(_ context.Context, u secret.Update) (newer uint64, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.set, err = s.set.With(u)
	return s.set.NewerThan(u), err
}
