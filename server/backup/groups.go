package backup

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/server/internal/shard/cut"
)

// GroupsError means that a backup cannot include all groups of a sharded cluster.
type GroupsError struct{ reason error }

// Error returns the text without an error code. The reason is not wrapped, so that another group's
// ErrNoLeader is not mistaken for this group's.
func (e *GroupsError) Error() string { return fmt.Sprintf("cannot back up all groups: %v", e.reason) }

// Reply returns the error for a RESP client.
func (e *GroupsError) Reply() resp.Error { return resp.Error("CLUSTERDOWN " + e.Error()) }

// ServeGroups lets s take, and contribute to, backups of a sharded cluster. It must be called before first
// use. hold is cut.Leader.Hold.
func (s *Source) ServeGroups(calls api.GroupCalls, hold func(context.Context) error) {
	s.groups = calls
	l := &cut.Leader{
		Machine: s.Machine, Barrier: s.Cluster.FollowerBarrier, CatchUp: s.awaitCurrent,
		Hold: hold, Pace: s.Paced, MaxParts: MaxConcurrent,
	}
	l.Serve(calls)
}

// takeGroups is Take for a sharded cluster. It takes over the caller's slot.
func (s *Source) takeGroups(ctx context.Context, o Options) (*Backup, error) {
	var c *cut.Cut
	err := errors.New("this server is not connected to them")
	if s.groups != nil {
		c, err = cut.Take(ctx, s.groups, s.Machine)
	}
	if err != nil {
		<-s.slots
		return nil, &GroupsError{err}
	}
	b := &Backup{write: c.Write, release: sync.OnceFunc(func() { c.Close(); <-s.slots })}
	b.Cluster, b.Index, b.Time, b.Groups = c.Cluster, c.Index, c.Time, c.Groups()
	b.Indexes, b.NodeKey = c.Indexes, s.Keys.Primary()
	content, err := c.Prepare(ctx, o.For, o.Users, s.originFields(b.Time))
	switch {
	case err != nil:
		b.Release()
		return nil, &GroupsError{err}
	case content.Refused != nil:
		b.Release()
		return nil, content.Refused
	case content.Dropped != nil && !o.DropFieldExpiry:
		b.Release()
		return nil, content.Dropped
	}
	b.describe(content, o.For)
	return b, nil
}
