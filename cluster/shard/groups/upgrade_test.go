package groups

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/fsm/system"
)

func (g *simGroup) Support(context.Context) api.VersionSupport {
	return api.VersionSupport{Version: g.Machine.Version(), Members: []api.MemberSupport{{ID: "node1", Knows: g.knows.Load()}}}
}

func (g *simGroup) Begin(version uint64) error { return g.Raise(context.Background(), version) }
func (g *simGroup) Allow(version uint64)       { _ = g.Begin(version) }

func (g *simGroup) Raise(ctx context.Context, version uint64) error {
	switch {
	case version <= g.Machine.Version():
		return nil
	case version > g.knows.Load():
		return api.Refusef("waiting for node1")
	}
	return g.Propose(ctx, system.ClusterVersion(version))
}

// wantVersion checks the version of all groups, once gossip has had time to spread it.
func (s *sim) wantVersion(want uint64) {
	s.t.Helper()
	time.Sleep(10 * gossipInterval)
	for _, g := range s.groups {
		if got := g.Machine.Version(); got != want {
			s.t.Fatalf("group %s is at version %d, want %d", g.name, got, want)
		}
	}
}

func wantError(t *testing.T, err error, want string) {
	t.Helper()
	if !strings.Contains(fmt.Sprint(err), want) {
		t.Fatalf("got %v, want %q", err, want)
	}
}

func TestUpgradeCoversAllGroups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSimAt(t, 1, feature.Sharding)
		s.preset(3)
		g2, g3 := s.group("g2"), s.group("g3")
		g3.knows.Store(feature.Sharding)
		_, err := g2.Upgrade(t.Context(), false)
		wantError(t, err, "node1 (supports up to 12) in group g3")
		g3.knows.Store(feature.Newest)
		g3.setDown(true)
		_, err = g2.Upgrade(t.Context(), false)
		wantError(t, err, "cannot check all nodes: group g3")
		g3.setDown(false)
		s.wantVersion(feature.Sharding)

		s.mu.Lock()
		s.onStep = func(g *simGroup, _ shard.Op) { // g3 fails after the check
			if g.Machine.Version() == feature.Newest {
				g3.down.Store(true)
				s.onStep = nil
			}
		}
		s.mu.Unlock()
		if u, err := g2.Upgrade(t.Context(), false); err != nil || !strings.Contains(u.Unfinished, "group g3") {
			t.Fatalf("got %+v, %v", u, err)
		}
		s.group(shard.Home).setDown(true)
		g3.setDown(false)
		s.wantVersion(feature.Newest)
	})
}

func TestNewGroupMustMatchTheVersion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSimAt(t, 1, feature.Sharding)
		home, ahead, behind := s.group(shard.Home), s.start("ahead"), s.start("behind")
		add := func(name string) error {
			return home.Change(t.Context(), api.GroupChange{Op: api.AddGroup, Name: name, Raft: name})
		}
		ahead.Allow(feature.Newest)
		wantError(t, add("ahead"), "or run raftkv upgrade first")
		_, err := topicJoin.Call(t.Context(), ahead.at(shard.Home), shard.Home, "ahead")
		wantError(t, err, "or run raftkv upgrade first")
		_, err = topicRaise.Call(t.Context(), ahead.at(shard.Home), shard.Home, feature.Newest)
		wantError(t, err, "does not know this group")
		if u, err := home.Upgrade(t.Context(), false); err != nil || u.From != feature.Sharding {
			t.Fatalf("got %+v, %v", u, err)
		}

		behind.knows.Store(feature.Sharding)
		wantError(t, add("behind"), "a new group needs cluster version")
		behind.knows.Store(feature.Newest)
		if err := add("behind"); err != nil || behind.Machine.Version() != feature.Newest {
			t.Errorf("got %v and version %d", err, behind.Machine.Version())
		}
	})
}

func TestUpgradeUnderOlderLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		home := newSim(t, 1).groups[0]
		home.handlers.Delete(topicUpgrade.Name)
		const want = "the leader runs an older binary: start all nodes with the new binary"
		if _, err := home.Upgrade(t.Context(), true); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	})
}
