package server

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/server/internal/tracking"
)

// invalidate encodes a RESP3 invalidation message.
func invalidate(keys ...string) string {
	var b strings.Builder
	b.WriteString(">2\r\n" + bulk("invalidate"))
	if keys == nil {
		return b.String() + "_\r\n"
	}
	b.WriteString("*" + string(rune('0'+len(keys))) + "\r\n")
	for _, k := range keys {
		b.WriteString(bulk(k))
	}
	return b.String()
}

// tracker returns a RESP3 client with tracking enabled.
func (s *testServer) tracker(options string) *client {
	s.t.Helper()
	c := s.dial()
	c.send("HELLO 3\r\n")
	c.readUntil(modules3)
	c.roundTrip(strings.TrimSpace("CLIENT TRACKING ON "+options)+"\r\n", "+OK\r\n")
	return c
}

// Invalidations and their order among replies were recorded from redis-server 7.0.15 and
// valkey-server 8.0. Each step waits for all its expected output.
func TestTracking(t *testing.T) {
	type step struct{ who, send, want string }
	tests := []struct {
		name, options string
		steps         []step
	}{
		{"own change", "", []step{{"a", "GET k", "_\r\n"}, {"a", "SET k 1", "+OK\r\n" + invalidate("k")}, {"a", "SET k 2", "+OK\r\n"}, {"a", "GET k", "$1\r\n2\r\n"}}},
		{"another's change", "", []step{{"a", "MGET x y z", "*3\r\n_\r\n_\r\n_\r\n"}, {"b", "MSET x 1 z 1", "+OK\r\n"},
			{"a", "", invalidate("x") + invalidate("z")}, {"b", "SET x 2", "+OK\r\n"}, {"a", "PING", "+PONG\r\n"}}},
		{"a key that comes", "", []step{{"a", "EXISTS k", ":0\r\n"}, {"b", "LPUSH k 1", ":1\r\n"}, {"a", "", invalidate("k")}}},
		{"a time to live", "", []step{{"b", "SET k 1", "+OK\r\n"}, {"a", "GET k", "$1\r\n1\r\n"}, {"b", "EXPIRE k 100", ":1\r\n"}, {"a", "", invalidate("k")}}},
		{"a key renamed", "", []step{{"b", "SET k 1", "+OK\r\n"}, {"a", "MGET k j", "*2\r\n$1\r\n1\r\n_\r\n"}, {"b", "RENAME k j", "+OK\r\n"}, {"a", "", invalidate("k") + invalidate("j")}}},
		{"nothing changed", "", []step{{"a", "GET k", "_\r\n"}, {"b", "DEL k", ":0\r\n"}, {"a", "PING", "+PONG\r\n"}}},
		{"flush", "", []step{{"a", "FLUSHALL", "+OK\r\n" + invalidate()}, {"b", "SELECT 5", "+OK\r\n"}, {"b", "FLUSHDB", "+OK\r\n"}, {"a", "", invalidate()}}},
		{"databases swapped", "", []step{{"b", "SWAPDB 0 1", "+OK\r\n"}, {"a", "", invalidate()}}},
		{"transaction", "", []step{{"b", "SET k 5", "+OK\r\n"}, {"a", "MULTI", "+OK\r\n"}, {"a", "GET k", "+QUEUED\r\n"}, {"a", "SET k 6", "+QUEUED\r\n"},
			{"a", "GET k", "+QUEUED\r\n"}, {"a", "EXEC", "*3\r\n$1\r\n5\r\n+OK\r\n$1\r\n6\r\n" + invalidate("k")}}},
		{"opt in", "OPTIN", []step{{"a", "GET k", "_\r\n"}, {"b", "SET k 4", "+OK\r\n"}, {"a", "CLIENT CACHING YES\r\nGET k\r\nGET j", "+OK\r\n$1\r\n4\r\n_\r\n"},
			{"b", "MSET j 1 k 1", "+OK\r\n"}, {"a", "", invalidate("k")}, {"a", "CLIENT CACHING YES\r\nPING\r\nGET k", "+OK\r\n+PONG\r\n$1\r\n1\r\n"},
			{"b", "SET k 4", "+OK\r\n"}, {"a", "PING", "+PONG\r\n"}}},
		{"opt in for a transaction", "OPTIN", []step{{"a", "CLIENT CACHING YES\r\nMULTI\r\nGET k\r\nGET j\r\nEXEC\r\nGET z", "+OK\r\n+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n_\r\n_\r\n_\r\n"},
			{"b", "MSET z 1 k 1 j 1", "+OK\r\n"}, {"a", "", invalidate("k") + invalidate("j")}, {"a", "PING", "+PONG\r\n"}}},
		{"opt in within a transaction", "OPTIN", []step{{"a", "MULTI\r\nGET j\r\nCLIENT CACHING YES\r\nGET k\r\nEXEC", "+OK\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n*3\r\n_\r\n+OK\r\n_\r\n"},
			{"b", "MSET j 1 k 1", "+OK\r\n"}, {"a", "", invalidate("k")}, {"a", "PING", "+PONG\r\n"}}},
		{"opt out", "OPTOUT", []step{{"a", "CLIENT CACHING NO\r\nGET k\r\nGET j", "+OK\r\n_\r\n_\r\n"}, {"b", "MSET k 1 j 1", "+OK\r\n"}, {"a", "", invalidate("j")}}},
		{"broadcast", "BCAST PREFIX foo PREFIX bar", []step{{"b", "MSET foo2 1 foo1 2 bar 2 baz 1", "+OK\r\n"}, {"a", "", invalidate("bar") + invalidate("foo1", "foo2")},
			{"a", "MSET foo1 1 foo2 2 bar 2 baz 1", "+OK\r\n" + invalidate("bar") + invalidate("foo1", "foo2")}}},
		{"no loop", "NOLOOP", []step{{"a", "GET k", "_\r\n"}, {"a", "SET k 1", "+OK\r\n"}, {"a", "PING", "+PONG\r\n"}, {"a", "GET j", "_\r\n"}, {"b", "SET j 1", "+OK\r\n"}, {"a", "", invalidate("j")}}},
		{"broadcast without loop", "BCAST NOLOOP", []step{{"a", "MSET k 1 j 1", "+OK\r\n"}, {"b", "SET j 1", "+OK\r\n"}, {"a", "", invalidate("j")}}},
		{"reset", "", []step{{"a", "GET k", "_\r\n"}, {"a", "RESET", "+RESET\r\n"}, {"b", "SET k 1", "+OK\r\n"}, {"a", "PING", "+PONG\r\n"}}},
		{"on within a transaction", "", []step{{"a", "CLIENT TRACKING OFF", "+OK\r\n"},
			{"a", "MULTI\r\nCLIENT TRACKING ON\r\nGET k\r\nEXEC", "+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n+OK\r\n_\r\n" + invalidate()}}},
	}
	for _, tt := range tests {
		t.Run(tt.name, simulated(func(t *testing.T) {
			s := newTestServer(t)
			clients := map[string]*client{"a": s.tracker(tt.options), "b": s.dial()}
			clients["b"].roundTrip("SET first 1\r\n", "+OK\r\n") // bootstraps the cluster
			if strings.HasPrefix(tt.options, "BCAST NOLOOP") {
				clients["a"].expect(invalidate("first"))
			}
			for _, st := range tt.steps {
				if st.send != "" {
					clients[st.who].send(st.send + "\r\n")
				}
				clients[st.who].expect(st.want)
			}
		}))
	}
}

