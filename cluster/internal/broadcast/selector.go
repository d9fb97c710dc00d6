package broadcast

import (
	"context"
	"slices"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/internal/task"
	"github.com/raftkv/raftkv/cluster/sys/sleep"
	"github.com/raftkv/raftkv/fsm/shard"
)

// The delay between attempts to join the same leader of the home group doubles within these bounds.
const (
	minRejoinDelay = 10 * time.Millisecond
	maxRejoinDelay = 500 * time.Millisecond
)

// HomeLeader identifies the leader of the home group in one term.
type HomeLeader struct {
	Cluster, ID string // the group's UUID and the node's ID
	Addr        string // Raft address
	Term        uint64
}

// A Selector selects the sequencer for each message. The leader of this node's group sequences shard
// channels, and the leader of the home group sequences all other channels. A node outside the home
// group therefore has a second Hub, which only ever follows.
type Selector struct {
	// Local connects the members of this node's group. The caller makes it lead or follow.
	Local *Hub

	home    *Hub
	shards  func() *shard.State
	changed task.Signal
}

// NewSelector returns a Selector whose second Hub shares the callbacks of local. shards returns the
// current sharding state, which may be nil, without blocking.
func NewSelector(local *Hub, shards func() *shard.State) *Selector {
	sel := &Selector{Local: local, shards: shards}
	sel.home = New(Options{
		Deliver:   func(ms []api.Message) { local.Deliver(ms) },
		Listening: func() bool { return local.Listening() },
		Watch:     func(w api.SubscriptionWatcher) func() { return local.watch(w) },
		Gap: func(gap api.Gap) {
			if local.Gap != nil {
				local.Gap(gap)
			}
		},
		QueueLimit: func() int { return local.QueueLimit() },
		Alive:      func(id string) bool { return sel.ForeignAlive(foreignID(shard.Home, id)) },
		Timeout:    local.Timeout, Log: local.Log,
	})
	sel.home.foreign = true
	sel.home.carries = func(k api.SubscriptionKind) bool { return k < api.ShardSubscription }
	local.carries = func(k api.SubscriptionKind) bool { return k >= api.ShardSubscription || shards().IsHome() }
	return sel
}

// ShardsChanged must be called after each change to the sharding state. It never blocks.
func (sel *Selector) ShardsChanged() { sel.changed.Broadcast() }

// Publish is like Hub.Publish. Either all messages or none must be for shard channels.
func (sel *Selector) Publish(ctx context.Context, ms []api.Message) error {
	s := sel.shards()
	if s != nil && s.Status == shard.Retired {
		return api.ErrRemoved
	}
	return sel.hub(s, len(ms) == 0 || ms[0].Shard).Publish(ctx, ms)
}

// Post is like Hub.Post.
func (sel *Selector) Post(m api.Message) { sel.hub(sel.shards(), m.Shard).Post(m) }

// Listen is like Hub.Listen, for a new subscription of kind k.
func (sel *Selector) Listen(ctx context.Context, k api.SubscriptionKind) {
	sel.hub(sel.shards(), k == api.ShardSubscription).Listen(ctx)
}

func (sel *Selector) hub(s *shard.State, shardChannel bool) *Hub {
	if shardChannel || s.IsHome() {
		return sel.Local
	}
	return sel.home
}

// BeginEntry is like Hub.BeginEntry. No leader knows the subscribers of other groups, so a sharded
// cluster may always have some.
func (sel *Selector) BeginEntry(done <-chan struct{}) (subscribers bool) {
	return sel.shards().Sharded() || sel.Local.BeginEntry(done)
}

// CountReceivers is like Hub.CountReceivers. With several groups it returns nil, because a group does not know the
// subscribers of the others.
func (sel *Selector) CountReceivers(names [][]byte, done <-chan struct{}) (channel, shard []int) {
	if sel.shards().Sharded() {
		return nil, nil
	}
	return sel.Local.CountReceivers(names, done)
}

// Lead is like Hub.Lead. The leader of the home group also expects the live nodes of the other groups.
func (sel *Selector) Lead(term uint64, isLeader func() bool, members []string) {
	if sel.shards().IsHome() {
		members = slices.Concat(members, sel.liveForeignNodes())
	}
	sel.Local.Lead(term, isLeader, members)
}

