// Package router runs a plain client's commands in the groups that own their slots. It sends them through tunnels to
// routed sessions, which are ordinary sessions on a node of that group, and resends those that had no effect. It also
// splits commands by slot, covers the whole keyspace, and relays the other groups' invalidations and notifications.
//
// The package does not dispatch or authorize commands, and knows nothing about Raft. See DESIGN.md.
package router

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/server/conn"
	"github.com/raftkv/raftkv/server/internal/tunnel"
)

// Config configures a Router.
type Config struct {
	// Tunnels may be nil if the cluster cannot be sharded.
	Tunnels api.Tunnels
	// Loopback opens a tunnel to this node.
	Loopback func() *tunnel.Link
	// Shards returns the sharding state, which may be nil. It must not block.
	Shards func() *shard.State
	// HoldMoves is as in api.Groups.
	HoldMoves func(api.HoldKind)
	// Buffers is the memory that replies are reserved on.
	Buffers *conn.BufferMemory
	// Wait is how long a command waits for a reachable node, and for a slot that is moving.
	Wait time.Duration
	Log  *slog.Logger
}

// A Router holds a node's connections to the groups. It does nothing until a client needs it. It is safe for
// concurrent use.
type Router struct {
	Config
	ctx   context.Context // canceled by Close
	stop  context.CancelFunc
	stats struct{ routed, split, resent atomic.Int64 }

	mu       sync.Mutex
	groups   map[string]*group // guarded by mu
	loopback *tunnel.Link      // guarded by mu; nil until it is needed
}

// New returns a Router.
func New(cfg Config) *Router {
	r := &Router{Config: cfg, groups: make(map[string]*group)}
	r.ctx, r.stop = context.WithCancel(context.Background())
	return r
}

// Close ends all connections to other groups.
func (r *Router) Close() { r.stop() }

// Stats counts a node's routing since it started.
type Stats struct {
	Routed int64 // commands and transactions that were sent to routed sessions
	Split  int64 // those among them that were split by slot
	Resent int64 // repeated requests, after a slot had moved or a node had failed
}

// Stats returns the counters.
func (r *Router) Stats() Stats {
	return Stats{r.stats.routed.Load(), r.stats.split.Load(), r.stats.resent.Load()}
}

// state returns the sharding state. In a cluster that was never sharded, the home group owns all slots.
func (r *Router) state() *shard.State {
	if s := r.Shards(); s != nil {
		return s
	}
	return unsharded()
}

var unsharded = sync.OnceValue(func() *shard.State { return shard.Initial("") })

// link returns the tunnel that serves a group's commands now, or nil. changed is closed when it is worth asking again.
func (r *Router) link(name string) (l *tunnel.Link, changed <-chan struct{}) {
	own := name == r.state().Self
	r.mu.Lock()
	defer r.mu.Unlock()
	if own {
		if r.loopback == nil || r.loopback.Closed() && r.ctx.Err() == nil {
			r.loopback = r.Loopback()
		}
		return r.loopback, nil
	}
	g := r.groups[name]
	if g == nil {
		g = newGroup(r, name)
		r.groups[name] = g
		go g.watch()
	}
	g.wanted = true
	if g.chosen == nil || g.chosen.Closed() {
		return nil, g.changed
	}
	return g.chosen, g.changed
}

// giveUpAt returns when to stop waiting for a group, which is at most latest. Commands do not wait for a group that has been
// down for long, because they would hold up the rest of their pipelines.
func (r *Router) giveUpAt(name string, latest time.Time) time.Time {
	r.mu.Lock()
	defer r.mu.Unlock()
	if g := r.groups[name]; g != nil && !g.down.IsZero() {
		return earlier(latest, g.down.Add(r.Wait))
	}
	return latest
}

// earlier returns the earlier of two times. If other is zero, it returns t.
func earlier(t, other time.Time) time.Time {
	if !other.IsZero() && other.Before(t) {
		return other
	}
	return t
}

// awaitLink is like link, but waits until the deadline for a node that answers.
func (r *Router) awaitLink(ctx context.Context, name string, deadline time.Time) *tunnel.Link {
	for {
		l, changed := r.link(name)
		if l != nil || !wait(ctx, changed, time.Until(deadline)) {
			return l
		}
	}
}

// replaces reports whether a group is served through another link than failed, once its nodes have been probed again.
func (r *Router) replaces(ctx context.Context, name string, failed *tunnel.Link) bool {
	for range 2 { // the round in progress may have begun before the failure
		l, changed := r.link(name)
		if l != failed || changed == nil {
			return l != failed
		}
		r.reportFailure(name, failed)
		wait(ctx, changed, 3*probeTimeout)
	}
	l, _ := r.link(name)
	return l != failed
}

// reportFailure makes a group's commands go to another node than that of l, if there is a healthy one. It does not wait.
func (r *Router) reportFailure(name string, l *tunnel.Link) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if g := r.groups[name]; g != nil && g.chosen == l {
		g.failed = l
		signal(g.recheck)
	}
}

// wait reports whether c became ready within the timeout, and before ctx was done.
func wait(ctx context.Context, c <-chan struct{}, timeout time.Duration) bool {
	if timeout <= 0 {
		return false
	}
	t := time.NewTimer(timeout)
	defer t.Stop()
	select {
	case <-c:
		return true
	case <-t.C:
	case <-ctx.Done():
	}
	return false
}

// signal makes a channel of capacity 1 ready.
func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
