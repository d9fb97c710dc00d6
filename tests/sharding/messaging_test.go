//go:build integration

package sharding

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/respclient"
)

// textConn sends inline commands, and renders replies and push messages as text.
type textConn struct {
	t *testing.T
	*respclient.Conn
}

func dialText(t *testing.T, addr string) *textConn {
	t.Helper()
	return &textConn{t, respclient.Open(t, addr, proc.Timeout)}
}

func (c *textConn) send(lines ...string) *textConn {
	c.t.Helper()
	proc.Must(c.t, c.Send(strings.Join(lines, "\r\n")+"\r\n"))
	return c
}

// next returns the next value, or the text of the read error.
func (c *textConn) next() string {
	v, err := c.Receive()
	if err != nil {
		return err.Error()
	}
	return valueText(v)
}

// want checks that each of the next values contains the corresponding text.
func (c *textConn) want(texts ...string) *textConn {
	c.t.Helper()
	for _, want := range texts {
		if got := c.next(); !strings.Contains(got, want) {
			c.t.Fatalf("%s: got %q, want %q", c.RemoteAddr(), got, want)
		}
	}
	return c
}

// await repeats a command until its reply contains want.
func (c *textConn) await(line, want string) *textConn {
	c.t.Helper()
	proc.Eventually(c.t, proc.Timeout, line, func() error {
		if got := c.send(line).next(); !strings.Contains(got, want) {
			return fmt.Errorf("%s: got %q, want %q", c.RemoteAddr(), got, want)
		}
		return nil
	})
	return c
}

func valueText(v resp.Value) string {
	switch v.Kind {
	case resp.KindNull:
		return "nil"
	case resp.KindInt:
		return fmt.Sprint(":", v.Int)
	case resp.KindArray, resp.KindPush, resp.KindMap:
		var elems []string
		for _, e := range v.Elems {
			elems = append(elems, valueText(e))
		}
		return fmt.Sprint(elems)
	}
	return v.Text()
}

// awaitFeeds returns once all nodes receive all messages, with nothing left to read for the subscribers.
// Each node must have one subscriber to the channel.
func awaitFeeds(t *testing.T, publish string, nodes []*proc.Node, subscribers []*textConn) {
	t.Helper()
	for _, n := range nodes {
		dialText(t, n.RESP).await(publish+" probe", ":1")
	}
	dialText(t, nodes[0].RESP).send(publish + " ready").want(":1")
	for _, c := range subscribers {
		for got := c.next(); !strings.HasSuffix(got, " ready]"); got = c.next() {
			if !strings.HasSuffix(got, " probe]") {
				t.Fatalf("got %q, want a probe", got)
			}
		}
	}
}

// With two groups, bar (slot 5061) belongs to home and foo (slot 12182) to g2.

