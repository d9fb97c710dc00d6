//go:build linux

package peers

import (
	"context"
	"errors"
	"time"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// AddGroup adds g, whose nodes were started with --group name, to the home group r. It returns once the
// slots are balanced. The sources keep no copies, so that their memory can be measured at once.
func (r *Raft) AddGroup(ctx context.Context, name string, g *Raft) error {
	addr, err := r.Addr(ctx)
	if err != nil {
		return err
	}
	for _, args := range [][]any{{"CONFIG", "SET", "cross-slot", "refuse", "move-retention", 0}, {"RAFT.GROUP", "ADD", name, g.addrs[0].raft}} {
		if err := r.do(ctx, addr, args...).Err(); err != nil {
			return err
		}
	}
	return r.await(ctx, commandTimeout, func() error {
		time.Sleep(50 * time.Millisecond) // each poll involves all leaders
		groups, err := r.Groups(ctx)
		return errors.Join(err, proc.Balanced(groups))
	})
}

// Groups runs RAFT.GROUP LIST at the leader.
func (r *Raft) Groups(ctx context.Context) ([]proc.Group, error) {
	addr, err := r.Addr(ctx)
	if err != nil {
		return nil, err
	}
	reply, err := r.do(ctx, addr, "RAFT.GROUP", "LIST").Result()
	if err != nil {
		return nil, err
	}
	return proc.ParseGroups(reply)
}
