package server

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/server/session"
)

// mesh connects the Queries of several servers. Their data is not replicated.
type mesh struct {
	servers []*testServer
	members []*meshMember
	faults  sync.Map     // node ID to the error of its queries; context.DeadlineExceeded makes it hang
	unknown sync.Map     // the topics that node3 does not know
	rounds  atomic.Int64 // calls of AskResponsive
}

type meshMember struct {
	soleMember
	mesh *mesh
}

func newMesh(t *testing.T, mode session.Mode) *mesh {
	m := new(mesh)
	for i := range 3 {
		m.members = append(m.members, &meshMember{soleMember{id: fmt.Sprint("node", i+1)}, m})
	}
	for _, member := range m.members {
		m.servers = append(m.servers, newTestServer(t, func(o *Options) { o.NodeID, o.Queries, o.Mode = member.id, member, mode }))
	}
	return m
}

func (m *meshMember) Ask(ctx context.Context, node, topic string, request []byte) api.Answer {
	if err, ok := m.mesh.faults.Load(node); ok && node != m.id {
		if err == context.DeadlineExceeded {
			<-ctx.Done()
		}
		return api.Answer{Node: node, Err: err.(error)}
	}
	if _, ok := m.mesh.unknown.Load(topic); ok && node == "node3" {
		return api.Answer{Node: node, Err: api.ErrUnknownTopic}
	}
	return m.mesh.members[node[len(node)-1]-'1'].soleMember.Ask(ctx, node, topic, request)
}

func (m *meshMember) AskLive(ctx context.Context, topic string, request []byte) (answers []api.Answer) {
	for _, other := range m.mesh.members {
		answers = append(answers, m.Ask(ctx, other.id, topic, request))
	}
	return answers
}

func (m *meshMember) AskResponsive(ctx context.Context, topic string, request []byte) []api.Answer {
	m.mesh.rounds.Add(1)
	return slices.DeleteFunc(m.AskLive(ctx, topic, request), func(a api.Answer) bool { return a.Node == m.id })
}

// dialAll connects one client to each server, and sends it a command.
func (m *mesh) dialAll(command string) (clients []*client) {
	for _, s := range m.servers {
		c := s.dial()
		c.call(command)
		clients = append(clients, c)
	}
	return clients
}

// call sends a command and returns its reply in RESP.
func (c *client) call(command string) string {
	c.t.Helper()
	c.send(command + "\r\n")
	c.seen.Reset()
	for {
		c.readUntil("\r\n")
		if _, err := resp.Parse([]byte(c.seen.String())); err == nil {
			return c.seen.String()
		}
	}
}

func (c *client) clientID() string { return strings.Trim(c.call("CLIENT ID"), ":\r\n") }

// wantCount checks how often a pattern occurs in the reply to a command.
func (c *client) wantCount(command, pattern string, want int) {
	c.t.Helper()
	reply := c.call(command)
	if got := len(regexp.MustCompile(pattern).FindAllString(reply, -1)); got != want {
		c.t.Errorf("%s: %q occurs %d times, want %d, in %q", command, pattern, got, want, reply)
	}
}

func TestPatternCountFollowsChanges(t *testing.T) { simulate(t, testPatternCountFollowsChanges) }

func testPatternCountFollowsChanges(t *testing.T) {
	for _, older := range []bool{false, true} {
		m := newMesh(t, session.Standalone)
		if older {
			m.unknown.Store("pubsub.patterns", true)
		}
		subscribers, c := m.dialAll("PING"), m.servers[0].dial()
		for _, step := range []struct {
			node    int
			command string
			want    int
		}{
			{2, "PSUBSCRIBE a", 1}, {1, "PSUBSCRIBE a", 1}, {0, "PSUBSCRIBE b", 2}, {2, "PSUBSCRIBE c", 3}, {2, "PUNSUBSCRIBE a", 3},
			{1, "PSUBSCRIBE b", 3}, {1, "PUNSUBSCRIBE a", 2}, {2, "PUNSUBSCRIBE c", 1}, {0, "PUNSUBSCRIBE b", 1}, {1, "PUNSUBSCRIBE b", 0},
		} {
			subscribers[step.node].call(step.command)
			c.roundTrip("PUBSUB NUMPAT\r\nPUBSUB NUMPAT\r\n", fmt.Sprintf(":%d\r\n:%[1]d\r\n", step.want))
		}
	}
}