// A node that may be missing changes flushes its clients' caches once, within the staleness bound.
func TestTrackingOnStaleNode(t *testing.T) { simulate(t, testTrackingOnStaleNode) }

func testTrackingOnStaleNode(t *testing.T) {
	s := newTestServer(t)
	a, b := s.tracker(""), s.dial()
	b.roundTrip("SET k 1\r\n", "+OK\r\n")
	a.roundTrip("GET k\r\n", "$1\r\n1\r\n")
	s.fake.set(func(f *fake) { f.barrierErr = api.ErrNoLeader })
	start := time.Now()
	a.expect(invalidate())
	if took := time.Since(start); took > tracking.MaxStaleness {
		t.Errorf("that took %v, more than %v", took, tracking.MaxStaleness)
	}
	s.fake.set(func(f *fake) { f.barrierErr = nil })
	a.roundTrip("GET k\r\n", "$1\r\n1\r\n")

	var state bytes.Buffer
	if _, err := s.fake.machine.Snapshot().WriteTo(&state); err != nil {
		t.Fatal(err)
	}
	if err := s.fake.machine.Restore(&state); err != nil {
		t.Fatal(err)
	}
	a.expect(invalidate())
}

// Invalidations can be redirected to another connection. The client is notified when that
// connection closes.
func TestTrackingRedirected(t *testing.T) { simulate(t, testTrackingRedirected) }

