package server

import (
	"net"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/resp/rawconn"
	"github.com/raftkv/raftkv/server/session"
)

// onLeaderAndFollower runs test on a leader and on a follower that forwards writes.
func onLeaderAndFollower(t *testing.T, name string, test func(*testing.T, *testServer)) {
	t.Run(name+"/leader", func(t *testing.T) { test(t, newStandalone(t, true)) })
	t.Run(name+"/follower", func(t *testing.T) { test(t, newStandalone(t, false)) })
}

// newStandalone returns a server in standalone mode. Its client with ID 1 has set the key "first".
func newStandalone(t *testing.T, leads bool) *testServer {
	s := newTestServer(t, func(o *Options) { o.Mode = session.Standalone })
	s.dial().roundTrip("SET first 1\r\n", "+OK\r\n") // bootstraps the cluster
	if !leads {
		s.fake.set(func(f *fake) { f.leader, f.self = node2, false })
	}
	return s
}

// evictOnNextWrite lowers maxmemory below the size of any key.
func (s *testServer) evictOnNextWrite() {
	var leads bool
	s.fake.set(func(f *fake) { leads, f.self = f.self, true }) // the fake has no other node to run CONFIG SET
	s.dial().roundTrip("CONFIG SET maxmemory-policy allkeys-random maxmemory 1\r\n", "+OK\r\n")
	s.fake.set(func(f *fake) { f.self = leads })
}

// pipeline sends commands that are separated by semicolons.
func (c *client) pipeline(commands string) {
	c.t.Helper()
	c.send(strings.ReplaceAll(commands, ";", "\r\n") + "\r\n")
}

// setUp runs commands and discards their replies.
func (c *client) setUp(commands string) {
	c.t.Helper()
	c.pipeline(commands + ";ECHO ready")
	c.readUntil(bulk("ready"))
}

// nextWrite returns the server's next write to a client from dialPipe.
func (c *client) nextWrite() string {
	c.t.Helper()
	b := make([]byte, 128<<10)
	_ = c.conn.SetReadDeadline(time.Now().Add(waitLimit(c.t)))
	n, err := c.conn.Read(b)
	if err != nil {
		c.t.Fatal(err)
	}
	return string(b[:n])
}

// arrived returns what is in the client's socket, without waiting.
func (c *client) arrived() string {
	c.t.Helper()
	raw, err := c.conn.(*net.TCPConn).SyscallConn()
	if err != nil {
		c.t.Fatal(err)
	}
	b, n := make([]byte, 4096), 0
	_ = raw.Control(func(fd uintptr) { n, _ = rawconn.Read(fd, b) })
	return string(b[:max(n, 0)])
}

