//go:build integration

package sharding

import (
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

func (c plain) wantDisconnect() {
	c.t.Helper()
	if v, err := c.Receive(); err == nil || os.IsTimeout(err) {
		c.t.Fatalf("got %s (%v), want the end of the connection", flat(v), err)
	}
}

// A burst of other events in another group costs a routed subscriber nothing.
func testRoutedSubscriberDuringBurst(t *testing.T, r *routed) {
	const rounds = 250
	r.Admin("CONFIG", "SET", "notify-keyspace-events", "KEA")
	subscriber, writer := dialPlain(t, r.Home.Nodes[0]), r.Groups["g2"].Nodes[0]
	subscriber.do("SUBSCRIBE __keyspace@0__:{g2}quiet", "[subscribe __keyspace@0__:{g2}quiet 1]")
	// Each round causes 400 kB of notifications, and the rounds share one log entry.
	const script = `for i = 1, ARGV[1] do
		for j = 1, 10 do redis.call('SET', KEYS[1], j) end
		redis.call('INCR', KEYS[2])
	end return 1`
	writer.MustDo("EVAL", script, 2, "{g2}"+strings.Repeat("k", 20<<10), "{g2}quiet", rounds)
	writer.MustDo("DEL", "{g2}quiet")
	for range rounds {
		subscriber.expect("[message __keyspace@0__:{g2}quiet incrby]")
	}
	subscriber.expect("[message __keyspace@0__:{g2}quiet del]")
}

// A subscription inside a transaction starts the feed of another group, and is confirmed only when that feed is live.
func testRoutedSubscriberInATransaction(t *testing.T, r *routed) {
	subscriber, source := dialPlain(t, r.Home.Nodes[0]), r.Groups["g2"].Nodes[0]
	r.Admin("CONFIG", "SET", "notify-keyspace-events", "E$")
	writer := dialPlain(t, source)
	writer.do("SET {g2}k v", "OK")
	source.Signal(syscall.SIGSTOP)
	defer time.AfterFunc(300*time.Millisecond, func() { source.Signal(syscall.SIGCONT) }).Stop()
	subscriber.do("MULTI", "OK")
	subscriber.do("SUBSCRIBE __keyevent@0__:set", "QUEUED")
	subscriber.do("EXEC", "[[subscribe __keyevent@0__:set 1]]")
	writer.do("SET {g2}k v", "OK")
	subscriber.expect("[message __keyevent@0__:set {g2}k]")
}

// A failover in another group disconnects nobody, because a follower relays that group's events.
func testRoutedSubscriberOutlastsAFailover(t *testing.T, s *proc.Sharded) {
	router := s.Home.Nodes[0]
	s.Admin("CONFIG", "SET", "notify-keyspace-events", "E$")
	events := dialPlain(t, router)
	events.do("SUBSCRIBE __keyevent@0__:set", "[subscribe __keyevent@0__:set 1]")
	s.Groups["g2"].Leader().Kill()
	proc.Eventually(t, proc.Timeout, "a write", func() error { return router.Client().Set(t.Context(), "foo", "v", 0).Err() })
	events.expect("[message __keyevent@0__:set foo]")
}

// The loss of the node that relays another group's events disconnects the subscribers of those events, and no others.
func testRoutedSubscriberLosesItsRelay(t *testing.T, s *proc.Sharded) {
	router := s.Home.Nodes[0]
	s.Admin("CONFIG", "SET", "notify-keyspace-events", "E$")
	events, news := dialPlain(t, router), dialPlain(t, router)
	events.do("SUBSCRIBE __keyevent@0__:set", "[subscribe __keyevent@0__:set 1]")
	news.do("PSUBSCRIBE news*", "[psubscribe news* 1]")
	for _, n := range s.Groups["g2"].Nodes {
		n.Kill()
	}
	events.wantDisconnect()
	router.MustDo("PUBLISH", "news", "m")
	news.expect("[pmessage news* news m]")
}
