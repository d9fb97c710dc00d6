package cluster

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/cluster/internal/write"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/server/eviction"
	"github.com/raftkv/raftkv/server/settings"
)

// evicting makes a node evict keys above limit bytes.
func (tn *testNode) evicting(limit int64) *settings.Settings {
	s := settings.New()
	s.MaxMemory.Store(limit)
	tn.evictor = func() write.Evictor { return eviction.New(tn.machine, s, time.Now) }
	return s
}

// Writes continue at maxmemory, every node evicts the same keys, and a new leader takes over
// eviction.
func TestEviction(t *testing.T) { simulate(t, testEviction) }
func testEviction(t *testing.T) {
	nodes := []*testNode{newNode(t, "n1"), newNode(t, "n2"), newNode(t, "n3")}
	const limit = 50_000
	for _, tn := range nodes {
		tn.evicting(limit)
	}
	startTrio(t, nodes)
	leader := leaderOf(t, nodes)
	must(t, leader.proposer.ProposeSystem(background(t), system.SettingsSet(system.Value{Name: system.MaxMemoryPolicy, N: 4})))
	next := 0
	fill := func() {
		for range 300 {
			leader.write(t, fmt.Sprintf("SET key%d %s", next, strings.Repeat("x", 500)))
			next++
			if got := leader.machine.Bytes(); got > limit+1000 {
				t.Fatalf("%d bytes, the limit is %d", got, limit)
			}
		}
	}
	fill()
	if got := leader.read(t, "GET key299"); len(got) < 500 {
		t.Errorf("the newest key is gone: %q", got)
	}
	must(t, leader.Transfer(background(t), ""))
	eventually(t, "another leader", func() bool {
		_, self, ok := leader.Leader()
		return ok && !self
	})
	leader = leaderOf(t, nodes)
	fill()
	for _, tn := range nodes {
		eventually(t, "all nodes have the same keys", func() bool {
			return tn.machine.Applied() == leader.machine.Applied() && tn.machine.Bytes() == leader.machine.Bytes()
		})
		if got := tn.machine.Stats(); got.Evicted < 400 || got.Databases[0].Keys < 50 {
			t.Errorf("%s has evicted %d keys and has %d", tn.cfg.NodeID, got.Evicted, got.Databases[0].Keys)
		}
	}
}

// Keys are evicted as soon as the limit is lowered.
func TestEvictionWithoutWrites(t *testing.T) { simulate(t, testEvictionWithoutWrites) }
func testEvictionWithoutWrites(t *testing.T) {
	tn := newNode(t, "n1")
	s := tn.evicting(0)
	tn.run(t, "n1")
	tn.write(t, "SET a 1")
	must(t, tn.proposer.ProposeSystem(background(t), system.SettingsSet(system.Value{Name: system.MaxMemoryPolicy, N: 6})))
	s.MaxMemory.Store(1)
	eventually(t, "the key is evicted", func() bool { return tn.machine.Bytes() == 0 })
}