func TestReportsCoverAllNodes(t *testing.T) {
	for _, mode := range []session.Mode{session.Standalone, session.Cluster} {
		simulate(t, func(t *testing.T) {
			m, n := newMesh(t, mode), 1
			if mode == session.Standalone {
				n = 3
			}
			m.dialAll("CLIENT SETNAME worker")
			m.dialAll(`SUBSCRIBE "c\xff"`)
			m.dialAll("SSUBSCRIBE s")
			m.dialAll("GET missing")
			m.dialAll("AUTH nobody x")
			for i, c := range m.dialAll("PSUBSCRIBE p*") {
				c.call(fmt.Sprintf("PSUBSCRIBE own%d", i))
			}
			c := m.servers[1].dial()
			c.roundTrip(`PUBSUB NUMSUB "c\xff" x`+"\r\n", fmt.Sprintf("*4\r\n$2\r\nc\xff\r\n:%d\r\n$1\r\nx\r\n:0\r\n", n))
			c.roundTrip("PUBSUB SHARDNUMSUB s\r\n", fmt.Sprintf("*2\r\n$1\r\ns\r\n:%d\r\n", n))
			c.roundTrip("PUBSUB CHANNELS\r\nPUBSUB CHANNELS x*\r\n", "*1\r\n$2\r\nc\xff\r\n*0\r\n")
			c.roundTrip("PUBSUB NUMPAT\r\n", fmt.Sprintf(":%d\r\n", 1+n))
			c.wantCount("CLIENT LIST", "name=worker", n)
			c.wantCount("CLIENT LIST TYPE pubsub", "id=", 3*n)
			c.wantCount("RAFT.NODE CLIENT LIST NAME worker", "id=", 1)
			c.wantCount("ACL LOG", fmt.Sprintf(`^\*1\r\n.*\n.*\ncount\r\n:%d\r`, n), 1)
			for _, field := range []string{
				fmt.Sprint("connected_clients:", 6*n+1), fmt.Sprint("pubsub_clients:", 3*n), "pubsub_channels:1", fmt.Sprint("pubsub_patterns:", 1+n),
				fmt.Sprint("keyspace_misses:", n), fmt.Sprint("errorstat_WRONGPASS:count=", n), fmt.Sprint("cmdstat_get:calls=", n),
			} {
				c.wantCount("INFO all", field+`\b`, 1)
			}
			c.wantCount("RAFT.NODE INFO", `connected_clients:7\b`, 1)
			c.roundTrip("ACL LOG RESET\r\nACL LOG\r\nCONFIG RESETSTAT\r\n", "+OK\r\n*0\r\n+OK\r\n")
			c.wantCount("INFO stats", "keyspace_misses:0", 1)
			c.roundTrip("RAFT.NODE SET k v\r\n", "-ERR RAFT.NODE cannot run 'set'\r\n")
		})
	}
}

func TestNodeScopeChecksPermissions(t *testing.T) {
	c := newTestServer(t).dial()
	c.roundTrip("ACL SETUSER default -client|list\r\n", "+OK\r\n")
	c.wantCount("RAFT.NODE CLIENT LIST", "^-NOPERM", 1)
}

func TestNodeScopeResolvesRenames(t *testing.T) {
	s := newConfiguredServer(t, &Startup{Renames: []Directive{{Name: "RAFT.NODE", Args: []string{"HERE"}}}})
	s.dial().roundTrip("HERE HERE PUBSUB NUMPAT\r\nHERE PUBSUB NUMPAT\r\n", "-ERR RAFT.NODE cannot run 'raft.node'\r\n:0\r\n")
}