// A client's own invalidations are in the same socket write as its replies. The order was recorded from
// redis-server 8.8.0, where FLUSHALL and FLUSHDB keep it only with ASYNC or in a transaction.
func TestOwnInvalidationsAccompanyReplies(t *testing.T) {
	const ok, pong, queued = "+OK\r\n", "+PONG\r\n", "+QUEUED\r\n"
	k, j, all := invalidate("k"), invalidate("j"), invalidate()
	large := strings.Repeat("x", 100<<10)
	for _, tt := range []struct {
		name, options, before, send, want string
		tracked                           int // keys afterwards
	}{
		{"SET", "", "GET k", "SET k 1", ok + k, 0},
		{"DEL", "", "SET k 1;GET k", "DEL k", ":1\r\n" + k, 0},
		{"pipeline", "", "MGET k j", "SET k 1;PING;SET j 1;GET k;SET k 2;GET k", ok + k + pong + ok + j + bulk("1") + ok + k + bulk("2"), 1},
		{"read first", "", "PING", "GET k;SET k 1;GET k", "_\r\n" + ok + k + bulk("1"), 1},
		{"read last", "", "PING", "SET k 1;SET k 2;GET k", ok + ok + bulk("2"), 1},
		{"write without effect", "", "GET k", "DEL k;GET k;SET k 1;SET k 2", ":0\r\n_\r\n" + ok + k + ok, 0},
		{"transaction", "", "MGET k j;MULTI", "SET k 1;SET j 1;EXEC;PING", queued + queued + "*2\r\n" + ok + ok + k + j + pong, 0},
		{"script", "", "MGET k j", `EVAL "redis.call('SET','k',1) redis.call('SET','j',1) return 1" 0;PING`, ":1\r\n" + k + j + pong, 0},
		{"script that reads", "", "PING", `EVAL "redis.call('GET','k') redis.call('SET','k',1) return 1" 0`, ":1\r\n" + k, 0},
		{"FLUSHALL", "", "GET k", "FLUSHALL ASYNC;GET j", ok + all + "_\r\n", 1},
		{"FLUSHDB", "NOLOOP", "GET k", "FLUSHDB ASYNC;PING", ok + all + pong, 0},
		{"two flushes", "", "PING", "FLUSHALL ASYNC;GET k;FLUSHALL ASYNC", ok + all + "_\r\n" + ok + all, 0},
		{"BLPOP", "", "RPUSH k a b;LLEN k", "BLPOP k 0", "*2\r\n" + bulk("k") + bulk("a") + k, 0},
		{"BCAST", "BCAST", "PING", "SET k 1;SET j 1;PING", ok + ok + pong + invalidate("j", "k"), 0},
		{"BCAST with a large reply", "BCAST PREFIX k", "PING", `EVAL "redis.call('SET','k',1) return string.rep('x',102400)" 0`, bulk(large) + k, 0},
		{"NOLOOP", "NOLOOP", "GET k", "SET k 1;PING", ok + pong, 1},
		{"OPTIN", "OPTIN", "CLIENT CACHING YES;GET k;GET j", "SET j 1;SET k 1;PING", ok + ok + k + pong, 0},
		{"REDIRECT to itself", "REDIRECT 2", "GET k", "SET k 1;PING", ok + k + pong, 0},
		{"tracking ends", "", "GET k;MULTI", "SET k 1;CLIENT TRACKING OFF;EXEC", queued + queued + "*2\r\n" + ok + ok + k, 0},
		{"no reply", "", "GET k", "CLIENT REPLY SKIP;SET k 1;PING", k + pong, 0},
	} {
		onLeaderAndFollower(t, tt.name, func(t *testing.T, s *testServer) {
			c := s.dialPipe()
			before, inMulti := strings.CutSuffix(tt.before, ";MULTI")
			c.setUp("HELLO 3;CLIENT TRACKING ON " + tt.options)
			c.setUp(before)
			if inMulti {
				c.pipeline("MULTI")
				c.expect(ok)
			}
			c.pipeline(tt.send)
			if got := c.nextWrite(); got != tt.want {
				t.Fatalf("got  %.200q\nwant %.200q", got, tt.want)
			}
			c.roundTrip("PING\r\n", pong)
			if got := s.shared.Tracking.Stats().Keys; got != tt.tracked {
				t.Errorf("%d keys are tracked, want %d", got, tt.tracked)
			}
		})
	}
}

// A blocked client that is served gets another's invalidation before its reply, and its own with it.
func TestInvalidationsOfServedClient(t *testing.T) {
	onLeaderAndFollower(t, "BLMOVE", func(t *testing.T, s *testServer) {
		c := s.dialPipe()
		c.setUp("HELLO 3;CLIENT TRACKING ON;EXISTS to")
		other := s.tracker("")
		other.setUp("EXISTS to")
		c.pipeline("BLMOVE from to LEFT LEFT 0")
		until(t, "the blocked client", func() bool { return s.shared.Census.Totals().Blocked == 1 })
		s.shared.Coalesce(func() {
			s.dial().pipeline("RPUSH from x")
			if got, want := c.nextWrite(), bulk("x")+invalidate("to"); got != want {
				t.Errorf("got %q, want %q", got, want)
			}
			if got, want := other.arrived(), invalidate("to"); got != want {
				t.Errorf("another client has %q, want %q", got, want)
			}
		})
	})
}

