package promotion

import (
	"context"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/internal/rpc"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/system"
)

// Groups describes the groups of a sharded cluster. It is implemented by groups.Coordinator.
type Groups interface {
	Contacts() []api.GroupContact
	Losses() []string
	Serving(ctx context.Context) (names []string)
}

// Leadership reports who leads. It is implemented by leadership.Tracker.
type Leadership interface {
	AtLeader(ctx context.Context, req rpc.Request, local func(context.Context) error) error
	Leader() (m system.Member, self, ok bool)
	Serving() (term uint64, ok bool)
}

// Lifecycle changes the state of the data directory. It is implemented by membership.Lifecycle.
type Lifecycle interface {
	Retire(successor datadir.Successor) error
}

// Proposer appends entries to the log. It is implemented by write.Proposer.
type Proposer interface {
	ProposeSystem(ctx context.Context, cmds ...entry.Command) error
}
