package write

import (
	"context"
	"time"

	"github.com/raftkv/raftkv/cluster/internal/rpc"
	"github.com/raftkv/raftkv/fsm/system"
)

// Divergence reports whether this node's state has diverged.
// It is implemented by repair.Divergence.
type Divergence interface {
	IsDiverged() bool
}

// Lifecycle bootstraps a cluster on a standalone node. It is implemented by membership.Lifecycle.
type Lifecycle interface {
	Bootstrap() error
	Standalone() bool
}

// Reader provides read barriers. It is implemented by read.Reader.
type Reader interface {
	LeaderBarrier(ctx context.Context) (now int64, err error)
}

// Leadership reports who leads and whether this node may serve.
// It is implemented by leadership.Tracker.
type Leadership interface {
	AwaitRetry(wait context.Context, changed <-chan struct{}) bool
	AwaitServing(ctx context.Context) error
	CallLeader(ctx context.Context, req rpc.Request, local func(context.Context) error) error
	CheckLeader() error
	CheckReadable() error
	CheckRemoved() error
	Leader() (m system.Member, self, ok bool)
	Serving() (term uint64, ok bool)
}

// Audience reports the pub/sub subscribers for an entry. It is implemented by broadcast.Selector.
type Audience interface {
	BeginEntry(done <-chan struct{}) (subscribers bool)
	CountReceivers(names [][]byte, done <-chan struct{}) (channel, shard []int)
}

// Peers reports the other members' load, disk space and distance. It is implemented by peer.Monitor.
type Peers interface {
	Busy(id string) bool
	DeleteAllowance() int64
	QuorumRoundTrip() time.Duration
}
