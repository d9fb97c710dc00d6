package server

import (
	"strings"
	"testing"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/resp"
)

// grow is a command that uses up the budget of one of the fake's entries.
const grow, grown = "SETRANGE long 200000 x", ":200001\r\n"

// refuseAfterGrow gives the fake a small budget, and has it refuse the commands behind grow once.
func (f *fake) refuseAfterGrow(err error) {
	f.set(func(f *fake) { f.steps = 10_000 })
	f.refuseOnce("DECR", err, func() {})
}

// If a pipeline fails between two entries, the commands that were applied get their replies, and
// only the others get the error.
func TestPipelineFailsBetweenEntries(t *testing.T) {
	for _, tt := range []struct {
		err  error
		want string
	}{
		{api.ErrNoLeader, "-" + string(resp.ErrClusterDown) + "\r\n"},
		{api.ErrUnknownOutcome, "-" + string(resp.ErrUnknown) + "\r\n"},
		{&api.NotLeaderError{Leader: node2}, "-MOVED 15495 127.0.0.1:6380\r\n"},
	} {
		s := newTestServer(t)
		s.fake.refuseAfterGrow(tt.err)
		c := s.dial()
		c.roundTrip(inline("INCR a", grow, "GET a", "DECR a", "GET a", "PING", "INCR a"),
			":1\r\n"+grown+"$1\r\n1\r\n"+tt.want+tt.want+"+PONG\r\n"+tt.want)
		c.roundTrip("GET a\r\n", "$1\r\n1\r\n")
	}
}

// A session that forwards sends only the rest to the next leader.
func TestPipelineResumesAtTheNextLeader(t *testing.T) {
	s := forwarding(t)
	s.fake.refuseAfterGrow(&api.NotLeaderError{Leader: node2})
	s.dial().roundTrip(inline("INCRBY a 5", grow, "DECR a", "PING", "GET a"), ":5\r\n"+grown+":4\r\n+PONG\r\n$1\r\n4\r\n")
}

// An entry's budget cannot limit reads, so a script that only reads never shares a proposal.
func TestReadScriptsStayOutOfTheLog(t *testing.T) {
	s := newTestServer(t)
	c := s.dial()
	const script = `EVAL_RO "return redis.call('GET','a')" 0`
	c.roundTrip(inline(script), "$-1\r\n") // the first call is logged
	s.fake.set(func(f *fake) { f.sizes = nil })
	c.roundTrip(inline("INCR a", script, script, "INCR a"), ":1\r\n$1\r\n1\r\n$1\r\n1\r\n:2\r\n")
	s.fake.set(func(f *fake) {
		if len(f.sizes) != 2 || f.sizes[0][0] != 1 || f.sizes[1][0] != 1 {
			t.Errorf("proposals of %v commands were logged, want the two writes alone", f.sizes)
		}
	})
}

// A write whose arguments alone exceed the growth limit never reaches the other nodes.
func TestOversizedWriteIsNotLogged(t *testing.T) {
	s := newTestServer(t, func(o *Options) { o.Settings.MaxCommand.Whole = 128 << 20 })
	c := s.dial()
	c.roundTrip("CONFIG SET maxmemory 1mb\r\n", "+OK\r\n")
	s.fake.set(func(f *fake) { f.sizes = nil })
	set := "*3\r\n" + bulk("SET") + bulk("k") + bulk(strings.Repeat("x", 64<<20))
	c.roundTrip(set, "-"+string(resp.ErrGrowth)+"\r\n")
	s.fake.set(func(f *fake) {
		if len(f.sizes) > 0 {
			t.Errorf("proposals of %v commands were logged", f.sizes)
		}
	})
}
