package membership

import (
	"context"

	"github.com/raftkv/raftkv/cluster/internal/peer"
	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/cluster/internal/rpc"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/system"
)

// Acks tracks how much of the log each follower has stored. It is implemented by write.AckTracker.
type Acks interface {
	Forget(id string)
}

// FormerCluster is the cluster that a removed node has left.
// It is implemented by leadership.FormerCluster.
type FormerCluster interface {
	Observe(o replica.View)
	Poll()
}

// Peers reports the progress of the other members. It is implemented by peer.Monitor.
type Peers interface {
	CheckHolds(id string) error
	FetchAll(ctx context.Context, ids []string) ([]peer.Progress, []error)
	FetchProgress(ctx context.Context, id string) (its peer.Progress, err error)
	Progress() peer.Progress
}

// Proposer appends entries to the log. It is implemented by write.Proposer.
type Proposer interface {
	ProposeSystem(ctx context.Context, cmds ...entry.Command) error
}

// Reader provides read barriers. It is implemented by read.Reader.
type Reader interface {
	FollowerBarrier(ctx context.Context) (now int64, err error)
	LeaderBarrier(ctx context.Context) (now int64, err error)
}

// Leadership reports who leads and whether this node may serve.
// It is implemented by leadership.Tracker.
type Leadership interface {
	AtLeader(ctx context.Context, req rpc.Request, local func(context.Context) error) error
	AwaitServing(ctx context.Context) error
	CheckRemoved() error
	Leader() (m system.Member, self, ok bool)
	Serving() (term uint64, ok bool)
	View() replica.View
}

// Transferer transfers leadership. It is implemented by leadership.Transferer.
type Transferer interface {
	TransferTo(ctx context.Context, id string) error
}
