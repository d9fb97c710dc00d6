package leadership

import (
	"context"

	"github.com/raftkv/raftkv/cluster/internal/peer"
	"github.com/raftkv/raftkv/cluster/internal/ranking"
)

// Acks reports how much of the leader's log the followers have stored.
// It is implemented by write.AckTracker.
type Acks interface {
	StoredBy(id string, term uint64) (index uint64)
}

// Divergence reports whether this node's state has diverged.
// It is implemented by repair.Divergence.
type Divergence interface {
	IsDiverged() bool
}

// Lifecycle reports whether this node runs standalone. It is implemented by membership.Lifecycle.
type Lifecycle interface {
	Standalone() bool
}

// Outbox controls this node's pending proposals. It is implemented by write.Outbox.
type Outbox interface {
	Drain(ctx context.Context) error
	SetPaused(paused bool)
}

// Peers reports the progress of the other members. It is implemented by peer.Monitor.
type Peers interface {
	FetchProgress(ctx context.Context, id string) (its peer.Progress, err error)
}

// Surveyor collects evidence about the voters. It is implemented by takeover.Surveyor.
type Surveyor interface {
	Poll(ctx context.Context) ranking.View
	Survey(ctx context.Context) ranking.View
}