func TestSlowlogCoversAllNodes(t *testing.T) {
	simulate(t, func(t *testing.T) {
		m := newMesh(t, session.Standalone)
		clients := m.dialAll("PING")
		for i, c := range clients {
			m.servers[i].shared.Slowlog.Threshold.Store(0)
			c.call(fmt.Sprint("ECHO word", i))
			m.servers[i].shared.Slowlog.Threshold.Store(-1)
			time.Sleep(time.Millisecond)
		}
		c := clients[0]
		c.wantCount("SLOWLOG GET", "(?s)word2.*word1.*word0", 1)
		c.wantCount("SLOWLOG GET 1", "word.", 1)
		c.roundTrip("SLOWLOG LEN\r\nRAFT.NODE SLOWLOG LEN\r\nSLOWLOG RESET\r\nSLOWLOG LEN\r\n", ":3\r\n:1\r\n+OK\r\n:0\r\n")
	})
}

func TestControlOfOtherNodesClients(t *testing.T) {
	simulate(t, func(t *testing.T) {
		m := newMesh(t, session.Standalone)
		workers, admin := m.dialAll("CLIENT SETNAME worker"), m.servers[0].dial()
		id := workers[2].clientID()
		admin.wantCount("CLIENT LIST ID "+id, "id=", 1)

		workers[2].send("BLPOP q 0\r\n")
		until(t, "the client to block", func() bool { return strings.Contains(admin.call("INFO clients"), "blocked_clients:1") })
		admin.roundTrip("CLIENT UNBLOCK "+id+"\r\n", ":1\r\n")
		workers[2].expect("*-1\r\n")

		admin.roundTrip("CLIENT PAUSE 100000 WRITE\r\n", "+OK\r\n")
		workers[1].send("SET k v\r\n")
		until(t, "the client to pause", func() bool { return strings.Contains(admin.call("INFO clients"), "blocked_clients:1") })
		admin.roundTrip("CLIENT UNPAUSE\r\n", "+OK\r\n")
		workers[1].expect("+OK\r\n")
		start := time.Now()
		admin.roundTrip("RAFT.NODE CLIENT PAUSE 1000\r\nRAFT.NODE CLIENT UNPAUSE\r\n", "+OK\r\n+OK\r\n")
		if waited := time.Since(start); waited >= time.Second {
			t.Errorf("UNPAUSE was paused for %v", waited)
		}

		admin.roundTrip("RAFT.NODE CLIENT KILL ID "+id+"\r\nCLIENT KILL NAME worker\r\n", ":0\r\n:3\r\n")
		for _, c := range workers {
			c.expectDisconnect()
		}
	})
}

// A killed client is gone before its goroutine has noticed.
func TestKilledClientIsNotListed(t *testing.T) {
	simulate(t, func(t *testing.T) {
		m := newMesh(t, session.Standalone)
		admin := m.servers[0].dial()
		for range 20 {
			id := m.servers[0].dial().clientID()
			admin.roundTrip("CLIENT KILL ID "+id+"\r\nCLIENT KILL ID "+id+"\r\nCLIENT LIST ID "+id+"\r\n", ":1\r\n:0\r\n$0\r\n\r\n")
		}
	})
}

// As in Redis, a command that is rejected for its name or arity is still the client's last.
func TestLastCommandWasRejected(t *testing.T) {
	s := newTestServer(t)
	c, admin := s.dial(), s.dial()
	list := "CLIENT LIST ID " + c.clientID()
	c.call("GET")
	admin.wantCount(list, " cmd=get ", 1)
	c.call("NOSUCH")
	admin.wantCount(list, " cmd=NULL ", 1)
}