// ForeignAlive implements Options.Alive for the nodes of other groups. A group without a leader cannot
// report that its nodes are down, so they get the full grace period.
func (sel *Selector) ForeignAlive(id string) bool { return slices.Contains(sel.liveForeignNodes(), id) }

// liveForeignNodes returns the nodes of other groups that their leaders have not reported as down.
func (sel *Selector) liveForeignNodes() (ids []string) {
	if s := sel.shards(); s.Sharded() {
		for _, p := range s.Peers {
			for _, n := range p.Nodes {
				if !n.Down {
					ids = append(ids, foreignID(p.Name, n.ID))
				}
			}
		}
	}
	return ids
}

// foreignFeed is the feed of a follower in another group.
type foreignFeed struct {
	Feed
	group string
}

func (f *foreignFeed) ID() string { return foreignID(f.group, f.Feed.ID()) }

func foreignID(group, node string) string { return group + "/" + node }

func isForeign(f Feed) bool {
	_, foreign := f.(*foreignFeed)
	return foreign
}

// AcceptForeign serves the feed of a node in the group with the given UUID, for as long as the
// directory lists that group. Only the home group accepts such feeds.
func (sel *Selector) AcceptForeign(f Feed, cluster string) {
	group := sel.groupName(cluster)
	if group == "" {
		f.Close()
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	go func() {
		defer cancel()
		sel.Local.Accept(&foreignFeed{f, group})
	}()
	_ = sel.changed.Until(ctx, func() bool { return sel.groupName(cluster) != group })
	f.Close()
	<-ctx.Done()
}

// groupName returns the name of the group with the given UUID, or "" if it may not follow this node.
func (sel *Selector) groupName(cluster string) string {
	if s := sel.shards(); s.Sharded() && s.IsHome() {
		for _, g := range s.Groups {
			if g.ID == cluster && g.Name != shard.Home {
				return g.Name
			}
		}
	}
	return ""
}

// A Dialer opens a feed that the leader passes to AcceptForeign.
type Dialer func(context.Context, HomeLeader) (Feed, error)

// FollowHome keeps a node outside the home group connected to that group's leader until ctx is done. The
// replicated state names the leader, and the term there never decreases, so no message of a deposed leader
// is delivered after a message of the next leader.
func (sel *Selector) FollowHome(ctx context.Context, dial Dialer) {
	for ctx.Err() == nil {
		leader := sel.homeLeader()
		termCtx, endTerm := context.WithCancel(ctx)
		ended := make(chan struct{})
		go func() {
			defer close(ended)
			if leader.Addr != "" {
				sel.follow(termCtx, leader, dial, func(f Feed) { sel.drain(ctx, f) })
			}
		}()
		_ = sel.changed.Until(ctx, func() bool { return sel.homeLeader() != leader })
		endTerm()
		<-ended
	}
}

// homeLeader returns the leader that the second Hub should follow, or the zero value.
func (sel *Selector) homeLeader() HomeLeader {
	s := sel.shards()
	if s.IsHome() || s.Status == shard.Retired {
		return HomeLeader{}
	}
	p, _ := s.Peer(shard.Home)
	n, _ := s.LeaderOf(shard.Home)
	return HomeLeader{Cluster: p.ID, ID: n.ID, Addr: n.Raft, Term: p.Term}
}

// follow joins leader, and rejoins after every failure, until ctx is done. It then passes an open feed to drain.
func (sel *Selector) follow(ctx context.Context, leader HomeLeader, dial Dialer, drain func(Feed)) {
	for backoff := sleep.NewBackoff(minRejoinDelay, maxRejoinDelay); ctx.Err() == nil; backoff.Wait(ctx) {
		f, err := dial(ctx, leader)
		if err == nil {
			stop := context.AfterFunc(ctx, func() { drain(f) })
			err = sel.home.Follow(f, leader.Term)
			stop()
		}
		if err == nil {
			backoff.Reset()
		} else {
			sel.home.Log.Debug("cannot join the pub/sub feed of the home group", "leader", leader.ID, "error", err)
		}
	}
}

// drain is like Hub.Drain, but closes a feed that has not joined at once, because it has nothing to drain.
func (sel *Selector) drain(ctx context.Context, f Feed) {
	sel.home.mu.Lock()
	joined := sel.home.uplink != nil
	sel.home.mu.Unlock()
	if joined {
		sel.home.Drain(ctx, f)
	} else {
		f.Close()
	}
}
