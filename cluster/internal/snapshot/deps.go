package snapshot

import (
	"context"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/internal/peer"
)

// Divergence reports whether this node's state has diverged.
// It is implemented by repair.Divergence.
type Divergence interface {
	CanSnapshot() bool
	LacksKeys() bool
}

// Liveness reports the other members' last responses. It is implemented by peer.Liveness.
type Liveness interface {
	Status(id string) api.MemberStatus
}

// Peers reports the progress of the other members. It is implemented by peer.Monitor.
type Peers interface {
	FetchProgress(ctx context.Context, id string) (its peer.Progress, err error)
	FetchAll(ctx context.Context, ids []string) ([]peer.Progress, []error)
}
