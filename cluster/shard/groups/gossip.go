package groups

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/sys/sleep"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/shard"
)

const (
	// gossipInterval is the mean time between the exchanges that an idle leader starts, however many groups
	// there are.
	gossipInterval = time.Second
	// announceInterval is the minimum time between two announcements to the same group.
	announceInterval = 50 * time.Millisecond
)

// gossip spreads the directory, and hints about owners and leaders.
type gossip struct {
	*messenger
	liveness liveness

	mu   sync.Mutex
	self shard.Peer // the last result of announcement; guarded by mu
}

// mapMessage is both the request and the response of topicMap.
type mapMessage struct {
	Revision uint64 // of the sender's directory
	// Map is complete if the receiver's directory is known to be older. Otherwise it describes only the
	// sender's group.
	Map shard.Map

	packed bool // selects the encoding
}

// MarshalJSON implements json.Marshaler.
func (m mapMessage) MarshalJSON() ([]byte, error) {
	var body any = m.Map
	if m.packed {
		body = m.Map.Packed()
	}
	return json.Marshal(struct {
		Revision uint64
		Map      any
	}{m.Revision, body})
}

// run keeps one goroutine per other group, so that a hung group does not delay the rest. It wakes them all
// when this group's members, slots or directory change.
func (g *gossip) run(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()
	wake := make(map[string]chan struct{})
	last, lastSeq := new(shard.State), uint64(0)
	g.await(ctx, func() bool {
		s, seq := g.state(), g.announcement().Seq
		news := seq != lastSeq || s.IsHome() && s.Revision != last.Revision || gained(last, s)
		last, lastSeq = s, seq
		for name, c := range wake {
			if _, ok := s.Group(name); !ok {
				close(c)
				delete(wake, name)
			} else if news && len(c) == 0 {
				c <- struct{}{}
			}
		}
		for _, group := range s.Groups {
			if group.Name != s.Self && wake[group.Name] == nil {
				c := make(chan struct{}, 1)
				wake[group.Name] = c
				wg.Go(func() { g.keepInformed(ctx, group.Name, c) })
			}
		}
		return false
	})
}

// gained reports whether the group has taken slots. Its losses are announced by the new owners.
func gained(before, after *shard.State) bool {
	return !after.Owners.Equal(before.Owners) && len(after.Owners.Changes(before.Owners).Of(after.Self)) > 0
}

// keepInformed exchanges maps with one group until wake is closed.
func (g *gossip) keepInformed(ctx context.Context, group string, wake <-chan struct{}) {
	defer g.liveness.record(group, true) // clear any failure, which no later exchange would do
	backoff := announceInterval
	for open := true; open && ctx.Err() == nil; {
		period := gossipInterval * time.Duration(max(len(g.state().Groups)-1, 1))
		if err := g.exchange(ctx, group); err == nil {
			backoff = announceInterval
		} else {
			g.Log.Debug("cannot exchange slot maps", "group", group, "error", err)
			if backoff = min(2*backoff, period); backoff == period && group != shard.Home {
				g.fetchHomeMap(ctx) // the group may have new addresses
			}
			period = backoff
		}
		sleep.For(ctx, announceInterval)
		select {
		case _, open = <-wake:
		case <-time.After(jitter(period)):
		case <-ctx.Done():
		}
	}
}

// jitter returns a random duration whose mean is d.
func jitter(d time.Duration) time.Duration { return d/2 + rand.N(d) }

// exchange runs one round of gossip with another group. Afterward both have the newer of their directories,
// and know each other's slots and members.
func (g *gossip) exchange(ctx context.Context, group string) error {
	return g.exchangeBy(ctx, g.callOnce, group)
}

func (g *gossip) exchangeBy(ctx context.Context, call api.CallFunc, group string) error {
	s := g.state()
	other, _ := s.Group(group)
	answer, err := topicMap.Call(ctx, call, group, g.message(other.ID, s.Revision))
	g.liveness.record(group, !errors.Is(err, api.ErrNoLeader) && !errors.Is(err, api.ErrUnknownOutcome))
	if err == nil && answer.Revision < s.Revision {
		answer, err = topicMap.Call(ctx, call, group, g.message(other.ID, answer.Revision))
	}
	if err != nil {
		return err
	}
	return g.learn(ctx, other, &answer)
}

