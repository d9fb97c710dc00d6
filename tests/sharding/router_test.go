//go:build integration

package sharding

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/respclient"
)

// A routed is a sharded cluster whose nodes serve plain clients. It has a hash tag for each group.
type routed struct {
	*proc.Sharded
	tags map[string]string
}

func startRouted(t *testing.T, count, size int, flags ...string) *routed {
	t.Helper()
	r := &routed{Sharded: proc.StartSharded(t, count, size, append(flags, "--follower-mode", "forward")...), tags: map[string]string{}}
	for name := range r.Groups {
		r.tags[name] = "{" + name + "}"
		r.Admin("RAFT.GROUP", "MOVE", resp.Slot(name), resp.Slot(name), name)
	}
	r.WaitBalanced()
	return r
}

// A plain is a raw connection to a routing port.
type plain struct {
	*respclient.Conn
	t           *testing.T
	skipFlushes bool
}

func dialPlain(t *testing.T, n *proc.Node) plain {
	return plain{Conn: respclient.Open(t, n.RESP, proc.Timeout), t: t}
}

// send sends the commands, which are separated by semicolons, as one pipeline.
func (c plain) send(commands string) {
	c.t.Helper()
	var raw string
	for command := range strings.SplitSeq(commands, "; ") {
		raw += respclient.Encode(strings.Fields(command)...)
	}
	proc.Must(c.t, c.Send(raw))
}

func (c plain) next() string {
	c.t.Helper()
	v, err := c.Receive()
	proc.Must(c.t, err)
	if c.skipFlushes && flat(v) == "[invalidate nil]" {
		return c.next()
	}
	return flat(v)
}

// expect checks the next replies, which are separated by semicolons. A trailing "…" matches any rest.
func (c plain) expect(replies string) {
	c.t.Helper()
	for want := range strings.SplitSeq(replies, "; ") {
		prefix, open := strings.CutSuffix(want, "…")
		if got := c.next(); got != want && !(open && strings.HasPrefix(got, prefix)) {
			c.t.Fatalf("got %s, want %s, in %s", got, want, replies)
		}
	}
}

func (c plain) do(commands, replies string) {
	c.t.Helper()
	c.send(commands)
	c.expect(replies)
}

func flat(v resp.Value) string {
	switch v.Kind {
	case resp.KindNull:
		return "nil"
	case resp.KindInt:
		return fmt.Sprint(v.Int)
	case resp.KindArray, resp.KindPush, resp.KindMap, resp.KindSet:
		var elements []string
		for _, e := range v.Elems {
			elements = append(elements, flat(e))
		}
		return "[" + strings.Join(elements, " ") + "]"
	}
	return v.Text()
}

