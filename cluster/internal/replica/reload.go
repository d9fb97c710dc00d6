package replica

import (
	"context"
	"runtime"
	"time"

	"github.com/raftkv/raftkv/cluster/sys/sleep"
	"github.com/raftkv/raftkv/fsm"
)

// revokeTimeout is how long Reload waits for open snapshots to be released. The owner of a snapshot
// may be blocked on a slow client, or on hashicorp/raft's main loop, which waits for Reload.
const revokeTimeout = 2 * time.Second

// Reload frees the Machine's data and replaces its state with the one that load puts into an empty
// Machine. Only the applier may call it, and only with input that it has validated: after an error
// the node has no state and must exit.
func (s *State) Reload(ctx context.Context, load func(*fsm.Machine) error) error {
	s.Reloading.Store(true)
	ctx, cancel := context.WithTimeout(ctx, revokeTimeout)
	defer cancel()
	for s.Machine.RevokeSnapshots() > 0 && ctx.Err() == nil {
		sleep.For(ctx, RetryInterval)
	}
	err := s.Machine.Reload(func() (*fsm.Machine, error) {
		// Without a collection, the heap would keep growing toward the goal set for the old state.
		// The second cycle frees whatever sync.Pools refer to.
		runtime.GC()
		runtime.GC()
		fresh := s.Machine.NewEmpty()
		return fresh, load(fresh)
	})
	if err != nil {
		s.Applied.Broken.Store(true)
		return err
	}
	s.Reloading.Store(false)
	return nil
}
