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
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/server/session"
)

// stage is node1 of three, with a port of each kind. Tests say who leads and who answers.
type stage struct {
	*fake
	server *Server
	t      *testing.T

	lock     sync.Mutex
	members  []api.MemberStatus      // guarded by lock
	changed  chan struct{}           // guarded by lock
	looks    int                     // guarded by lock: calls of Changed
	referred map[string]api.Referral // guarded by lock, by member
}

var (
	mainPort     = session.Port{}
	forwardPort  = session.Port{Face: session.Standalone}
	sentinelPort = session.Port{Face: session.Sentinel}
	outsidePort  = session.Port{Outside: true}
)

// newStage lets node2 lead. Member n has the ports 637n, 737n to forward, 2637n as a Sentinel,
// and 900n outside.
func newStage(t *testing.T) *stage {
	s := &stage{fake: newFake(t), t: t, changed: make(chan struct{}), referred: map[string]api.Referral{}}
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

func (s *stage) Members() []api.MemberStatus {
	s.lock.Lock()
	defer s.lock.Unlock()
	return slices.Clone(s.members)
}

func (s *stage) Ports(id string) api.Ports {
	for _, m := range s.Members() {
		if m.ID == id {
			return m.Ports
		}
	}
	return api.Ports{}
}

func (s *stage) Changed() <-chan struct{} {
	s.lock.Lock()
	defer s.lock.Unlock()
	s.looks++
	return s.changed
}

func (s *stage) Refer(_ context.Context, ids []string, _ string, as api.Referral) {
	s.lock.Lock()
	defer s.lock.Unlock()
	for _, id := range ids {
		s.referred[id] = as
	}
}

func (s *stage) Referred(string) api.Referral {
	s.lock.Lock()
	defer s.lock.Unlock()
	return s.referred["node1"]
}

// change edits the members, and waits until the server has told its subscribers.
func (s *stage) change(edit func(ms []api.MemberStatus)) {
	for i := range 2 { // it begins the second look when it has finished the first
		s.lock.Lock()
		if i == 0 {
			edit(s.members)
		}
		looks := s.looks
		close(s.changed)
		s.changed = make(chan struct{})
		s.lock.Unlock()
		until(s.t, "a look at the members", func() bool {
			s.lock.Lock()
			defer s.lock.Unlock()
			return s.looks > looks
		})
	}
}

// elect lets member n lead; 0 means none.
func (s *stage) elect(n int) {
	var leader system.Member
	if n > 0 {
		leader = s.Members()[n-1].Member
	}
	s.set(func(f *fake) { f.leader, f.self = leader, n == 1 })
	s.change(func([]api.MemberStatus) {})
}

func (s *stage) dial(p session.Port) *client {
	s.t.Helper()
	ln := listen(s.t)
	go func() { _ = s.server.ServeAt(p, ln) }()
	return (&testServer{addr: ln.Addr().String(), t: s.t}).dial()
}

// words sends a command and returns the lines of its reply without RESP's headers, joined by blanks.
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

func (c *client) says(line string, parts ...string) {
	c.t.Helper()
	got := c.words(line)
	for _, part := range parts {
		if absent, ok := strings.CutPrefix(part, "!"); strings.Contains(got, absent) == ok {
			c.t.Errorf("%s: got %q, want %q", line, got, part)
		}
	}
}

// last is the newest session.
func (s *stage) last() *session.Session {
	all := s.server.shared.Clients.All()
	return all[len(all)-1]
}

func TestFacesOfAFollower(t *testing.T) {
	s := newStage(t)
	c := s.dial(mainPort)
	c.says("INFO", "redis_mode:cluster", "cluster_enabled:1", "role:slave", "master_port:6372")
	c.says("HELLO", "mode cluster role replica")
	c.says("CONFIG GET cluster-enabled", "yes")
	c.says("GET foo", "-MOVED 12182 10.0.0.1:6372")

	c = s.dial(forwardPort)
	c.says("INFO", "redis_mode:standalone", "cluster_enabled:0", "role:master connected_slaves:0", "!master_host")
	c.says("HELLO", "mode standalone role master")
	c.says("ROLE", "master")
	c.says("CONFIG GET cluster-enabled", "no")
	for _, line := range []string{"CLUSTER SLOTS", "CLUSTER INFO", "CLUSTER HELP", "CLUSTER MEET a 1", "ASKING"} {
		c.roundTrip(inline(line), "-ERR This instance has cluster support disabled\r\n")
	}
	c.roundTrip(inline("SELECT 15", "READONLY", "READWRITE"), "+OK\r\n+OK\r\n+OK\r\n")

	c = s.dial(sentinelPort)
	c.says("INFO", "redis_mode:sentinel", "master0:name=mymaster,status=ok,address=10.0.0.1:7372,slaves=2,sentinels=3", "!role:", "!# Keyspace")
	c.says("HELLO", "mode sentinel modules")
	c.says("ROLE", "sentinel mymaster")
	c.says("GET x", "-ERR unknown command 'GET', with args beginning with: 'x'")
}

func TestOutside(t *testing.T) {
	s := newStage(t)
	c := s.dial(outsidePort)
	for line, want := range map[string]string{
		"GET foo": "-MOVED 12182 db.example:9002", "CLUSTER SLOTS": "db.example :9002", "CLUSTER SHARDS": ":9003 ip db.example",
		"CLUSTER NODES": "db.example:9001@", "ROLE": "slave db.example :9002", "INFO replication": "master_host:db.example master_port:9002",
		"SENTINEL MASTERS": "ip db.example port 9002", "SENTINEL REPLICAS mymaster": "name db.example:9003", "SENTINEL SENTINELS mymaster": "port 9003",
	} {
		c.says(line, want, "!10.0.0.1")
	}
	c.says("CLIENT CAPA redirect\r\nGET foo", "-REDIRECT db.example:9002")
	s.change(func(ms []api.MemberStatus) { ms[2].Ports = api.Ports{} })
	c.says("CLUSTER NODES", "!6373", "!:0@0 slave")
	s.elect(3)
	c.says("GET foo", string(session.ErrNoOutside))
}

func TestCapaRedirect(t *testing.T) {
	for port, to := range map[session.Port]string{mainPort: "10.0.0.1:6372", forwardPort: "10.0.0.1:7372"} {
		s := newStage(t)
		redirect := "-REDIRECT " + to + "\r\n"
		c := s.dial(port)
		c.roundTrip(inline("CLIENT CAPA other REDIRECT", "GET a", "SET a 1"), "+OK\r\n"+redirect+redirect)
		c.roundTrip(inline("BLPOP a 0"), redirect)
		c.roundTrip(inline("MULTI", "SET a 1", "EXEC"), "+OK\r\n"+redirect+"-EXECABORT Transaction discarded because of previous errors.\r\n")
		c.roundTrip(inline("READONLY", "GET a", "RESET", "GET a"), "+OK\r\n$-1\r\n+RESET\r\n"+redirect)
		c.says("ROLE", "slave")
		s.elect(1)
		c.send(inline("MULTI", "SET a 1"))
		c.expect("+OK\r\n+QUEUED\r\n")
		s.elect(2)
		c.roundTrip(inline("EXEC"), redirect)
	}
	newStage(t).dial(mainPort).says("CLIENT CAPA other\r\nGET foo\r\nCLIENT CAPA redirect", "-MOVED")
}

func TestShorterLists(t *testing.T) {
	s := newStage(t)
	s.elect(1)
	c := s.dial(mainPort)
	c.says("CLUSTER SLOTS", ":6371", ":6372", ":6373")
	s.change(func(ms []api.MemberStatus) { ms[1].Missed = true })
	c.says("CLUSTER SLOTS", ":6371", "!:6372", ":6373")
	if got := c.words("CLUSTER SHARDS"); strings.Index(got, ":6373") > strings.Index(got, ":6372") || !strings.HasSuffix(got, "health fail") {
		t.Errorf("the missed node is not the last: %s", got)
	}
	s.change(func(ms []api.MemberStatus) { ms[2].Ports.Standalone = true })
	c.says("CLUSTER SLOTS", "!:6373")
	s.elect(3)
	c.says("CLUSTER SLOTS", ":16383 10.0.0.1 :6373")
}

func TestSentinelAnswers(t *testing.T) { simulate(t, testSentinelAnswers) }

func testSentinelAnswers(t *testing.T) {
	s := newStage(t)
	for _, port := range []session.Port{mainPort, forwardPort, sentinelPort} {
		c := s.dial(port)
		c.says("SENTINEL GET-MASTER-ADDR-BY-NAME mymaster", "10.0.0.1 7372")
		c.says("SENTINEL MASTER mymaster", "flags master ", "num-slaves 2 num-other-sentinels 2 quorum 2")
		c.says("SENTINEL SLAVES mymaster", "name 10.0.0.1:7371", "name 10.0.0.1:7373", "master-link-status ok master-host 10.0.0.1 master-port 7372", "!s_down")
		c.says("SENTINEL SENTINELS mymaster", "port 26372", "port 26373", "!port 26371")
		c.says("SENTINEL CKQUORUM mymaster", "+OK 3 usable Sentinels.")
	}
	c := s.dial(mainPort)
	if id := c.words("SENTINEL MYID"); id != c.words("CLUSTER MYID") {
		t.Errorf("the id is %q", id)
	}
	s.change(func(ms []api.MemberStatus) {
		ms[1].Ports, ms[1].Older, ms[2].Alive, ms[2].Voter = api.Ports{}, true, false, false
	})
	c.says("SENTINEL MASTERS", "port 6372", "num-other-sentinels 1")
	c.says("SENTINEL REPLICAS mymaster", "flags s_down,slave,disconnected", "s-down-time", "slave-priority 0")

	s.change(func(ms []api.MemberStatus) { ms[1].Alive = false })
	s.elect(0)
	c.says("SENTINEL CKQUORUM mymaster", "-NOQUORUM 1 usable Sentinels.")
	c.says("SENTINEL FAILOVER mymaster", "-CLUSTERDOWN")
	c.says("SENTINEL MASTERS", "flags s_down,o_down,master")
	c.says("SENTINEL GET-MASTER-ADDR-BY-NAME mymaster", "*-1")
	c.send(inline("SENTINEL GET-MASTER-ADDR-BY-NAME mymaster"))
	until(t, "the client waits", s.last().Blocked)
	s.elect(1)
	c.expect("*2\r\n$8\r\n10.0.0.1\r\n$4\r\n7371\r\n")
	c.says("SENTINEL FAILOVER mymaster", "-NOGOODSLAVE")
}

func TestLeaderIsTheLastSentinelToAnswer(t *testing.T) {
	s := newStage(t)
	s.elect(1)
	c := s.dial(sentinelPort)
	c.words("PING")
	start := time.Now()
	c.says("SENTINEL GET-MASTER-ADDR-BY-NAME mymaster", "7371")
	if took := time.Since(start); took < 30*time.Millisecond {
		t.Errorf("it has answered after %s", took)
	}
}

func TestSentinelEvents(t *testing.T) { simulate(t, testSentinelEvents) }

func testSentinelEvents(t *testing.T) {
	s := newStage(t)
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
	signed.says("PING", gone, "-sdown slave", "!+switch-master")
	hears(ordinary)

	s.change(func([]api.MemberStatus) { s.members[1].ID, s.members[1].Ports.Forward = "node4", "10.0.0.1:7374" })
	hears(all, "+slave", slave(4, 3), "+sdown", slave(2, 3))

	s.dial(mainPort).roundTrip(inline("PUBLISH +switch-master forged", "PUBLISH news x"), ":0\r\n:2\r\n")
	hears(named)
	hears(all)
	hears(ordinary, "news x")
}

// A connection that SENTINEL has sent here is treated as Sentinel clients need it.
func TestReferredClients(t *testing.T) {
	s := newStage(t)
	s.dial(sentinelPort).words("SENTINEL REPLICAS mymaster")
	s.dial(forwardPort).says("ROLE", "slave 10.0.0.1 :7372")
	s.dial(mainPort).roundTrip(inline("GET foo"), "-MOVED 12182 10.0.0.1:6372\r\n") // that port was not named
	s.change(func(ms []api.MemberStatus) { ms[0].Ports.Forward = "" })
	s.dial(mainPort).roundTrip(inline("GET foo", "SET foo 1"), "$-1\r\n-MOVED 12182 10.0.0.1:6372\r\n")

	s.elect(1)
	connect := func(line string) (*client, *session.Session) {
		c := s.dial(mainPort)
		c.words(line)
		return c, s.last()
	}
	_, before := connect("PING")
	s.dial(sentinelPort).words("SENTINEL GET-MASTER-ADDR-BY-NAME mymaster")
	c, referred := connect("PING")
	_, clustered := connect("CLUSTER SLOTS")
	s.elect(2)
	_, late := connect("PING")
	got := []bool{before.Forwards(), referred.Forwards(), clustered.Forwards(), late.Forwards()}
	if want := []bool{false, true, false, false}; !slices.Equal(got, want) {
		t.Errorf("forwarded: %v, want %v", got, want)
	}
	s.elect(0)
	c.send(inline("GET foo", "PING"))
	c.expect("-" + string(resp.ErrClusterDown) + "\r\n+PONG\r\n")
	c.expectEOF()
}

func TestSentinelInRulesWaitsForOlderMembers(t *testing.T) {
	s := newStage(t)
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
	c.says("ACL SETUSER u +@admin", "+OK")
	for _, rule := range []string{"+sentinel", "-SENTINEL|failover", "(+sentinel|masters)"} {
		c.says("ACL SETUSER u "+rule, "cluster version 6")
	}
	log(system.ClusterVersion(6))
	c.says("ACL SETUSER u reset +sentinel -sentinel|failover", "+OK")
	c.says("ACL DRYRUN u sentinel masters", "+OK")
	c.says("ACL DRYRUN u sentinel failover mymaster", "no permissions")
}