func testMessagesFollowTheirSlot(t *testing.T, s *proc.Sharded) {
	s.Admin("CONFIG", "SET", "notify-keyspace-events", "E$")
	g2, home := s.Groups["g2"], s.Home.Leader()
	g2.WaitCaughtUp(g2.Follower())
	var subscribers, caches []*textConn
	for _, n := range g2.Nodes {
		subscribers = append(subscribers, dialText(t, n.RESP).send("SSUBSCRIBE foo").want("[ssubscribe foo :1]"))
	}
	awaitFeeds(t, "SPUBLISH foo", g2.Nodes, subscribers)
	c, moved := dialText(t, g2.Leader().RESP), "MOVED 5061 "+home.RESP
	c.send("SSUBSCRIBE bar", "SSUBSCRIBE foo bar").want(moved, "CROSSSLOT")
	c.send("SPUBLISH foo 1", "SPUBLISH bar x", "SPUBLISH foo 2").want(":1", moved, ":1")
	c.send("MULTI", "SPUBLISH bar x", "EXEC").want("OK", moved, "EXECABORT")
	c.send("MULTI", "SET a 1", "SPUBLISH foo x", "EXEC").want("OK", "QUEUED", "QUEUED", "CROSSSLOT")

	const event = "__keyevent@0__:set"
	homeEvents := dialText(t, home.RESP).send("SUBSCRIBE " + event).want("subscribe")
	ownEvents := dialText(t, g2.Follower().RESP).send("SUBSCRIBE " + event).want("subscribe")
	c.send("MULTI", "SET foo old", "SPUBLISH foo 3", "EXEC").want("OK", "QUEUED", "QUEUED", "[OK :1]")
	ownEvents.want(event + " foo]")
	for i, n := range g2.Nodes {
		subscribers[i].want("[smessage foo 1]", "[smessage foo 2]", "[smessage foo 3]")
		caches = append(caches, dialText(t, n.RESP).send("HELLO 3", "READONLY", "CLIENT TRACKING ON", "GET foo").want("proto :3", "OK", "OK", "old"))
	}

	s.Move(12182, 12182, "home")
	for i := range g2.Nodes {
		caches[i].want("[invalidate nil]")
		subscribers[i].want("[sunsubscribe foo :0]").send("SSUBSCRIBE foo").want("MOVED 12182 " + home.RESP)
	}
	home.MustDo("SET", "bar", 1)
	homeEvents.want(event + " bar]")

	for _, n := range s.Home.Nodes {
		n.Kill()
	}
	for _, subscriber := range subscribers {
		subscriber.send("SSUBSCRIBE a").want("[ssubscribe a :1]")
	}
	awaitFeeds(t, "SPUBLISH a", g2.Nodes, subscribers)
}

func TestPublishReachesAllGroups(t *testing.T) {
	t.Parallel()
	s := proc.ShardedOf(t, proc.StartCluster(t, 2))
	g2 := s.StartGroup("g2", 2)
	nodes := slices.Concat(s.Home.Nodes, g2.Nodes)
	var subscribers []*textConn
	for _, n := range nodes {
		if n == g2.Nodes[0] { // the home group's subscriptions precede the second group, which accepts none while it waits
			s.Admin("RAFT.GROUP", "ADD", "g2", n.Raft)
			s.WaitBalanced()
		}
		subscribers = append(subscribers, dialText(t, n.RESP).send("SUBSCRIBE c").want("[subscribe c :1]"))
	}
	awaitFeeds(t, "PUBLISH c", nodes, subscribers)

	const each = 50
	var publishers []*textConn
	for _, n := range nodes {
		publishers = append(publishers, dialText(t, n.RESP))
	}
	for i := range each * len(nodes) {
		publishers[i%len(nodes)].send(fmt.Sprint("PUBLISH c ", i))
	}
	seen := map[string]bool{}
	for range each * len(nodes) {
		m := subscribers[0].next()
		if seen[m] || !strings.HasPrefix(m, "[message c ") {
			t.Fatalf("got %q, want a new message", m)
		}
		seen[m] = true
		for _, c := range subscribers[1:] {
			c.want(m)
		}
	}

	s.Admin("RAFT.TRANSFER", s.Home.Follower().ID)
	awaitFeeds(t, "PUBLISH c", nodes, subscribers)
	dialText(t, g2.Leader().RESP).
		send(`EVAL "return redis.call('PUBLISH', 'c', 'script')" 0`, "MULTI", "SET foo 1", "PUBLISH c exec", "EXEC").
		want(":1", "OK", "QUEUED", "QUEUED", "[OK :1]")
	for _, c := range subscribers {
		c.want("[message c script]", "[message c exec]")
	}

	s.Admin("RAFT.GROUP", "REMOVE", "g2")
	s.WaitBalanced()
	subscribers[2].want("EOF")
	dialText(t, nodes[2].RESP).send("SUBSCRIBE c", "PUBLISH c lost").want("CLUSTERDOWN", "CLUSTERDOWN")
	awaitFeeds(t, "PUBLISH c", nodes[:2], subscribers[:2])
}