// fetchHomeMap asks the home group for all its hints.
func (g *gossip) fetchHomeMap(ctx context.Context) {
	s := g.state()
	home, _ := s.Group(shard.Home)
	answer, err := topicMap.Call(ctx, g.callOnce, shard.Home, mapMessage{Map: shard.Map{Cluster: s.Cluster}})
	if err == nil {
		_ = g.learn(ctx, home, &answer) // the caller keeps retrying
	}
}

func (g *gossip) handleMap(ctx context.Context, h header, m mapMessage) (mapMessage, error) {
	if g.state().Has(h.From, h.FromID) {
		g.liveness.record(h.From, true)
	}
	err := g.learn(ctx, shard.Group{Name: h.From, ID: h.FromID}, &m)
	return g.message(h.FromID, m.Revision), err
}

// learn commits a message to this group's log if it contains anything new.
func (g *gossip) learn(ctx context.Context, from shard.Group, m *mapMessage) error {
	s := g.state()
	switch hasDirectory := m.Map.Revision > s.Revision; {
	case !m.Map.Owners.Valid(), s.Status != shard.Waiting && m.Map.Cluster != s.Cluster:
		return fmt.Errorf("group %s belongs to another cluster", s.Self)
	case !hasDirectory && (m.Revision > s.Revision || !s.Has(from.Name, from.ID)):
		return nil // the sender follows up with its directory, or finds out that it is not a member
	case s.Status == shard.Waiting:
		if self, _ := m.Map.Group(s.Self); self.Replacement { // it has none of its predecessor's keys; see recoveredOwners
			for _, r := range m.Map.Owners.Of(s.Self).Ranges() {
				m.Map.Owners = m.Map.Owners.Set(shard.Span{Slots: r, Assignment: shard.Assignment{Group: shard.Home}})
			}
		}
		return g.commit(ctx, shard.Step{Op: shard.Enroll, Map: m.Map})
	case s.IsNews(&m.Map):
		return g.commit(ctx, shard.Step{Op: shard.Learn, Map: m.Map})
	}
	return nil
}

// message returns the message for the group with a UUID, whose directory has the given revision.
func (g *gossip) message(id string, revision uint64) mapMessage {
	s := g.state()
	m := shard.Map{Cluster: s.Cluster, Owners: s.Owners.Of(s.Self)}
	if revision < s.Revision {
		m = s.Map
	}
	m.Peers = append(slices.Clip(m.Peers), g.announcement())
	return mapMessage{s.Revision, m, g.unpacks(id)}
}

// announcement describes this group's members. Its Seq increases whenever the description changes. A
// deposed leader repeats its last announcement, and receivers prefer the new leader's, which has a higher
// term.
func (g *gossip) announcement() shard.Peer {
	g.mu.Lock()
	defer g.mu.Unlock()
	term, serving := g.Replica.Serving()
	leader, self, _ := g.Replica.Leader()
	name, nodes := g.state().Self, g.nodes()
	if serving && self && (term != g.self.Term || name != g.self.Name || !slices.Equal(nodes, g.self.Nodes)) {
		g.self = shard.Peer{Name: name, ID: g.Machine.ClusterID(), Term: term, Seq: g.self.Seq + 1, Leader: leader.ID, Nodes: nodes}
	}
	return g.self
}

func (l *local) nodes() (nodes []shard.Node) {
	for _, m := range l.Replica.Members() {
		nodes = append(nodes, shard.Node{
			ID: m.ID, Raft: m.Raft, RESP: m.RESP, HTTP: m.HTTP, Outside: m.Ports.Outside, Down: !m.Alive,
			Distant: m.Distant && l.Machine.Version() >= feature.Regions,
		})
	}
	return nodes
}

// storablePeers returns peers without the fields that this group's version cannot store. Another
// group may be upgraded first.
func (l *local) storablePeers(peers []shard.Peer) []shard.Peer {
	if l.Machine.Version() >= feature.Regions {
		return peers
	}
	peers = slices.Clone(peers)
	for i := range peers {
		peers[i].Nodes = slices.Clone(peers[i].Nodes)
		for j := range peers[i].Nodes {
			peers[i].Nodes[j].Distant = false
		}
	}
	return peers
}
