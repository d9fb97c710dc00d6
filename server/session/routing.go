package session

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/fsm/shard/guard"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/internal/acl"
	"github.com/raftkv/raftkv/server/internal/notify"
	"github.com/raftkv/raftkv/server/internal/pubsub"
	"github.com/raftkv/raftkv/server/internal/router"
	"github.com/raftkv/raftkv/server/internal/tracking"
	"github.com/raftkv/raftkv/server/internal/tunnel"
)

// This file is a plain client's side of routing between groups, apart from the data commands with keys, which the batch
// routes. routed.go is the other side.

const errKeyspaceInMulti resp.Error = "ERR with several groups, a transaction stays within one slot, and cannot use all keys"

// messagesTimeout is how long a feed of messages stays at a node that has no leader, if another node has one. It
// outlasts an election.
const messagesTimeout = 5 * time.Second

// initRouter creates the router and its feeds. It connects to nothing yet.
func (sh *Shared) initRouter() {
	sh.TunnelListener, sh.source.Listen = tunnel.NewListener(), sh.Machine.Listen
	sh.Router = router.New(router.Config{
		Tunnels: sh.Tunnels, Loopback: sh.TunnelListener.Loopback, Shards: sh.routeConfig.ShardState, Buffers: &sh.buffers,
		HoldMoves: func(kind api.HoldKind) { sh.Groups.HoldMoves(kind) }, Wait: sh.routeConfig.Wait(), Log: sh.Log,
	})
	sh.changes = sh.Router.NewFeeds(router.FeedConfig{
		Kind: router.Changes, Timeout: tracking.StaleTimeout, Needed: sh.Tracking.Active, Deliver: sh.onRelayedEvent,
		Gap: func(string) { sh.Tracking.FlushAll() },
	})
	sh.messages = sh.Router.NewFeeds(router.FeedConfig{
		Kind: router.Messages, Timeout: messagesTimeout, Needed: func() bool { return sh.PubSub.Clients() > 0 }, Deliver: sh.onRelayedEvent,
		Watch: sh.PubSub.Watch, Needs: sh.groupNeeds,
		Gap: func(group string) {
			sh.Log.Warn("the feed of another group's keyspace notifications and shard messages was interrupted", "group", group)
			sh.loseGroup(group)
		},
	})
	sh.Machine.OnShards(func(_, _ *shard.State) {
		sh.changes.GroupsChanged()
		sh.messages.GroupsChanged()
	})
}

// onRelayedEvent passes an event of another group to this node's clients.
func (sh *Shared) onRelayedEvent(e router.Event) {
	switch e.Kind {
	case router.KeyChanged:
		sh.Tracking.Invalidate(e.Name, e.Client)
	case router.AllChanged:
		sh.Tracking.FlushAll()
	case router.Notification:
		sh.PubSub.DeliverRelayed(e.Name, e.Payload)
	case router.ShardMessage:
		sh.PubSub.DeliverShard(e.Name, e.Payload, 0)
	case router.MessagesLost:
		kind, _ := strconv.Atoi(string(e.Payload))
		sh.closeSubscribers(causeRelayed, sh.PubSub.DropRelayed(pubsub.Kind(kind), e.Name))
	}
}

// groupNeeds implements router.FeedConfig.Needs. Every group knows of all shard channels, because their slots may move.
func (sh *Shared) groupNeeds(group string, s api.Subscription) (report, await bool) {
	if s.Kind == pubsub.Shard {
		return true, sh.ownsChannel(group, s.Name)
	}
	report = notify.MayMatch(s.Kind, s.Name)
	return report, report
}

// ownsChannel reports whether a group owns the slot of a shard channel. It never blocks.
func (sh *Shared) ownsChannel(group, channel string) bool {
	state := sh.Machine.Shards()
	return state.Sharded() && state.Owners.At(resp.Slot(channel)).Group == group
}

// HandOverFeeds is router.Source.HandOver.
func (sh *Shared) HandOverFeeds(ctx context.Context) { sh.source.HandOver(ctx) }

// HasFollowers reports whether a router of another group wants this group's notifications and shard messages.
func (sh *Shared) HasFollowers() bool { return sh.source.Messages.Active() }

// routesKeys reports whether the client's keys may be in other groups.
func (s *Session) routesKeys() bool { return s.ShardState().Sharded() && s.Routes() }

// spansGroups reports whether a command involves all groups once there are several, so that no transaction can hold it.
func (s *Session) spansGroups(decl *spec.Command) bool {
	return guard.RunsAtHome(decl) || decl.Gathers || decl.Group == spec.Search && !decl.HasKeys() || s.IsPlain() && router.CoversKeyspace(decl)
}

// awaitReplay runs a read barrier if a plain client's command would otherwise be refused, redirected or confined to one
// group. After a restart the node has the settings of its snapshot, which may be from before the cluster was sharded.
func (s *Session) awaitReplay(c *call) error {
	if !s.IsPlain() || s.shared.Groups == nil || s.Level().Kind == api.Unbounded && c.decl.Kind != spec.Write {
		return nil
	}
	if !s.mayBeMisrouted(c) {
		return nil
	}
	return s.batch.AwaitCurrent()
}