func TestAbsentMember(t *testing.T) {
	for _, tt := range []struct {
		fault error
		want  string // the reply to a command that must reach all clients
	}{
		{api.ErrMemberDown, `^\+OK`},
		{api.ErrUnknownTopic, `^-ERR node3 did not confirm the command \(the member runs an older binary\)`},
		{api.ErrQueryRefused, `^-ERR node3 did not confirm the command \(the member refused the request\)`},
		{context.DeadlineExceeded, `^-ERR node3 did not confirm the command \(no answer in time\)`},
	} {
		simulate(t, func(t *testing.T) {
			m := newMesh(t, session.Standalone)
			clients := m.dialAll("GET missing")
			c := clients[0]
			c.wantCount("INFO stats", "keyspace_misses:3", 1)
			m.faults.Store("node3", tt.fault)
			c.wantCount("INFO", "connected_clients:2|keyspace_misses:3", 2)
			c.wantCount("CLIENT LIST", "id=", 2)
			c.wantCount("CLIENT UNPAUSE", tt.want, 1)
			c.wantCount("SLOWLOG RESET", tt.want, 1)
			c.roundTrip("CLIENT KILL ID "+clients[1].clientID()+"\r\n", ":1\r\n")
		})
	}
}

func TestMonitorCoversAllNodes(t *testing.T) {
	simulate(t, func(t *testing.T) {
		m := newMesh(t, session.Standalone)
		all, one, other := m.servers[0].dial(), m.servers[0].dial(), m.servers[2].dial()
		all.call("MONITOR")
		one.call("RAFT.NODE MONITOR")
		other.call("ECHO first")
		all.readUntil(`"ECHO" "first"` + "\r\n")
		time.Sleep(time.Minute) // the lease is renewed
		other.call("ECHO second")
		all.readUntil(`"ECHO" "second"` + "\r\n")
		m.servers[0].dial().call("ECHO local")
		one.seen.Reset()
		if one.readUntil("\r\n"); !strings.Contains(one.seen.String(), "local") {
			t.Errorf("the monitor of one node got %q", one.seen.String())
		}
		all.conn.Close()
		time.Sleep(time.Minute)
		if m.servers[2].shared.Monitors().Active() {
			t.Error("the other node still relays its commands")
		}
	})
}

func TestRedirectToAnotherNode(t *testing.T) {
	simulate(t, func(t *testing.T) {
		m := newMesh(t, session.Standalone)
		reader, target, writer := m.servers[0].dial(), m.servers[1].dial(), m.servers[0].dial()
		track := func(target string) {
			t.Helper()
			reader.roundTrip("CLIENT TRACKING ON REDIRECT "+target+"\r\nGET k\r\n", "+OK\r\n$1\r\nv\r\n")
		}
		writer.call("SET k v")
		id := target.clientID()
		target.call("SUBSCRIBE __redis__:invalidate")
		track(id)
		const header = "*3\r\n$7\r\nmessage\r\n$20\r\n__redis__:invalidate\r\n"
		writer.call("SET k v")
		target.expect(header + "*1\r\n$1\r\nk\r\n")
		writer.call("FLUSHALL")
		target.expect(header + "$-1\r\n")

		writer.call("SET k v")
		track(id)
		writer.roundTrip("CLIENT KILL ID "+id+"\r\nSET k v\r\n", ":1\r\n+OK\r\n")
		until(t, "the broken redirect", func() bool { return strings.Contains(reader.call("CLIENT TRACKINGINFO"), "broken_redirect") })
		reader.wantCount("CLIENT TRACKING ON REDIRECT "+id, "does not exist", 1)

		target = m.servers[2].dial()
		target.call("HELLO 3")
		track(target.clientID())
		writer.call("SET k v")
		target.expect(">2\r\n$10\r\ninvalidate\r\n*1\r\n$1\r\nk\r\n")
		reader.call("GET k")
		m.faults.Store("node3", context.DeadlineExceeded)
		writer.call("SET k v")
		reader.expectDisconnect()
	})
}
