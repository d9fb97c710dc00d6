package server

import (
	"testing"
)

func TestWait(t *testing.T) {
	s := newTestServer(t)
	c, other := s.dial(), s.dial()
	s.fake.set(func(f *fake) { f.holders, f.stored = 2, 0 })
	c.roundTrip("WAIT 1 0\r\n", ":2\r\n") // no writes yet
	c.send("SET k v\r\nWAIT 1 20\r\nWAITAOF 1 1 20\r\nWAIT 0 0\r\nMULTI\r\nWAIT 1 0\r\nWAITAOF 0 2 0\r\nEXEC\r\n")
	c.expect("+OK\r\n:0\r\n*2\r\n:1\r\n:0\r\n:0\r\n+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n:0\r\n*2\r\n:1\r\n:0\r\n")
	other.roundTrip("WAIT 1 0\r\n", ":2\r\n")
	s.blocks(c, "WAIT 2 0\r\n")
	s.fake.set(func(f *fake) { f.stored = f.index })
	c.expect(":2\r\n")
	s.blocks(c, "WAITAOF 1 3 0\r\n")
	s.fake.set(func(f *fake) { f.holders = 3 })
	c.expect("*2\r\n:1\r\n:3\r\n")
}

// Error texts match Redis 7.2.
func TestWaitArguments(t *testing.T) {
	s := newTestServer(t)
	c := s.dial()
	for _, tt := range []struct{ call, want string }{
		{"WAIT -1 0", ":0"},
		{"WAIT 1 9223372036854775807", "-ERR timeout is out of range"},
		{"WAITAOF x 0 0", "-ERR value is not an integer or out of range"},
		{"WAITAOF 0 x 0", "-ERR value is out of range, must be positive"},
	} {
		c.roundTrip(tt.call+"\r\n", tt.want+"\r\n")
	}
	s.fake.set(func(f *fake) { f.leader, f.self = node2, false })
	c.roundTrip("WAIT 1 0\r\n", "-ERR WAIT cannot be used with replica instances. Please also note that since Redis 4.0 if a replica is configured to be writable (which is not the default) writes to replicas are just local and are not propagated.\r\n")
	c.roundTrip("WAITAOF 0 1 0\r\n", "-ERR WAITAOF cannot be used with replica instances. Please also note that writes to replicas are just local and are not propagated.\r\n")
}

func TestWaitIsUnblocked(t *testing.T) {
	s := newTestServer(t)
	c, other := s.dial(), s.dial()
	id := c.id()
	s.blocks(c, "WAIT 1 0\r\n")
	other.roundTrip("CLIENT UNBLOCK "+id+"\r\n", ":1\r\n")
	c.expect(":0\r\n")
	s.blocks(c, "WAITAOF 0 1 0\r\n")
	other.roundTrip("CLIENT UNBLOCK "+id+" ERROR\r\n", ":1\r\n")
	c.expect("-UNBLOCKED client unblocked via CLIENT UNBLOCK\r\n")
	s.blocks(c, "WAIT 1 0\r\nECHO hi\r\n")
	s.fake.set(func(f *fake) { f.leader, f.self = node2, false })
	c.expectEOF()
}

// On a forwarding port, WAIT polls the leader. The polling must stop however the wait ends.
func TestForwardedWaitStopsPolling(t *testing.T) {
	s := forwarding(t)
	c, other := s.dial(), s.dial()
	awaitIdle := func(after string) {
		t.Helper()
		awaitNotRunning(t, "the polling to stop after "+after, "awaitReplicasViaLeader")
	}
	c.roundTrip("WAIT 5 1\r\nWAITAOF 0 5 1\r\n", ":0\r\n*2\r\n:1\r\n:0\r\n")
	awaitIdle("a timeout")

	id := c.id()
	s.blocks(c, "WAIT 5 0\r\n")
	other.roundTrip("CLIENT UNBLOCK "+id+"\r\n", ":1\r\n")
	c.expect(":0\r\n")
	awaitIdle("CLIENT UNBLOCK")

	s.blocks(c, "WAIT 5 0\r\n")
	_ = c.conn.Close()
	awaitIdle("a disconnect")
}
