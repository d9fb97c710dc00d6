package server

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/server/internal/route"
	"github.com/raftkv/raftkv/server/session"
)

// clusterFixture is node1 of three, with one port of each kind. Tests control leadership and
// liveness.
type clusterFixture struct {
	*fake
	server *Server
	t      *testing.T

	lock    sync.Mutex
	members []api.MemberStatus // guarded by lock
	changed chan struct{}      // guarded by lock
	polls   int                // guarded by lock: calls of Changed
}

var (
	mainPort     = session.Port{}
	forwardPort  = session.Port{Mode: session.Standalone}
	sentinelPort = session.Port{Mode: session.Sentinel}
	outsidePort  = session.Port{Outside: true}
)

// newClusterFixture makes node2 the leader. Member n listens on 637n, 737n (forwarding), 2637n
// (Sentinel) and 900n (external).
func newClusterFixture(t *testing.T) *clusterFixture {
	s := &clusterFixture{fake: newFake(t), t: t, changed: make(chan struct{})}
	for n := 1; n <= 3; n++ {
		at := func(prefix string) string { return fmt.Sprint(prefix, n) }
		s.members = append(s.members, api.MemberStatus{
			Member: system.Member{ID: at("node"), RESP: at("10.0.0.1:637")}, Voter: true, Alive: true,
			Ports: api.Ports{Forward: at("10.0.0.1:737"), Sentinel: at("10.0.0.1:2637"), Outside: at("db.example:900")},
		})
	}
	s.leader, s.self = s.members[1].Member, false
	s.server = New(Options{NodeID: "node1", Logger: slog.New(slog.DiscardHandler)}, s, s.machine)
	s.own = s.server
	t.Cleanup(func() { _ = s.server.Shutdown(context.Background()) })
	s.dial(mainPort).roundTrip(inline("PING"), "+PONG\r\n")
	s.change(func([]api.MemberStatus) {})
	return s
}

func (s *clusterFixture) Members() []api.MemberStatus {
	s.lock.Lock()
	defer s.lock.Unlock()
	return slices.Clone(s.members)
}

func (s *clusterFixture) Ports(id string) api.Ports {
	for _, m := range s.Members() {
		if m.ID == id {
			return m.Ports
		}
	}
	return api.Ports{}
}

func (s *clusterFixture) Changed() <-chan struct{} {
	s.lock.Lock()
	defer s.lock.Unlock()
	s.polls++
	return s.changed
}

// change edits the members and waits until the server has published the events.
func (s *clusterFixture) change(edit func(ms []api.MemberStatus)) {
	for i := range 2 { // the second poll starts only after the first is done
		s.lock.Lock()
		if i == 0 {
			edit(s.members)
		}
		looks := s.polls
		close(s.changed)
		s.changed = make(chan struct{})
		s.lock.Unlock()
		until(s.t, "a look at the members", func() bool {
			s.lock.Lock()
			defer s.lock.Unlock()
			return s.polls > looks
		})
	}
}

// elect makes member n the leader; 0 means no leader.
func (s *clusterFixture) elect(n int) {
	var leader system.Member
	if n > 0 {
		leader = s.Members()[n-1].Member
	}
	s.set(func(f *fake) { f.leader, f.self = leader, n == 1 })
	s.change(func([]api.MemberStatus) {})
}

func (s *clusterFixture) dial(p session.Port) *client {
	s.t.Helper()
	ln := listen(s.t)
	go func() { _ = s.server.ServeAt(p, ln) }()
	return (&testServer{addr: ln.Addr().String(), t: s.t}).dial()
}

// words sends a command and returns the reply's lines, without RESP headers, joined by spaces.
func (c *client) words(line string) string {
	c.t.Helper()
	c.seen.Reset()
	c.send(inline(line, "PING end"))
	c.readUntil("$3\r\nend\r\n")
	var all []string
	for _, l := range strings.Split(strings.TrimSuffix(c.seen.String(), "$3\r\nend\r\n"), "\r\n") {
		if l != "" && (!strings.ContainsAny(l[:1], "$*%>") || l == "*" || l == "*-1") {
			all = append(all, l)
		}
	}
	return strings.Join(all, " ")
}

