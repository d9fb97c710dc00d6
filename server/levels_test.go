package server

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// TestLevels checks which follower reads contact the leader, and the level reported for each.
func TestLevels(t *testing.T) {
	const ok, null = "+OK\r\n", "$-1\r\n"
	for _, tt := range []struct {
		name     string
		age      time.Duration
		in       []string
		want     string
		barriers int
		last     string
		lastAge  int
	}{
		{"linearizable", 0, []string{"GET k"}, null, 1, "linearizable", 0},
		{"within the bound", time.Second, []string{"RAFT.LEVEL BOUNDED 1000", "GET k"}, ok + null, 0, "bounded", 1000},
		{"past the bound", time.Second + 1, []string{"RAFT.LEVEL BOUNDED 1000", "GET k"}, ok + null, 1, "linearizable", 0},
		{"of unknown age", -1, []string{"RAFT.READ BOUNDED 1000 GET k"}, null, 1, "linearizable", 0},
		{"local", time.Hour + 1, []string{"RAFT.READ LOCAL GET k"}, null, 0, "local", 3_600_001},
		{"local of unknown age", -1, []string{"RAFT.READ LOCAL GET k"}, null, 0, "local", -1},
		{"for one command", 0, []string{"GET k", "RAFT.READ LOCAL GET k", "GET k"}, null + null + null, 2, "linearizable", 0},
		{"not for earlier commands", 0, []string{"GET k", "RAFT.LEVEL LOCAL"}, null + ok, 1, "linearizable", 0},
		{"not for WATCH", 0, []string{"RAFT.LEVEL LOCAL", "WATCH k", "GET k"}, ok + ok + null, 1, "local", 0},
	} {
		t.Run(tt.name, func(t *testing.T) {
			s := forwarding(t)
			s.fake.set(func(f *fake) { f.age = tt.age })
			c := s.dial()
			c.roundTrip(inline(tt.in...), tt.want)
			s.fake.set(func(f *fake) {
				if f.followers != tt.barriers {
					t.Errorf("%d barriers, want %d", f.followers, tt.barriers)
				}
			})
			c.send("RAFT.LEVEL\r\n")
			c.readUntil("last_read_level\r\n")
			c.expect(fmt.Sprintf("$%d\r\n%s\r\n$16\r\nlast_read_age_ms\r\n:%d\r\n", len(tt.last), tt.last, tt.lastAge))
		})
	}
}

// Only the leader can expire a key, and a local read does not contact the leader.
func TestLocalReadOfAKeyThatIsDue(t *testing.T) {
	for _, active := range []string{"1", "0"} {
		s := newTestServer(t, allowDebug)
		c := s.dial()
		c.roundTrip("DEBUG SET-ACTIVE-EXPIRE "+active+"\r\n", "+OK\r\n")
		c.roundTrip("SET k v PX 100\r\n", "+OK\r\n")
		s.fake.set(func(f *fake) { f.leader, f.self, f.now = node2, false, f.now+1000 })
		c.roundTrip("RAFT.READ LOCAL GET k\r\n", "$1\r\nv\r\n")
		c.roundTrip("RAFT.READ BOUNDED 10 GET k\r\n", "$-1\r\n")
	}
}

func TestReadAtALevelMayWait(t *testing.T) {
	s := newTestServer(t)
	c := s.dial()
	s.blocks(c, "RAFT.READ LOCAL XREAD BLOCK 0 STREAMS s 0\r\n")
	s.dial().roundTrip("XADD s 1-0 f v\r\n", "$3\r\n1-0\r\n")
	c.roundTrip("", "*1\r\n*2\r\n$1\r\ns\r\n*1\r\n*2\r\n$3\r\n1-0\r\n*2\r\n$1\r\nf\r\n$1\r\nv\r\n")
}

// A follower that runs EVAL_RO by itself cannot add the script to the replicated cache.
func TestFollowerRemembersTheScriptsThatItReads(t *testing.T) {
	const (
		eval, bySHA = `EVAL_RO "return 1" 0`, "EVALSHA_RO e0e1f9fabfc9d4800c877a703b823ac0578ff8db 0"
		ok, one     = "+OK\r\n", ":1\r\n"
		noScript    = "-NOSCRIPT No matching script. Please use EVAL.\r\n"
	)
	for _, tt := range []struct {
		name, mode string
	}{
		{"local", "RAFT.LEVEL LOCAL"},
		{"bounded", "RAFT.LEVEL BOUNDED 1000"},
		{"linearizable", "READONLY"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			s := newTestServer(t)
			lead := func(self bool) {
				s.fake.set(func(f *fake) {
					if f.leader, f.self = node2, self; self {
						f.leader = node1
					}
				})
			}
			lead(false)
			c, other := s.dial(), s.dial()
			c.roundTrip(inline(tt.mode, bySHA), ok+noScript)
			c.roundTrip(inline(eval, bySHA), one+one)
			other.roundTrip(inline(tt.mode, strings.ToUpper(bySHA)), ok+one)

			lead(true)
			c.roundTrip(inline("SET k v", bySHA), ok+one)
			c.roundTrip(inline("MULTI", "SET k v", bySHA, "EXEC"), ok+"+QUEUED\r\n+QUEUED\r\n*2\r\n"+ok+noScript) // all replicas run it
			c.roundTrip(inline("SCRIPT FLUSH", bySHA), ok+noScript)
		})
	}
}
