package server

import (
	"context"
	"testing"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/server/users"
)

// Every command except CLIENT UNPAUSE waits. The command of a client that disconnects during the
// pause does not run.
func TestPauseAll(t *testing.T) {
	s := newTestServer(t)
	a, b, leaves := s.dial(), s.dial(), s.dial()
	a.send("CLIENT PAUSE 100000\r\nPING\r\n")
	a.expect("+OK\r\n")
	leaves.send("SET gone 1\r\n")
	b.send("ECHO before\r\nSET k v\r\n")
	until(t, "three that wait", func() bool { return s.waiting() == 3 }) // includes a's second command
	leaves.conn.Close()
	until(t, "two that wait", func() bool { return s.waiting() == 2 })
	s.dial().roundTrip("CLIENT UNPAUSE\r\n", "+OK\r\n")
	b.expect("$6\r\nbefore\r\n+OK\r\n")
	if got := localDo(t, s, "EXISTS", "gone", "k"); got != ":1\r\n" {
		t.Errorf("got %q, want only k", got)
	}
}

// As in Redis, a script that only reads runs during a write pause, even if it is not cached yet.
func TestPauseWriteLetsReadOnlyScriptsRun(t *testing.T) {
	simulate(t, testPauseWriteLetsReadOnlyScriptsRun)
}

func testPauseWriteLetsReadOnlyScriptsRun(t *testing.T) {
	s := newTestServer(t)
	c := s.dial()
	c.roundTrip("CLIENT PAUSE 100000000 WRITE\r\n", "+OK\r\n")
	c.roundTrip(`EVAL "#!lua flags=no-writes\nreturn 2" 0`+"\r\n", ":2\r\n")
	c.roundTrip("MULTI\r\n"+`EVAL "#!lua flags=no-writes\nreturn 3" 0`+"\r\nEXEC\r\n", "+OK\r\n+QUEUED\r\n*1\r\n:3\r\n")
	const sha = "77f21361171213377cb083e2ffc2ae24ffdff8fb"
	c.roundTrip(`SCRIPT LOAD "#!lua flags=no-writes\nreturn 1"`+"\r\nEVALSHA "+sha+" 0\r\n", bulk(sha)+":1\r\n")
	c.send(`EVAL "#!lua\nreturn 4" 0` + "\r\n")
	until(t, "a script that may write waits", func() bool { return s.shared.Clients.All()[0].Blocked() })
}

// A pause also holds HTTP requests, but not redirects or commands forwarded by other nodes.
func TestPauseConcernsThisNode(t *testing.T) {
	s := newTestServer(t)
	c := s.dial()
	c.roundTrip("CLIENT PAUSE 100000 WRITE\r\n", "+OK\r\n")
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Millisecond)
	defer cancel()
	if _, err := s.NewLocal().Do(ctx, users.Default, words("SET k v")...); err == nil {
		t.Error("a write over HTTP does not wait")
	}
	if got := localDo(t, s, "GET", "k"); got != "$-1\r\n" {
		t.Errorf("after a request that was given up: %q", got)
	}
	if _, err := s.RunForwarded(context.Background(), api.Caller{Proto: 2}, words("FLUSHALL")); err != nil {
		t.Error(err)
	}
	s.fake.set(func(f *fake) { f.leader, f.self = node2, false })
	c.roundTrip("SET k v\r\n", "-MOVED 7629 127.0.0.1:6380\r\n")
}
