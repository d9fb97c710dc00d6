package server

import (
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/system"
)

func newServerAt(t *testing.T, version uint64) *testServer {
	s := newTestServer(t)
	s.commit(system.ClusterInit("test"), system.ClusterVersion(version))
	s.fake.takeSizes()
	return s
}

func popped(key, value string) string { return "*2\r\n$1\r\n" + key + "\r\n$1\r\n" + value + "\r\n" }

func TestBlockingCommandsWithDataShareAnEntry(t *testing.T) {
	for version, want := range map[uint64]int{feature.Chains - 1: 40, feature.Chains: 1} {
		s := newServerAt(t, version)
		s.dialPipe().roundTrip(strings.Repeat("RPUSH q a\r\nBLPOP q 0\r\n", 20), strings.Repeat(":1\r\n"+popped("q", "a"), 20))
		if got := len(s.fake.takeSizes()); got != want {
			t.Errorf("version %d: got %d entries, want %d", version, got, want)
		}
	}
}

func TestNothingOvertakesABlockedCommand(t *testing.T) {
	for _, tt := range []struct{ name, after, replies string }{
		{"a write", "SET after 1", "+OK"},
		{"a read", "GET k", "$1\r\n2"},
		{"a message", "PUBLISH c m\r\nSET after 1", ":0\r\n+OK"},
		{"a session command", "CLIENT SETNAME after", "+OK"},
		{"a transaction", "MULTI\r\nSET after 1\r\nEXEC", "+OK\r\n+QUEUED\r\n*1\r\n+OK"},
		{"a read-only script", `EVAL_RO "return redis.call('GET','k')" 0`, "$1\r\n2"},
		{"an error", "GET\r\nSET after 1", "-ERR wrong number of arguments for 'get' command\r\n+OK"},
		{"a command with data", "RPUSH after a\r\nBLMOVE after after LEFT LEFT 0", ":1\r\n$1\r\na"},
		{"more reads than a batch has", strings.Repeat("GET k\r\n", 300) + "PING", strings.Repeat("$1\r\n2\r\n", 300) + "+PONG"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			s := newServerAt(t, feature.Newest)
			published := make(chan struct{}, 1)
			s.beforePublish(func([]api.Message) error { published <- struct{}{}; return nil })
			c, other := s.dial(), s.dial()
			other.roundTrip(`EVAL_RO "return redis.call('GET','k')" 0`+"\r\n", "$-1\r\n")
			c.send("RPUSH q a\r\nBLPOP q 0\r\nSET k 1\r\nBLPOP q 0\r\n" + tt.after + "\r\n")
			c.expect(":1\r\n" + popped("q", "a") + "+OK\r\n")
			until(t, "the client to block", func() bool { return s.waiting() == 1 })
			other.send("EXISTS after\r\nCLIENT LIST\r\nINFO errorstats\r\nECHO end\r\n")
			other.expect(":0\r\n")
			if other.readUntil("$3\r\nend\r\n"); strings.Contains(other.seen.String(), "name=after") || strings.Contains(other.seen.String(), "errorstat_") || len(published) > 0 {
				t.Errorf("a later command has run: %d messages, and %s", len(published), other.seen.String())
			}
			other.roundTrip("SET k 2\r\nRPUSH q b\r\n", "+OK\r\n:1\r\n")
			c.roundTrip("", popped("q", "b")+tt.replies+"\r\n")
		})
	}
}

func TestCommandsAfterAWaitAreAuthorizedThen(t *testing.T) {
	s := newServerAt(t, feature.Newest)
	c, admin := s.dial(), s.dial()
	admin.roundTrip("ACL SETUSER app on nopass +@all ~*\r\n", "+OK\r\n")
	c.roundTrip("AUTH app x\r\n", "+OK\r\n")
	c.send("SET k 1\r\nBLPOP q 0\r\nINCR k\r\n")
	c.expect("+OK\r\n")
	admin.roundTrip("ACL SETUSER app -incr\r\nRPUSH q a\r\n", "+OK\r\n:1\r\n")
	c.expect(popped("q", "a") + "-NOPERM")
}

// The commands after a stop are proposed again, which must not take quadratic work.
func TestStoppedChainsWasteLittle(t *testing.T) {
	const pairs = 100
	s := newServerAt(t, feature.Newest)
	s.dialPipe().roundTrip(strings.Repeat("SET k v\r\nBLPOP q 0.001\r\n", pairs), strings.Repeat("+OK\r\n*-1\r\n", pairs))
	proposed := 0
	for _, sizes := range s.fake.takeSizes() {
		for _, n := range sizes {
			proposed += n
		}
	}
	if proposed > 10*pairs {
		t.Errorf("got %d proposed commands for %d", proposed, 2*pairs)
	}
}

func TestChainsResumeAfterAStop(t *testing.T) {
	s := newServerAt(t, feature.Newest)
	s.dialPipe().roundTrip("SET k v\r\nBLPOP q 0.001\r\n"+strings.Repeat("RPUSH q a\r\nBLPOP q 0\r\n", 100),
		"+OK\r\n*-1\r\n"+strings.Repeat(":1\r\n"+popped("q", "a"), 100))
	if got := len(s.fake.takeSizes()); got > 10 {
		t.Errorf("got %d entries, want at most 10", got)
	}
}

func TestSlotLeavesAChain(t *testing.T) {
	s := newSourceGroup(t, time.Minute)
	s.race <- func(proceed func()) {
		s.move()
		proceed()
	}
	s.dialPipe().roundTrip("RPUSH b x y\r\nBLPOP b 0\r\nGET a\r\nRPUSH a x\r\nBLPOP a 0\r\nBLPOP b 0\r\n",
		":2\r\n"+popped("b", "x")+movedKeyA+movedKeyA+movedKeyA+popped("b", "y"))
}

func TestChainAtAFormerLeader(t *testing.T) {
	s := newServerAt(t, feature.Newest)
	s.fake.set(func(f *fake) {
		f.refuse = func(int, *api.Proposal) error {
			f.leader, f.self = node2, false
			return f.notLeader()
		}
	})
	c := s.dial()
	c.roundTrip("READONLY\r\n", "+OK\r\n")
	c.send("SET k v\r\nXREAD BLOCK 0 STREAMS s 0\r\n")
	c.expect("-MOVED")
	c.readUntil("\r\n")
	until(t, "the read to block", func() bool { return s.shared.Clients.All()[0].Blocked() })
}
