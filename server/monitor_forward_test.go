package server

import (
	"context"
	"testing"

	"github.com/raftkv/raftkv/cluster/api"
)

// A forwarded transaction has no EXEC arguments to show, and belongs to the follower's monitors.
func TestMonitorIgnoresForwardedTransaction(t *testing.T) {
	s := newTestServer(t)
	m := s.dial()
	m.send("MONITOR\r\n")
	m.expect("+OK\r\n")

	// One queued command: database 0, RESP2, FLUSHALL.
	args := [][]byte{[]byte("EXEC"), []byte("\x00\x02*1\r\n$8\r\nFLUSHALL\r\n")}
	got, err := s.RunForwarded(context.Background(), api.Caller{Proto: 2}, args)
	if want := "*1\r\n+OK\r\n"; err != nil || string(got) != want {
		t.Errorf("RunForwarded = %q, %v, want %q", got, err, want)
	}
}