func (c *client) expectContains(line string, parts ...string) {
	c.t.Helper()
	got := c.words(line)
	for _, part := range parts {
		if absent, ok := strings.CutPrefix(part, "!"); strings.Contains(got, absent) == ok {
			c.t.Errorf("%s: got %q, want %q", line, got, part)
		}
	}
}

// last returns the newest session.
func (s *clusterFixture) last() *session.Session {
	all := s.server.shared.Clients.All()
	return all[len(all)-1]
}

func TestFollowerListenerModes(t *testing.T) {
	s := newClusterFixture(t)
	c := s.dial(mainPort)
	c.expectContains("INFO", "redis_mode:cluster", "cluster_enabled:1", "role:slave", "master_port:6372")
	c.expectContains("HELLO", "mode cluster role replica")
	c.expectContains("CONFIG GET cluster-enabled", "yes")
	c.roundTrip(inline("CONFIG GET slaveof"), "*2\r\n$7\r\nslaveof\r\n$13\r\n10.0.0.1 6372\r\n")
	c.expectContains("GET foo", "-MOVED 12182 10.0.0.1:6372")

	c = s.dial(forwardPort)
	c.expectContains("INFO", "redis_mode:standalone", "cluster_enabled:0", "role:master connected_slaves:0", "!master_host")
	c.expectContains("HELLO", "mode standalone role master")
	c.expectContains("ROLE", "master")
	c.expectContains("CONFIG GET cluster-enabled", "no")
	c.roundTrip(inline("CONFIG GET replicaof"), "*2\r\n$9\r\nreplicaof\r\n$0\r\n\r\n")
	for _, line := range []string{"CLUSTER SLOTS", "CLUSTER INFO", "CLUSTER HELP", "CLUSTER MEET a 1", "ASKING"} {
		c.roundTrip(inline(line), "-ERR This instance has cluster support disabled\r\n")
	}
	c.roundTrip(inline("SELECT 15", "READONLY", "READWRITE"), "+OK\r\n+OK\r\n+OK\r\n")

	c = s.dial(sentinelPort)
	c.expectContains("INFO", "redis_mode:sentinel", "master0:name=mymaster,status=ok,address=10.0.0.1:7372,slaves=2,sentinels=3", "!role:", "!# Keyspace")
	c.expectContains("HELLO", "mode sentinel modules")
	c.expectContains("ROLE", "sentinel mymaster")
	c.expectContains("GET x", "-ERR unknown command 'GET', with args beginning with: 'x'")
}

func TestExternalAddresses(t *testing.T) {
	s := newClusterFixture(t)
	c := s.dial(outsidePort)
	for line, want := range map[string]string{
		"SET foo 1": "-MOVED 12182 db.example:9002", "CLUSTER SLOTS": "db.example :9002", "CLUSTER SHARDS": ":9003 ip db.example",
		"CLUSTER NODES": "db.example:9001@", "ROLE": "slave db.example :9002", "INFO replication": "master_host:db.example master_port:9002",
		"SENTINEL MASTERS": "ip db.example port 9002", "SENTINEL REPLICAS mymaster": "name db.example:9003", "SENTINEL SENTINELS mymaster": "port 9003",
	} {
		c.expectContains(line, want, "!10.0.0.1")
	}
	c.expectContains("CLIENT CAPA redirect\r\nGET foo", "-REDIRECT db.example:9002")
	s.change(func(ms []api.MemberStatus) { ms[2].Ports = api.Ports{} })
	c.expectContains("CLUSTER NODES", "!6373", "!:0@0 slave")
	s.elect(3)
	c.expectContains("GET foo", string(route.ErrNoOutside))
}

