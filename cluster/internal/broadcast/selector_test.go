package broadcast

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/shard"
)

// groupNode is a node of a cluster with two groups, whose UUIDs are their names: home has node1 and
// node2, and b has another node1.
type groupNode struct {
	*node
	selector *Selector
	state    atomic.Pointer[shard.State]
	full     atomic.Bool // the leader cannot queue more for this node
}

type boundedFeed struct {
	Feed
	full *atomic.Bool
}

func (f boundedFeed) Send(code uint8, body []byte) error {
	if f.full.Load() {
		return errors.New("full")
	}
	return f.Feed.Send(code, body)
}

func announce(group, leader string, term uint64) []shard.Peer {
	return []shard.Peer{{Name: group, ID: group, Term: term, Leader: leader, Nodes: []shard.Node{{ID: leader, Raft: leader}}}}
}

func newGroupNode(t *testing.T, group, id, otherGroup string) *groupNode {
	n := &groupNode{node: newNode(t, id)}
	s := &shard.State{Self: group, Status: shard.Active}
	s.Groups, s.Peers = []shard.Group{{Name: "b", ID: "b"}, {Name: shard.Home, ID: shard.Home}}, announce(otherGroup, "node1", 1)
	n.state.Store(s)
	n.Watch = func(w api.SubscriptionWatcher) (stop func()) {
		w.Changed(api.Subscription{Kind: api.PatternSubscription, Name: "*", Clients: 1})
		return func() {}
	}
	n.selector = NewSelector(n.Hub, n.state.Load)
	n.Alive = n.selector.ForeignAlive
	return n
}

func (n *groupNode) update(change func(*shard.State)) {
	s := *n.state.Load()
	change(&s)
	n.state.Store(&s)
	n.selector.ShardsChanged()
	synctest.Wait()
}

func (n *groupNode) send(channel string, shardChannel bool, want error) {
	n.t.Helper()
	if err := n.selector.Publish(n.t.Context(), []api.Message{{Channel: []byte(channel), Shard: shardChannel}}); !errors.Is(err, want) {
		n.t.Errorf("Publish(%s) = %v, want %v", channel, err, want)
	}
}

// withGroups runs f with node1 leading in both groups.
func withGroups(t *testing.T, f func(t *testing.T, home1, home2, b *groupNode)) {
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(time.Second) }) // feeds drain on the simulated clock
		home := map[string]*groupNode{"node1": newGroupNode(t, shard.Home, "node1", "b"), "node2": newGroupNode(t, shard.Home, "node2", "b")}
		b := newGroupNode(t, "b", "node1", shard.Home)
		home["node1"].selector.Lead(1, always, nil)
		b.selector.Lead(1, always, nil)
		go b.selector.FollowHome(t.Context(), func(_ context.Context, l HomeLeader) (Feed, error) {
			ours, theirs := feed(b.id, l.ID)
			go home[l.Addr].selector.AcceptForeign(boundedFeed{theirs, &b.full}, "b")
			return ours, nil
		})
		synctest.Wait()
		f(t, home["node1"], home["node2"], b)
	})
}

func TestOnlyShardChannelsStayInTheirGroup(t *testing.T) {
	withGroups(t, func(t *testing.T, home, _, b *groupNode) {
		home.Drop(func(string) bool { return true }) // concerns only members
		home.send("1", false, nil)
		home.send("home", true, nil)
		b.selector.Post(api.Message{Channel: []byte("2")})
		b.send("3", false, nil)
		b.send("b", true, nil)
		home.want(t, "1=/0", "home=/0", "2=/0", "3=/0")
		b.want(t, "1=/0", "2=/0", "3=/0", "b=/0")
	})
}

func TestOtherGroupsMissNothingWhenTheHomeLeaderChanges(t *testing.T) {
	withGroups(t, func(t *testing.T, old, next, b *groupNode) {
		old.StepDown()
		b.selector.Post(api.Message{Channel: []byte("2")})
		next.selector.Lead(2, always, nil)
		next.selector.Post(api.Message{Channel: []byte("1")})
		time.Sleep(maxGrace / 2)
		b.update(func(s *shard.State) { s.Peers = announce(shard.Home, "node2", 2) })
		next.want(t, "1=/0", "2=/0")
		b.want(t, "1=/0", "2=/0")
	})
}

func TestShardChannelsNeedNoHome(t *testing.T) {
	withGroups(t, func(t *testing.T, home, _, b *groupNode) {
		home.StepDown()
		began := time.Now()
		b.selector.Listen(t.Context(), api.ShardSubscription)
		b.send("b", true, nil)
		if waited := time.Since(began); waited != 0 {
			t.Errorf("waited %v for the home group", waited)
		}
		b.selector.Post(api.Message{Channel: []byte("expires")})
		time.Sleep(time.Second)
		b.send("fails", false, api.ErrNoLeader)
		home.selector.Lead(1, always, nil)
		b.send("1", false, nil)
		b.want(t, "b=/0", "1=/0")
	})
}

func TestSlowGroupIsDroppedAndRejoins(t *testing.T) {
	withGroups(t, func(t *testing.T, home, _, b *groupNode) {
		b.full.Store(true)
		home.send("1", false, nil)
		b.full.Store(false)
		time.Sleep(maxRejoinDelay)
		home.send("2", false, nil)
		home.want(t, "1=/0", "2=/0")
		b.want(t, "2=/0")
	})
}

func TestRemovedGroupIsDisconnected(t *testing.T) {
	withGroups(t, func(t *testing.T, home, _, b *groupNode) {
		home.update(func(s *shard.State) { s.Put(shard.Group{Name: "b", ID: "replacement"}) })
		home.send("1", false, nil)
		b.send("2", false, api.ErrNoLeader)
		b.update(func(s *shard.State) { s.Status = shard.Retired })
		b.send("3", false, api.ErrRemoved)
		home.want(t, "1=/0")
		b.want(t)
	})
}