// When a writer gets its reply, the invalidations are in the sockets of the node's other clients.
// Coalesce suspends background writes, so that they cannot get there by luck.
func TestInvalidationsPrecedeWritersReply(t *testing.T) {
	k := invalidate("k")
	publication := "*3\r\n" + bulk("message") + bulk("__redis__:invalidate") + "*1\r\n" + bulk("k")
	for _, tt := range []struct{ name, options, target, send, want string }{
		{"SET", "", "", "SET k 2", k},
		{"DEL", "", "", "DEL k", k},
		{"transaction", "", "", "MULTI;SET k 2;EXEC", k},
		{"script", "", "", `EVAL "redis.call('SET','k',2)" 0`, k},
		{"FLUSHALL", "", "", "FLUSHALL", invalidate()},
		{"FLUSHDB", "", "", "FLUSHDB", invalidate()},
		{"eviction", "", "", "SET j 1", k},
		{"HTTP", "", "", "", k},
		{"BCAST", "BCAST", "", "SET k 2", k},
		{"NOLOOP", "NOLOOP", "", "SET k 2", k},
		{"OPTOUT", "OPTOUT", "", "SET k 2", k},
		{"REDIRECT in RESP3", "REDIRECT 3", "HELLO 3", "SET k 2", k},
		{"REDIRECT in RESP2", "REDIRECT 3", "SUBSCRIBE __redis__:invalidate", "SET k 2", publication},
	} {
		onLeaderAndFollower(t, tt.name, func(t *testing.T, s *testServer) {
			writer := s.dial()
			writer.setUp("DEL first;SET k 1")
			var target *client
			if tt.target != "" {
				target = s.dial()
				target.pipeline(tt.target + ";PING ready")
				target.readUntil(bulk("ready"))
			}
			reader := s.tracker(tt.options)
			if reader.setUp("GET k"); target == nil {
				target = reader
			}
			if tt.name == "eviction" {
				s.evictOnNextWrite()
			}
			s.shared.Coalesce(func() {
				if tt.send != "" {
					writer.setUp(tt.send)
				} else if _, err := s.shared.NewLocal().Pipeline(t.Context(), "default", 0, [][][]byte{{[]byte("DEL"), []byte("k")}}); err != nil {
					t.Fatal(err)
				}
				if got := target.arrived(); got != tt.want {
					t.Errorf("got %q, want %q", got, tt.want)
				}
			})
		})
	}
}

// As in Redis, the invalidation for an evicted key precedes the reply to the write that needed the memory.
func TestInvalidationOfEvictedKey(t *testing.T) {
	onLeaderAndFollower(t, "SET", func(t *testing.T, s *testServer) {
		c := s.tracker("NOLOOP")
		c.setUp("DEL first;SET k 1;GET k")
		s.evictOnNextWrite()
		s.shared.Coalesce(func() {
			c.pipeline("SET j 1")
			c.expect(invalidate("k") + "+OK\r\n")
		})
	})
}

// A follower in cluster mode has the leader run a write without keys. It applies that write itself
// before it replies, or the invalidation would be late.
func TestInvalidationOfCommandRunByLeader(t *testing.T) {
	here, _ := follower(t)
	writer := here.dial()
	barriers := func() (n int) {
		here.fake.set(func(f *fake) { f.followers = 0 })
		writer.roundTrip("FLUSHALL\r\n", "+OK\r\n")
		here.fake.set(func(f *fake) { n = f.followers })
		return n
	}
	without := barriers()
	here.tracker("")
	if with := barriers(); with != without+1 {
		t.Errorf("%d barriers with a tracking client and %d without, want one more", with, without)
	}
}