func TestCapaRedirect(t *testing.T) {
	for port, to := range map[session.Port]string{mainPort: "10.0.0.1:6372", forwardPort: "10.0.0.1:7372"} {
		s := newClusterFixture(t)
		redirect := "-REDIRECT " + to + "\r\n"
		c := s.dial(port)
		c.roundTrip(inline("CLIENT CAPA other REDIRECT", "GET a", "SET a 1"), "+OK\r\n"+redirect+redirect)
		c.roundTrip(inline("BLPOP a 0"), redirect)
		c.roundTrip(inline("MULTI", "SET a 1", "EXEC"), "+OK\r\n"+redirect+"-EXECABORT Transaction discarded because of previous errors.\r\n")
		c.roundTrip(inline("READONLY", "GET a", "RESET", "GET a"), "+OK\r\n$-1\r\n+RESET\r\n"+redirect)
		c.expectContains("ROLE", "slave")
		s.elect(1)
		c.send(inline("MULTI", "SET a 1"))
		c.expect("+OK\r\n+QUEUED\r\n")
		s.elect(2)
		c.roundTrip(inline("EXEC"), redirect)
	}
	newClusterFixture(t).dial(mainPort).expectContains("CLIENT CAPA other\r\nGET foo\r\nCLIENT CAPA redirect", "-MOVED")
}

func TestShorterLists(t *testing.T) {
	s := newClusterFixture(t)
	s.elect(1)
	c := s.dial(mainPort)
	c.expectContains("CLUSTER SLOTS", ":6371", ":6372", ":6373")
	s.change(func(ms []api.MemberStatus) { ms[1].Missed = true })
	c.expectContains("CLUSTER SLOTS", ":6371", "!:6372", ":6373")
	if got := c.words("CLUSTER SHARDS"); strings.Index(got, ":6373") > strings.Index(got, ":6372") || !strings.HasSuffix(got, "health fail") {
		t.Errorf("the missed node is not the last: %s", got)
	}
	s.change(func(ms []api.MemberStatus) { ms[2].Ports.Standalone = true })
	c.expectContains("CLUSTER SLOTS", "!:6373")
	s.elect(3)
	c.expectContains("CLUSTER SLOTS", ":16383 10.0.0.1 :6373")
}

func TestSentinelAnswers(t *testing.T) { simulate(t, testSentinelAnswers) }

func testSentinelAnswers(t *testing.T) {
	s := newClusterFixture(t)
	for _, port := range []session.Port{mainPort, forwardPort, sentinelPort} {
		c := s.dial(port)
		c.expectContains("SENTINEL GET-MASTER-ADDR-BY-NAME mymaster", "10.0.0.1 7372")
		c.expectContains("SENTINEL MASTER mymaster", "flags master ", "num-slaves 2 num-other-sentinels 2 quorum 2")
		c.expectContains("SENTINEL SLAVES mymaster", "name 10.0.0.1:7371", "name 10.0.0.1:7373", "master-link-status ok master-host 10.0.0.1 master-port 7372", "!s_down")
		c.expectContains("SENTINEL SENTINELS mymaster", "port 26372", "port 26373", "!port 26371")
		c.expectContains("SENTINEL CKQUORUM mymaster", "+OK 3 usable Sentinels.")
	}
	c := s.dial(mainPort)
	if id := c.words("SENTINEL MYID"); id != c.words("CLUSTER MYID") {
		t.Errorf("the id is %q", id)
	}
	s.change(func(ms []api.MemberStatus) {
		ms[1].Ports, ms[1].Older, ms[2].Alive, ms[2].Voter = api.Ports{}, true, false, false
	})
	c.expectContains("SENTINEL MASTERS", "port 6372", "num-other-sentinels 1")
	c.expectContains("SENTINEL REPLICAS mymaster", "flags s_down,slave,disconnected", "s-down-time", "slave-priority 0")

	s.change(func(ms []api.MemberStatus) { ms[1].Alive = false })
	s.elect(0)
	c.expectContains("SENTINEL CKQUORUM mymaster", "-NOQUORUM 1 usable Sentinels.")
	c.expectContains("SENTINEL FAILOVER mymaster", "-CLUSTERDOWN")
	c.expectContains("SENTINEL MASTERS", "flags s_down,o_down,master")
	c.expectContains("SENTINEL GET-MASTER-ADDR-BY-NAME mymaster", "10.0.0.1 6372")
	c.send(inline("SENTINEL GET-MASTER-ADDR-BY-NAME mymaster"))
	until(t, "the client waits", s.last().Blocked)
	s.elect(1)
	c.expect("*2\r\n$8\r\n10.0.0.1\r\n$4\r\n7371\r\n")
	c.expectContains("SENTINEL FAILOVER mymaster", "-NOGOODSLAVE")
}

