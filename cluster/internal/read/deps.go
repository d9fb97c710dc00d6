package read

import (
	"context"

	"github.com/raftkv/raftkv/fsm/system"
)

// Divergence reports whether this node's state has diverged.
// It is implemented by repair.Divergence.
type Divergence interface {
	IsDiverged() bool
}

// Lifecycle reports whether this node runs standalone. It is implemented by membership.Lifecycle.
type Lifecycle interface {
	Standalone() bool
}

// Proposer appends entries to the log. It is implemented by write.Proposer.
type Proposer interface {
	Overdue() bool
	AdvanceLogClock(ctx context.Context, now int64) error
}

// Leadership reports who leads and whether this node may serve.
// It is implemented by leadership.Tracker.
type Leadership interface {
	CheckLeader() error
	CheckReadable() error
	Leader() (m system.Member, self, ok bool)
	Serving() (term uint64, ok bool)
}
