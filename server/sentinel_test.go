package server

import (
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/server/session"
)

// keepPorts removes the forwarding or Sentinel listeners of all members.
func (s *clusterFixture) keepPorts(forward, sentinel bool) {
	s.change(func(ms []api.MemberStatus) {
		for i := range ms {
			if !forward {
				ms[i].Ports.Forward = ""
			}
			if !sentinel {
				ms[i].Ports.Sentinel = ""
			}
		}
	})
}

// connect returns a client that has sent line, and its session.
func (s *clusterFixture) connect(p session.Port, line string) (*client, *session.Session) {
	c := s.dial(p)
	c.words(line)
	return c, s.last()
}

func TestSentinelQueriesDoNotAffectOtherClients(t *testing.T) {
	s := newClusterFixture(t)
	for _, query := range []string{"REPLICAS mymaster", "MASTERS", "GET-MASTER-ADDR-BY-NAME mymaster"} {
		s.dial(sentinelPort).words("SENTINEL " + query)
		c := s.dial(forwardPort)
		c.expectContains("INFO replication", "role:master")
		c.expectContains("HELLO", "role master")
		c.expectContains("ROLE", "master")
		s.dial(mainPort).roundTrip(inline("GET foo"), "-MOVED 12182 10.0.0.1:6372\r\n")
	}
}

func TestFollowerReportsTrueRole(t *testing.T) {
	s := newClusterFixture(t)
	s.change(func(ms []api.MemberStatus) { ms[0].Ports.TrueRole = true })
	c, own := s.connect(forwardPort, "PING")
	c.expectContains("INFO", "redis_mode:standalone", "role:slave master_host:10.0.0.1 master_port:7372")
	c.expectContains("HELLO", "mode standalone role replica")
	c.expectContains("ROLE", "slave 10.0.0.1 :7372")
	if !own.Forwards() {
		t.Error("the follower does not forward")
	}
	s.elect(1)
	c.expectContains("INFO replication", "role:master")
}

// SENTINEL announces a follower if and only if that address serves reads.
func TestAnnouncedReplicasServeReads(t *testing.T) {
	for _, tt := range []struct {
		name              string
		forward, sentinel bool
		ask, read         session.Port
		want              string // node1's announced address
	}{
		{"forwarding port", true, false, mainPort, forwardPort, "10.0.0.1:7371"},
		{"Sentinel port", false, true, sentinelPort, mainPort, "10.0.0.1:6371"},
		{"neither", false, false, mainPort, mainPort, ""},
		{"outside, both", true, true, outsidePort, outsidePort, "db.example:9001"},
		{"outside, forwarding port", true, false, outsidePort, outsidePort, ""},
	} {
		t.Run(tt.name, func(t *testing.T) {
			s := newClusterFixture(t)
			s.keepPorts(tt.forward, tt.sentinel)
			replicas, reply := "name "+tt.want, "!MOVED"
			if tt.want == "" {
				replicas, reply = "!name", "-MOVED"
			}
			s.dial(tt.read).expectContains("GET foo", reply)
			s.dial(tt.ask).expectContains("SENTINEL REPLICAS mymaster", replicas)
		})
	}
}

// With a Sentinel port and no forwarding port, the main port serves both kinds of client.
func TestClusterPortServesSentinelClients(t *testing.T) {
	s := newClusterFixture(t)
	s.keepPorts(false, true)
	s.dial(mainPort).roundTrip(inline("GET foo", "SET foo 1"), "$-1\r\n-MOVED 12182 10.0.0.1:6372\r\n")
	s.dial(mainPort).expectContains("CLUSTER SLOTS\r\nGET foo", "-MOVED")
	s.dial(mainPort).expectContains("CLIENT CAPA redirect\r\nGET foo", "-REDIRECT")

	s.elect(1)
	c, plain := s.connect(mainPort, "PING")
	_, clustered := s.connect(mainPort, "CLUSTER SLOTS")
	s.elect(2)
	_, late := s.connect(mainPort, "PING")
	got := [...]bool{plain.Forwards(), clustered.Forwards(), late.Forwards()}
	if want := [...]bool{true, false, false}; got != want {
		t.Errorf("forwarded: %v, want %v", got, want)
	}
	s.elect(0)
	c.send(inline("GET foo", "PING"))
	c.expect("-" + string(resp.ErrClusterDown) + "\r\n+PONG\r\n")
	c.expectEOF()
}

