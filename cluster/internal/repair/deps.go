package repair

import (
	"context"

	"github.com/raftkv/raftkv/cluster/internal/rpc"
	"github.com/raftkv/raftkv/cluster/logstore"
)

// Lifecycle rewrites the node's identity file. It is implemented by membership.Lifecycle.
type Lifecycle interface {
	RewriteIdentity() (tried bool, err error)
}

// Outbox controls this node's pending proposals. It is implemented by write.Outbox.
type Outbox interface {
	AbortInflight()
	Seal()
}

// Proposer appends entries to the log. It is implemented by write.Proposer.
type Proposer interface {
	ProposeMarker(ctx context.Context, nonce string, rebuild string) error
}

// Reclaimer frees disk space for a copy of the state. It is implemented by snapshot.Reclaimer.
type Reclaimer interface {
	Reclaim(ctx context.Context, size int64) error
	PrepareLoad(snaps *logstore.Snapshots)
}

// Snapshotter writes snapshots. It is implemented by snapshot.Snapshotter.
type Snapshotter interface {
	BackingOff() bool
	Write(ctx context.Context, trailing uint64) error
}

// Leadership reports who leads and whether this node may serve.
// It is implemented by leadership.Tracker.
type Leadership interface {
	CallLeader(ctx context.Context, req rpc.Request, local func(context.Context) error) error
	CheckRemoved() error
	Serving() (term uint64, ok bool)
}

// Transferer transfers leadership. It is implemented by leadership.Transferer.
type Transferer interface {
	TransferTo(ctx context.Context, id string) error
}