func testTrackingRedirected(t *testing.T) {
	s := newTestServer(t)
	b, c := s.dial(), s.dial()
	b.send("HELLO 3\r\n")
	b.readUntil(modules3)
	id := s.shared.Clients.All()[0].ID()
	a := s.tracker(fmt.Sprintf("REDIRECT %d", id))
	c.roundTrip("SET k 1\r\n", "+OK\r\n")
	a.roundTrip("GET k\r\n", "$1\r\n1\r\n")
	c.roundTrip("SET k 2\r\n", "+OK\r\n")
	b.expect(invalidate("k"))
	b.roundTrip("PING\r\n", "+PONG\r\n")
	a.roundTrip("GET k\r\n", "$1\r\n2\r\n")
	b.conn.Close()
	until(t, "the connection's end", func() bool { return s.shared.Clients.Len() == 2 })
	c.roundTrip("SET k 3\r\n", "+OK\r\n")
	a.expect(">2\r\n" + bulk("tracking-redir-broken") + fmt.Sprintf(":%d\r\n", id))
}

// Keys beyond tracking-table-max-keys are evicted and invalidated.
func TestTrackingTableIsLimited(t *testing.T) { simulate(t, testTrackingTableIsLimited) }

func testTrackingTableIsLimited(t *testing.T) {
	s := newTestServer(t)
	a := s.tracker("")
	a.roundTrip("CONFIG SET tracking-table-max-keys 2\r\n", "+OK\r\n")
	a.send("MGET k k2 k3\r\n")
	// The invalidation may also arrive before the reply. One must follow it in any case.
	a.readUntil("*3\r\n_\r\n_\r\n_\r\n")
	a.readUntil(">2\r\n" + bulk("invalidate") + "*1\r\n")
	if got := s.shared.Tracking.Stats(); got != (tracking.Stats{Clients: 1, Keys: 2, Items: 2}) {
		t.Errorf("got %+v", got)
	}
}

// A tracking client that never reads is disconnected at the output limit, without delaying others.
func TestTrackingWithoutReading(t *testing.T) { simulate(t, testTrackingWithoutReading) }

func testTrackingWithoutReading(t *testing.T) {
	s := newTestServer(t)
	b := s.dial()
	b.roundTrip("CONFIG SET client-output-buffer-limit \"pubsub 1mb 0 0\"\r\n", "+OK\r\n")
	s.tracker("BCAST")
	a := s.tracker("BCAST PREFIX k")
	set := "*3\r\n" + bulk("SET") + bulk(strings.Repeat("x", 64<<10)) + bulk("1")
	for range 1000 { // the socket buffers hold a few megabytes
		b.roundTrip(set, "+OK\r\n")
		if s.shared.Clients.Len() == 2 {
			break
		}
	}
	until(t, "the end of the connection that is not read", func() bool { return s.shared.Clients.Len() == 2 })
	b.roundTrip("SET k 1\r\n", "+OK\r\n")
	a.expect(invalidate("k"))
}

// A follower cannot know which keys a forwarded script read.
func TestTrackingOfForwardedScript(t *testing.T) { simulate(t, testTrackingOfForwardedScript) }

func testTrackingOfForwardedScript(t *testing.T) {
	here, _ := follower(t)
	c := here.tracker("")
	c.roundTrip(inline(`EVAL "return redis.call('GET', 'k')" 0`), "_\r\n"+invalidate())
}
