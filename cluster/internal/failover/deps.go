package failover

import (
	"context"

	"github.com/raftkv/raftkv/cluster/internal/peer"
	"github.com/raftkv/raftkv/cluster/internal/ranking"
	"github.com/raftkv/raftkv/fsm/system"
)

// Outbox controls this node's pending proposals. It is implemented by write.Outbox.
type Outbox interface {
	AbortInflight()
	FailForSpace()
}

// Peers reports the progress of the other members. It is implemented by peer.Monitor.
type Peers interface {
	FetchProgress(ctx context.Context, id string) (peer.Progress, error)
	MarkDown(id string)
	PollVoters(ctx context.Context) map[string]peer.Progress
	QuorumLacksSpace() bool
	QuorumRejectsEntries() bool
}

// Leadership reports who leads and whether this node may serve.
// It is implemented by leadership.Tracker.
type Leadership interface {
	Leader() (m system.Member, self, ok bool)
	Serving() (term uint64, ok bool)
}

// Transferer transfers leadership. It is implemented by leadership.Transferer.
type Transferer interface {
	OfferedIn(term uint64) bool
}

// Surveyor collects evidence about the voters. It is implemented by takeover.Surveyor.
type Surveyor interface {
	Poll(ctx context.Context) ranking.View
}

// Divergence reports whether this node's state has diverged.
// It is implemented by repair.Divergence.
type Divergence interface {
	IsDiverged() bool
}
