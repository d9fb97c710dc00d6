package server

import (
	"slices"
	"strings"
	"sync/atomic"
	"testing"
)

// A read that shares an entry with writes runs inside Apply, so only short reads may.
func TestLongReadsStayOutOfEntries(t *testing.T) {
	s := newTestServer(t)
	c := s.dial()
	c.roundTrip("SETRANGE long 4000000 x\r\nSETRANGE short 4 x\r\n", ":4000001\r\n:5\r\n")
	for _, tt := range []struct {
		send, want string
		logged     int // commands in all proposals
	}{
		{"SET a 1,BITCOUNT short,SET a 2", "+OK,:4,+OK", 3},
		{"SET a 1,BITCOUNT long 0 10,SET a 2", "+OK,:0,+OK", 3},
		{"SETBIT long 0 1,BITCOUNT long,SETBIT long 0 0", ":0,:5,:1", 2},
		{"GET b,BITCOUNT long,SET a 2", "$-1,:4,+OK", 1},
		{"SET a 1,MULTI,BITCOUNT long,EXEC,MULTI,SET a 2,EXEC", "+OK,+OK,+QUEUED,*1,:4,+OK,+QUEUED,*1,+OK", 2},
	} {
		s.fake.takeSizes()
		c.roundTrip(strings.ReplaceAll(tt.send, ",", "\r\n")+"\r\n", strings.ReplaceAll(tt.want, ",", "\r\n")+"\r\n")
		got := 0
		for _, n := range slices.Concat(s.fake.takeSizes()...) {
			got += n
		}
		if got > tt.logged {
			t.Errorf("%s: %d commands were proposed, want %d", tt.send, got, tt.logged)
		}
	}
}

// A script's keys are tracked as it reads them, which misses the writes that overtook it.
func TestOvertakenScriptInvalidatesTheCache(t *testing.T) {
	s := newTestServer(t)
	var overtake atomic.Bool
	s.shared.Machine.SetClock(func() int64 { // called when the script starts
		if overtake.Swap(false) {
			s.shared.Machine.Snapshot().Release() // takes the lock as Apply does
		}
		return 1
	})
	c, call := s.tracker(""), inline(`EVAL_RO "return redis.call('GET', 'k')" 0`)
	c.roundTrip(call, "_\r\n") // caches the script
	c.roundTrip(call, "_\r\n")
	overtake.Store(true)
	c.roundTrip(call, "_\r\n"+invalidate())
}