func testRoutedCommands(t *testing.T, r *routed) {
	home, g2 := r.Home.Nodes[0], r.Groups["g2"].Nodes[0]
	run := func(name string, test func(t *testing.T, c plain)) {
		t.Run(name, func(t *testing.T) {
			c := dialPlain(t, home)
			c.do("FLUSHALL", "OK")
			test(t, c)
		})
	}
	run("pipeline", func(t *testing.T, c plain) {
		c.do("SET {g2}a 1; INCR {home}a; INCR {g2}a; PING; RPUSH {g3}l x y; GET {g2}a; LPUSH {g2}a x; SELECT 1; GET {g2}a; SELECT 0; LRANGE {g3}l 0 -1",
			"OK; 1; 2; PONG; 2; 2; WRONGTYPE…; OK; nil; OK; [x y]")
		c.do("HSET {g2}h f v; HELLO 3; ZADD {g3}z 1.5 m", "1; [server…; 1")
		proc.Must(t, c.RoundTrip(respclient.Encode("HGETALL", "{g2}h"), "%1\r\n$1\r\nf\r\n$1\r\nv\r\n"))
		c.do("CLIENT REPLY SKIP; INCR {g2}a; GET {g2}a; RAFT.READ LOCAL GET {g2}a", "3; 3")
		dialPlain(t, g2).do("GET {home}a; LLEN {g3}l", "1; 2")
	})
	run("large values in both directions", func(t *testing.T, c plain) {
		value := strings.Repeat("v", 3<<20)
		c.send("SET {g2}a " + value + "; GET {g2}a; SET {g3}b " + value + "; GETSET {g2}a " + value + "; GET {g3}b")
		for i, want := range []string{"OK", value, "OK", value, value} {
			if got := c.next(); got != want {
				t.Fatalf("reply %d has %d bytes, want %d", i, len(got), len(want))
			}
		}
	})
	run("an error from a script is not a refusal", func(t *testing.T, c plain) {
		for _, code := range []string{"MOVED 1 g3", "CLUSTERDOWN x", "TRYAGAIN x"} {
			proc.Must(t, c.Send(respclient.Encode("EVAL", "redis.call('INCR', KEYS[1]) return redis.error_reply(ARGV[1])", "1", "{g2}n", code)))
			c.expect(code)
		}
		c.do("GET {g2}n", "3")
	})
	run("a script that another group has cached", func(t *testing.T, c plain) {
		sha := redis.NewScript("return(KEYS[1])").Hash()
		c.do("EVALSHA "+sha+" 1 {g3}k", "NOSCRIPT…")
		c.do("EVAL return(KEYS[1]) 1 {g2}k", "{g2}k")
		c.do("EVALSHA "+sha+" 1 {g3}k; MULTI; EVALSHA "+sha+" 1 {home}k; EXEC", "{g3}k; OK; QUEUED; [{home}k]")
	})
	run("transactions", func(t *testing.T, c plain) {
		c.do("MULTI; SET {g2}a 1; PING; SELECT 2; INCR {g2}a; SELECT 0; INCR {g2}a; EXEC", "OK; QUEUED; QUEUED; QUEUED; QUEUED; QUEUED; QUEUED; [OK PONG OK 1 OK 2]")
		c.do("WATCH {g2}a {g2}b; MULTI; INCR {g2}a; EXEC; WATCH {g2}b", "OK; OK; QUEUED; [3]; OK")
		dialPlain(t, g2).do("SET {g2}b changed", "OK")
		c.do("MULTI; INCR {g2}a; EXEC; GET {g2}a", "OK; QUEUED; nil; 3")
		c.do("MULTI; INCR {g2}a; INCR {g3}a; EXEC", "OK; QUEUED; QUEUED; "+string(resp.ErrCrossSlot)+": give them a common hash tag…")
		c.do("MULTI; FLUSHALL; EXEC; GET {g2}a", "OK; ERR with several groups…; EXECABORT…; 3")
	})
	run("blocking commands", func(t *testing.T, c plain) {
		other := dialPlain(t, home)
		c.do("BLPOP {g2}a {g2}b 0.05", "nil")
		c.send("CLIENT ID; BLPOP {g2}a {g2}b 0; PING")
		id := c.next()
		other.do("SET {g2}free 1; RPUSH {g2}b x", "OK; 1")
		c.expect("[{g2}b x]; PONG")

		c.send("BLPOP {g2}a 0")
		awaitReply(t, home, "1", "CLIENT", "UNBLOCK", id)
		c.expect("nil")
		c.send("BLPOP {g2}a 0")
		awaitReply(t, home, "blocked_clients:1", "INFO", "clients")
		other.do("CLIENT KILL ID "+id+"; RPUSH {g2}a kept; LLEN {g2}a", "1; 1; 1")
	})
	run("blocked clients follow their slot", func(t *testing.T, c plain) {
		reader := dialPlain(t, home)
		c.do("XADD {m}s 1-1 f old", "1-1")
		for i, group := range []string{"g2", "g3", "home", "g2"} {
			c.send("BLPOP {m}l 0")
			reader.send("XREAD BLOCK 0 STREAMS {m}s $")
			awaitReply(t, home, "blocked_clients:2", "INFO", "clients")
			r.Move(resp.Slot("m"), resp.Slot("m"), group)
			dialPlain(t, g2).do(fmt.Sprintf("RPUSH {m}l %d; XADD {m}s 2-%[1]d f new", i), fmt.Sprintf("1; 2-%d", i))
			c.expect(fmt.Sprintf("[{m}l %d]", i))
			reader.expect(fmt.Sprintf("[[{m}s [[2-%d [f new]]]]]", i))
		}
	})
	run("whole keyspace", func(t *testing.T, c plain) {
		c.do("RANDOMKEY; SET {g3}a 1 EX 1000; RANDOMKEY; SCAN 0; SCAN x", "nil; OK; {g3}a; [0 [{g3}a]]; ERR invalid cursor")
		want := append(proc.Fill(t, home.Client(), "k", 500), "{g3}a")
		slices.Sort(want)
		keys := home.Client().Keys(ctx, "*").Val()
		if slices.Sort(keys); !slices.Equal(keys, want) {
			t.Errorf("KEYS: got %d keys, want %d", len(keys), len(want))
		}
		c.do("DBSIZE", "501")
		awaitReply(t, g2, "db0:keys=501,expires=1,", "INFO", "keyspace")
		var scanned []string
		for cursor, pages := uint64(0), 0; pages == 0 || cursor != 0; pages++ {
			page, next, err := home.Client().Scan(ctx, cursor, "", 100).Result()
			proc.Must(t, err)
			scanned, cursor = append(scanned, page...), next
			if pages == 1 { // from ahead of the cursor to a group behind it
				r.Move(16000, 16383, "home")
			}
		}
		if slices.Sort(scanned); !slices.Equal(scanned, want) {
			t.Errorf("SCAN: got %d keys, want %d", len(scanned), len(want))
		}
		c.do("FLUSHDB nonsense; DBSIZE; FLUSHDB; DBSIZE", "ERR syntax error; 501; OK; 0")
	})
	run("split commands", func(t *testing.T, c plain) {
		c.do("MGET {g2}a {g3}a", string(resp.ErrCrossSlot)+": give them a common hash tag, as in {user1}:cart and {user1}:orders, or let…")
		c.do("CONFIG SET cross-slot split", "OK")
		c.do("SET {home}a 0; MSET {g2}a 1 {home}a 2 {g3}a 3 {g2}b 4; INCR {home}a; MGET {g3}a {g2}b none {home}a {g2}a {g3}a",
			"OK; OK; 3; [3 4 nil 3 1 3]")
		c.do("EXISTS {g2}a {g3}a {g2}a none; TOUCH {g2}a {g3}a; DEL {g2}a {g3}a none; UNLINK {g2}b {home}a; DBSIZE", "3; 2; 2; 2; 0")
		c.do(`JSON.SET {g2}j $ {"a":1}; JSON.SET {g3}j $ {"a":2}; JSON.MGET {g3}j none {g2}j $.a`, "OK; OK; [[2] nil [1]]")
		c.do("MSET {g2}a 1 {g3}a; MSETNX {g2}a 1 {g3}a 2; SUNION {g2}a {g3}a", "ERR wrong number…; CROSSSLOT…; CROSSSLOT…")
	})
	run("a split write that partly fails", func(t *testing.T, c plain) {
		c.do("SET {g2}big "+strings.Repeat("v", 4<<20)+"; CONFIG SET cross-slot split maxmemory 2mb", "OK; OK")
		defer r.Admin("CONFIG", "SET", "maxmemory", 0)
		c.do("MSET {g2}a 1 {g2}b 1; SET {g3}a 1", "OOM…; OK")
		c.do("MSET {g2}a 1 {g3}a 2", "UNKNOWN…")
		dialPlain(t, g2).do("MULTI; INCR {g3}a; EXEC", "OK; QUEUED; [3]") // although its own group is full
	})
	run("permissions", func(t *testing.T, c plain) {
		c.do("ACL SETUSER app on >pw ~{g2}* +@all", "OK")
		app := dialPlain(t, home)
		app.do("AUTH app pw; SET {g2}a 1; SET {g3}a 1", "OK; OK; NOPERM…")
		proc.Must(t, app.Send(respclient.Encode("EVAL", "return redis.call('SET', 'x{g2}', 1)", "1", "{g2}a")))
		app.expect("ERR ACL failure in script…")
		g2.MustDo("CONFIG", "SET", "slowlog-log-slower-than", 0)
		app.do("GET {g2}a", "1")
		awaitReply(t, g2, app.LocalAddr().String(), "SLOWLOG", "GET")
		c.do("ACL DELUSER app", "1")
		if rest, _ := app.ReadAll(); rest != "" {
			t.Errorf("a deleted user got %q", rest)
		}
	})
	run("client-side caching", func(t *testing.T, c plain) {
		writer := dialPlain(t, g2)
		c.doTracking("HELLO 3; CLIENT TRACKING ON; GET {g3}a; GET {g2}a", "[server…; OK; nil; nil")
		writer.do("SET {g3}other 1; SET {g3}a 1", "OK; OK")
		c.awaitInvalidation("{g3}a")
		c.doTracking("GET {g2}a; SET {g2}a 1", "nil; OK")
		c.awaitInvalidation("{g2}a")
	})
	run("messages", func(t *testing.T, c plain) {
		sub := dialPlain(t, g2)
		c.do("CONFIG SET notify-keyspace-events E$", "OK")
		sub.do("SUBSCRIBE __keyevent@0__:set news; SSUBSCRIBE {g3}ch {home}ch",
			"[subscribe __keyevent@0__:set 1]; [subscribe news 2]; [ssubscribe {g3}ch 1]; [ssubscribe {home}ch 2]")
		for _, tag := range r.tags {
			c.do("SET "+tag+"k v", "OK")
			sub.expect("[message __keyevent@0__:set " + tag + "k]")
		}
		for _, publish := range []string{"PUBLISH news", "SPUBLISH {g3}ch", "SPUBLISH {home}ch"} {
			c.send(publish + " hello")
			c.next()
			sub.expect("[" + strings.NewReplacer("SPUBLISH", "smessage", "PUBLISH", "message").Replace(publish) + " hello]")
		}
	})
	run("HTTP", func(t *testing.T, c plain) {
		put, _ := http.NewRequest(http.MethodPut, home.URL("/key/%7Bg3%7Dk"), strings.NewReader("v"))
		client, done := home.HTTPClient()
		defer done()
		client.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
		response, err := client.Do(put)
		proc.Must(t, err)
		defer response.Body.Close()
		if body, _ := io.ReadAll(response.Body); response.StatusCode/100 != 2 {
			t.Fatalf("PUT: got %s: %s", response.Status, body)
		}
		c.do("GET {g3}k", "v")
	})
	run("an HTTP write outlasts its request", func(t *testing.T, _ plain) {
		body := `[["SET", "{g3}k", "` + strings.Repeat("v", 512<<10) + `"]]`
		for range 5 {
			nc, err := net.Dial("tcp", home.HTTP)
			proc.Must(t, err)
			defer nc.Close()
			proc.Must(t, nc.SetDeadline(time.Now().Add(proc.Timeout)))
			_, err = fmt.Fprintf(nc, "POST /multi-exec HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n%s", len(body), body)
			proc.Must(t, errors.Join(err, nc.(*net.TCPConn).CloseWrite())) // cancels the request's context
			if reply, err := io.ReadAll(nc); err != nil || strings.Contains(string(reply), "UNKNOWN") {
				t.Fatalf("got %s, %v", reply, err)
			}
		}
	})
	run("a client that does not read stalls no other", func(t *testing.T, c plain) {
		c.do("SET {g2}big "+strings.Repeat("v", 1<<20), "OK")
		dialPlain(t, home).send(strings.Repeat("GET {g2}big; ", 2000) + "PING")
		for i := range 50 {
			c.do("INCR {g2}n", fmt.Sprint(i+1))
		}
	})
	run("a group that is down", func(t *testing.T, c plain) {
		c.do("SET {g2}a 1", "OK")
		r.Groups["g3"].Nodes[0].Kill()
		c.do("GET {g3}a; INCR {g2}a", "CLUSTERDOWN No node of group g3 answers; 2")
		c.do("FLUSHALL", "CLUSTERDOWN…")
		c.do("GET {g2}a; INFO keyspace", "2; ")
	})
}

// awaitInvalidation reads until an invalidation for a key arrives. A busy machine may flush all keys instead.
func (c plain) awaitInvalidation(key string) {
	c.t.Helper()
	if got := c.next(); got != "[invalidate ["+key+"]]" && got != "[invalidate nil]" {
		c.t.Fatalf("got %s, want an invalidation of %s", got, key)
	}
}

// doTracking is like do for a client with tracking. It skips flushes of the cache, which a stall can cause at any time.
func (c plain) doTracking(commands, replies string) {
	c.t.Helper()
	c.send(commands)
	c.skipFlushes = true
	c.expect(replies)
}
