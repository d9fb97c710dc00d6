package peer

import (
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

// Leadership reports who leads and whether this node may serve.
// It is implemented by leadership.Tracker.
type Leadership interface {
	Leader() (m system.Member, self, ok bool)
}