func (s *Session) mayBeMisrouted(c *call) bool {
	var scope spec.Scope
	switch {
	case router.CoversKeyspace(c.decl), c.decl.Gathers:
		return !s.routesKeys()
	case s.ShardState() != nil && !s.Routes():
		return scope.Add(c.decl, c.args) != nil || scope.Keyed
	}
	return c.decl.SplitsBySlot && !s.SplitsCrossSlot() && scope.Add(c.decl, c.args) != nil
}

// routePlain is the part of the route stage for a client that sees all groups as one Redis.
func (s *Session) routePlain(c *call) error {
	switch {
	case s.routesKeys() && router.CoversKeyspace(c.decl):
		if s.txn != nil {
			return errKeyspaceInMulti
		}
		c.cmd = &Command{Command: *c.decl, Run: runOnAllGroups}
	case s.routesKeys() || s.routed != nil:
		s.supplyScript(c)
	}
	return nil
}

func runOnAllGroups(s *Session, args [][]byte, w *resp.Writer) error {
	err := s.batch.UseRouter(nil, func(ctx context.Context, c *router.Client, caller router.Caller) error {
		return c.Keyspace(ctx, caller, args, w)
	})
	if decl := s.shared.Catalog.Find(args); decl == nil || !decl.IsFlush() {
		return err
	}
	if _, isReply := errors.AsType[resp.Error](err); err != nil && !isReply {
		s.batch.Refusal = err // a client that repeats the flush must not delete the pipeline's later writes
	}
	if s.shared.Tracking.Active() {
		s.shared.Tracking.FlushAll()
		s.shared.Tracking.Sync()
	}
	return err
}

// supplyScript turns an EVALSHA whose script this group lacks into an EVAL, if another group has the script.
func (s *Session) supplyScript(c *call) {
	decl, skip := c.decl.Bare()
	if !strings.HasPrefix(decl.Name, "EVALSHA") || !s.ShardState().Sharded() {
		return
	}
	name := c.args[skip+1]
	if _, cached := s.shared.Machine.ScriptText(name); cached {
		return
	}
	if key, keyed := spec.FirstKey(c.decl, c.args); keyed && s.CheckSlot(resp.Slot(key)) != nil {
		return // the slot's group looks for it
	}
	s.batch.Flush() // an earlier command may bring the script
	text, found := s.shared.Machine.ScriptText(name)
	if !found {
		_ = s.batch.UseRouter(nil, func(ctx context.Context, c *router.Client, caller router.Caller) error {
			text, found = c.FindScript(ctx, caller, name)
			return nil
		})
	}
	if !found {
		return
	}
	args := slices.Clone(c.args)
	args[skip], args[skip+1] = []byte(strings.Replace(decl.Name, "SHA", "", 1)), text
	if eval, err := s.shared.Machine.Lookup(args); err == nil && s.Account().Check(eval, args).Reason == acl.Allowed {
		c.args, c.decl, s.args = args, eval, args
	}
}

// watchElsewhere implements WATCH for the keys of another group.
func (s *Session) watchElsewhere(keys [][]byte) (versions []uint64, err error) {
	err = s.batch.UseRouter(keys[0], func(ctx context.Context, c *router.Client, caller router.Caller) error {
		versions, err = c.Watch(ctx, caller, keys)
		return err
	})
	return versions, err
}

// publishElsewhere implements SPUBLISH for a channel of another group.
func (s *Session) publishElsewhere(args [][]byte) (receivers int, err error) {
	err = s.batch.UseRouter(args[1], func(ctx context.Context, c *router.Client, caller router.Caller) error {
		receivers, err = c.Publish(ctx, caller, args)
		return err
	})
	return receivers + s.shared.PubSub.Subscribers(pubsub.Shard, args[1]), err
}

// followMessages records a new subscription for confirmSubscriptions.
func (s *Session) followMessages(k pubsub.Kind, name []byte) {
	s.unconfirmed = true
	s.needsFeeds = s.needsFeeds || s.IsPlain() && (k == pubsub.Shard || notify.MayMatch(k, string(name)))
}

// startContext returns the context in which the client waits for feeds to start. EXEC must not wait.
func (s *Session) startContext() context.Context {
	if !s.executing {
		return s.ctx
	}
	ctx, cancel := context.WithCancel(s.ctx)
	cancel()
	return ctx
}

// ErrOneGroup is returned by AllDatabases if this node's own statistics cover what the client sees.
var ErrOneGroup = errors.New("the client sees one group")

// AllDatabases returns the statistics of the databases over all groups.
func (s *Session) AllDatabases() (databases []fsm.DBStats, err error) {
	if !s.routesKeys() || s.nodeOnly {
		return nil, ErrOneGroup
	}
	refused := s.batch.UseRouter(nil, func(ctx context.Context, c *router.Client, caller router.Caller) error {
		databases, err = c.Databases(ctx, caller)
		return nil // INFO still succeeds
	})
	return databases, errors.Join(refused, err)
}
