//go:build integration

package server

import (
	"fmt"
	"io"
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/tests/support/tier"
)

// A condition is a state of the server in which the sweep runs. Some costs grow only in such a state, as that of eviction
// would with the number of databases.
type condition struct {
	name string
	// enter runs after the items have been added.
	enter func(s *testServer)
	// work precedes each request, and makes it pay for the condition. See expand.
	work string
	// linear lists the commands that visit or evict the keys that enter and work add.
	linear string
}

var (
	plain     = condition{name: "plain"}
	fullCache = condition{name: "full cache", enter: fillCache, work: "SELECT 0; SET {w}new# v EX 50000", linear: "keys setbit setrange bitfield ts.alter"}

	conditions = []condition{
		plain, fullCache,
		{
			name: "indexed", work: "SELECT 0; HSET {w}indexed a #; FT.SEARCH all @a:[1,1] NOCONTENT DIALECT 2",
			enter: func(s *testServer) {
				items("FT.CREATE all SCHEMA a NUMERIC f TEXT; FT.CREATE json ON JSON SCHEMA $.a AS a TAG")(s, 1)
			},
		},
		{name: "tracked", enter: trackAllKeys, work: "HELLO 3; CLIENT TRACKING ON; GET {w}tracked; SET {w}tracked #; CLIENT TRACKING OFF"},
		{name: "sharded", enter: func(s *testServer) { addGroups(s, 2) }},
	}
)

var workDone atomic.Int64

// nextWork encodes the work of a condition with a number that it has not had yet.
func nextWork(work string) []byte {
	if work == "" {
		return nil
	}
	return expand(work, int(workDone.Add(1)))
}

// fillCache makes every write evict. The policy spares the items that have no deadline.
func fillCache(s *testServer) {
	items("SET {w}old# v EX 50000")(s, tier.Size(500, 5000))
	items(fmt.Sprint("CONFIG SET maxmemory-policy volatile-lru maxmemory ", s.fake.machine.Bytes()))(s, 1)
}

func trackAllKeys(s *testServer) {
	c := s.dialPipe().conn
	s.wantNoError(s.exchange(c, expand("HELLO 3; CLIENT TRACKING ON BCAST; PING "+endMarker, 0)))
	_ = c.SetDeadline(time.Time{})
	go func() { _, _ = io.Copy(io.Discard, c) }() // until the test closes c
}

// addGroups makes s the home group, with n others that own no slots. It does nothing if s has other groups.
func addGroups(s *testServer, n int) {
	if s.fake.machine.Shards().Sharded() {
		return
	}
	step := shard.Step{Op: shard.Configure, Map: shard.Initial("test").Map}
	step.Map.Revision = 1
	for i := range n {
		name, leader := fmt.Sprint("g", i), shard.Node{ID: "node1", RESP: "127.0.0.1:7002"}
		step.Map.Put(shard.Group{Name: name, ID: name})
		step.Map.Peers = append(step.Map.Peers, shard.Peer{Name: name, ID: name, Term: 1, Leader: leader.ID, Nodes: []shard.Node{leader}})
	}
	s.commit(system.SettingsSet(system.Value{Name: system.CrossSlot, N: system.CrossSlotRefuse}), step.Command())
}

// pinSlots moves n scattered slots to another group, and keeps their hidden copies. The slot of the tag {w} stays.
func pinSlots(s *testServer, n int) {
	const first = 8000
	items("SET key# v")(s, 5000)
	addGroups(s, 1)
	for i := range n {
		slot := first + 2*i
		for _, op := range []shard.Op{shard.Open, shard.Freeze, shard.Give, shard.Done} {
			step := shard.Step{Op: op, Move: shard.Move{ID: uint64(i + 1), Slots: shard.Range{First: slot, Last: slot}, Target: "g0"}}
			s.commit(step.Command())
		}
	}
}
