package snapshot

import (
	"context"

	"github.com/raftkv/raftkv/cluster/internal/peer"
)

// Divergence reports whether this node's state has diverged.
// It is implemented by repair.Divergence.
type Divergence interface {
	CanSnapshot() bool
}

// Peers reports the progress of the other members. It is implemented by peer.Monitor.
type Peers interface {
	FetchProgress(ctx context.Context, id string) (its peer.Progress, err error)
}
