package server

import (
	"context"
	"testing"
	"time"

	"github.com/raftkv/raftkv/server/session"
)

// Status waits for the other members, so the commands that clients send on connect must not call it.
func TestConnectingPollsNoMember(t *testing.T) {
	s := newTestServer(t)
	c := s.dial()
	for _, command := range []string{
		"INFO", "INFO everything", "ROLE", "HELLO", "CLUSTER INFO", "CLUSTER NODES", "CLUSTER SLOTS", "CLUSTER SHARDS",
		"SENTINEL MASTERS", "SENTINEL REPLICAS mymaster", "SENTINEL SENTINELS mymaster", "SENTINEL GET-MASTER-ADDR-BY-NAME mymaster",
	} {
		before := s.fake.polls.Load()
		if c.call(command); s.fake.polls.Load() != before {
			t.Errorf("%s polls the other members", command)
		}
	}
}

// Frequent INFO commands share their queries, and do not wait for a member that starts to hang.
func TestPlainInfoDoesNotWait(t *testing.T) {
	simulate(t, func(t *testing.T) {
		const calls, pause = 200, 10 * time.Millisecond
		m := newMesh(t, session.Standalone)
		c := m.dialAll("GET missing")[0]
		c.wantCount("INFO", `connected_clients:3\b|keyspace_misses:3\b`, 2)
		for i := range calls {
			if i == calls/2 {
				m.faults.Store("node3", context.DeadlineExceeded)
			}
			time.Sleep(pause)
			start := time.Now()
			c.wantCount("INFO", `keyspace_misses:3\b`, 1)
			if took := time.Since(start); took > pause {
				t.Fatalf("call %d took %v", i, took)
			}
		}
		c.wantCount("INFO", `connected_clients:2\b`, 1)
		if got := m.rounds.Load(); got > calls/4 {
			t.Errorf("%d calls caused %d rounds of queries", calls, got)
		}
	})
}

// Plain INFO may lag, but only briefly, and its counters never go back except for a reset.
func TestPlainInfoStaysCurrent(t *testing.T) {
	simulate(t, func(t *testing.T) {
		m := newMesh(t, session.Standalone)
		clients := m.dialAll("GET missing")
		c, other := clients[0], clients[1]
		c.wantCount("INFO", `keyspace_misses:3\b`, 1)
		other.call("GET missing")
		c.wantCount("INFO stats commandstats", `keyspace_misses:4\b|cmdstat_get:calls=4,`, 2)
		c.wantCount("INFO", `keyspace_misses:4\b`, 1)
		other.call("GET missing")
		time.Sleep(time.Second)
		c.wantCount("INFO", `keyspace_misses:5\b`, 1)

		m.faults.Store("node3", context.DeadlineExceeded)
		c.wantCount("INFO commandstats", `cmdstat_get:calls=5,`, 1)
		m.faults.Clear()
		other.call("CONFIG RESETSTAT")
		c.wantCount("INFO", `connected_clients:3\b|keyspace_misses:0\b`, 2)
	})
}