// A write that TCP delivers after a partition must not run, because its client has continued on another connection.
func TestWritesFromBeforeAnOutageAreRefused(t *testing.T) {
	const refused = "-CLUSTERDOWN The cluster has no leader: this node was cut off after the connection opened; connect again\r\n"
	for _, tc := range []struct {
		name          string
		outage, later time.Duration
		leaders       []int  // after the outage
		refuses       string // the kinds of connection
	}{
		{"an election", time.Second, 0, []int{2}, ""},
		{"replaced", time.Minute, 0, []int{2}, "leader follower"},
		{"replaced, last retransmission", time.Minute, time.Minute - time.Second, []int{2}, "leader follower"},
		{"replaced long ago", time.Minute, 2 * time.Minute, []int{2}, "leader"},
		{"elected again", time.Minute, 0, []int{1}, ""},
		{"replaced and elected again", time.Minute, 0, []int{2, 1}, "leader follower cluster"},
		{"replaced and elected again long ago", time.Minute, 2 * time.Minute, []int{2, 1}, "leader"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				s, old := newClusterFixture(t), map[string]*client{}
				old["follower"], _ = s.connect(forwardPort, "PING")
				s.elect(1)
				old["leader"], _ = s.connect(forwardPort, "PING")
				old["cluster"], _ = s.connect(mainPort, "CLUSTER SLOTS")
				s.elect(0)
				time.Sleep(tc.outage)
				for _, n := range tc.leaders {
					s.elect(n)
					time.Sleep(time.Second)
				}
				time.Sleep(tc.later)
				for kind, c := range old {
					fresh := s.dial(forwardPort)
					fresh.roundTrip(inline("SET k 1"), "+OK\r\n")
					switch c.send(inline("SET k 2", "SET k 3")); {
					case strings.Contains(tc.refuses, kind):
						c.expect(refused + refused)
						c.expectEOF()
						fresh.roundTrip(inline("GET k"), "$1\r\n1\r\n")
					case kind == "cluster" && tc.leaders[len(tc.leaders)-1] != 1:
						c.expect("-MOVED")
					default:
						c.expect("+OK\r\n+OK\r\n")
					}
				}
			})
		})
	}
}

func TestFormerLeaderDropsClientsThatIgnoreMoved(t *testing.T) {
	simulate(t, func(t *testing.T) {
		const moved = "-MOVED 12182 10.0.0.1:6372\r\n"
		s := newClusterFixture(t)
		s.keepPorts(false, false)
		s.elect(1)
		plain, _ := s.connect(mainPort, "PING")
		clustered, _ := s.connect(mainPort, "CLUSTER SLOTS")
		s.elect(2)
		late, _ := s.connect(mainPort, "PING")
		for _, pause := range []time.Duration{0, 900 * time.Millisecond, 100 * time.Millisecond} {
			for _, c := range []*client{plain, clustered, late} {
				c.roundTrip(inline("GET foo"), moved)
			}
			time.Sleep(pause)
		}
		plain.send(inline("GET foo"))
		plain.expect(moved)
		plain.expectEOF()
		for _, c := range []*client{clustered, late} {
			c.roundTrip(inline("GET foo"), moved)
			c.roundTrip(inline("PING"), "+PONG\r\n")
		}
	})
}

// The reply does not depend on whether a client asked while there was a leader.
func TestSentinelWithoutLeader(t *testing.T) {
	for _, tt := range []struct {
		name    string
		last    int
		forward bool
		want    string
	}{
		{"follower", 3, true, "10.0.0.1 7373"},
		{"follower without forwarding", 3, false, "10.0.0.1 6373"},
		{"former leader", 1, true, "10.0.0.1 7372"},
		{"former leader without forwarding", 1, false, "*-1"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				s := newClusterFixture(t)
				s.keepPorts(tt.forward, true)
				s.elect(tt.last)
				s.elect(0)
				c := s.dial(sentinelPort)
				c.expectContains("SENTINEL GET-MASTER-ADDR-BY-NAME mymaster", tt.want)
				if _, port, ok := strings.Cut(tt.want, " "); ok {
					c.expectContains("SENTINEL MASTER mymaster", "port "+port, "flags s_down")
					c.expectContains("SENTINEL REPLICAS mymaster", "master-port "+port, "!name 10.0.0.1:"+port)
				}
			})
		})
	}
}