func TestLeaderIsTheLastSentinelToAnswer(t *testing.T) {
	s := newClusterFixture(t)
	s.elect(1)
	c := s.dial(sentinelPort)
	c.words("PING")
	start := time.Now()
	c.expectContains("SENTINEL GET-MASTER-ADDR-BY-NAME mymaster", "7371")
	if took := time.Since(start); took < 30*time.Millisecond {
		t.Errorf("it has answered after %s", took)
	}
}

func TestSentinelEvents(t *testing.T) { simulate(t, testSentinelEvents) }

func testSentinelEvents(t *testing.T) {
	s := newClusterFixture(t)
	listen := func(p session.Port, lines ...string) *client {
		c := s.dial(p)
		c.words("HELLO 3\r\n" + strings.Join(lines, "\r\n"))
		return c
	}
	all, asker := listen(sentinelPort, "PSUBSCRIBE *"), listen(mainPort, "SENTINEL MYID", "PSUBSCRIBE *")
	named, signed := listen(mainPort, "SUBSCRIBE +switch-master"), listen(forwardPort, "PSUBSCRIBE [-+]sdown")
	outside, ordinary := listen(outsidePort, "SUBSCRIBE +switch-master"), listen(mainPort, "PSUBSCRIBE *")
	hears := func(c *client, want ...string) {
		t.Helper()
		got := strings.ReplaceAll(c.words("PING"), "pmessage * ", "")
		if !strings.Contains(got, "+PONG") || strings.Join(strings.Fields(strings.Replace(got, "+PONG", "", 1)), " ") != strings.Join(want, " ") {
			t.Errorf("got  %q\nwant %q", got, want)
		}
	}
	slave := func(n, master int) string {
		return fmt.Sprintf("slave 10.0.0.1:737%d 10.0.0.1 737%d @ mymaster 10.0.0.1 737%d", n, n, master)
	}
	s.elect(0)
	s.change(func(ms []api.MemberStatus) { ms[1].Alive = false })
	s.elect(3)
	s.change(func(ms []api.MemberStatus) { ms[1].Alive = true })
	const gone, switched = "+sdown master mymaster 10.0.0.1 7372", "+switch-master mymaster 10.0.0.1 7372 10.0.0.1 7373"
	for _, c := range []*client{all, asker} {
		hears(c, gone, switched, "+slave", slave(1, 3), "+slave", slave(2, 3), "+sdown", slave(2, 3), "-sdown", slave(2, 3))
	}
	hears(named, "message", switched)
	hears(outside, "message +switch-master mymaster db.example 9002 db.example 9003")
	signed.expectContains("PING", gone, "-sdown slave", "!+switch-master")
	hears(ordinary)

	s.change(func([]api.MemberStatus) { s.members[1].ID, s.members[1].Ports.Forward = "node4", "10.0.0.1:7374" })
	hears(all, "+slave", slave(4, 3), "+sdown", slave(2, 3))

	s.dial(mainPort).roundTrip(inline("PUBLISH +switch-master forged", "PUBLISH news x"), ":0\r\n:2\r\n")
	hears(named)
	hears(all)
	hears(ordinary, "news x")
}

func TestSentinelInRulesWaitsForOlderMembers(t *testing.T) {
	s := newClusterFixture(t)
	s.elect(1)
	c := s.dial(mainPort)
	log := func(change api.Command) {
		done := make(chan struct{})
		p := api.Proposal{Proto: 2, Done: func([]byte, error) { close(done) }}
		p.System, p.Commands = true, []api.Command{change}
		s.Submit([]api.Proposal{p})
		<-done
	}
	log(system.ClusterInit("old"))
	log(system.ClusterVersion(5))
	c.expectContains("ACL SETUSER u +@admin", "+OK")
	for _, rule := range []string{"+sentinel", "-SENTINEL|failover", "(+sentinel|masters)"} {
		c.expectContains("ACL SETUSER u "+rule, "cluster version 6")
	}
	log(system.ClusterVersion(6))
	c.expectContains("ACL SETUSER u reset +sentinel -sentinel|failover", "+OK")
	c.expectContains("ACL DRYRUN u sentinel masters", "+OK")
	c.expectContains("ACL DRYRUN u sentinel failover mymaster", "no permissions")
}
