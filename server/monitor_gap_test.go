package server

import (
	"context"
	"io"
	"testing"
	"time"

	"github.com/raftkv/raftkv/server/session"
)

// A monitor of the cluster is disconnected when another node has dropped commands. A monitor of one node stays.
func TestMonitorWithAGapIsDisconnected(t *testing.T) {
	simulate(t, func(t *testing.T) {
		m := newMesh(t, session.Standalone)
		all, one := m.servers[0].dial(), m.servers[0].dial()
		all.call("MONITOR")
		one.call("RAFT.NODE MONITOR")
		m.faults.Store("node1", context.DeadlineExceeded)
		m.servers[2].dial().call("ECHO missed")
		_ = all.conn.SetReadDeadline(time.Now().Add(time.Minute))
		if _, err := io.Copy(io.Discard, all.conn); err != nil {
			t.Errorf("the monitor is still connected: %v", err)
		}
		m.servers[0].dial().call("ECHO local")
		one.readUntil(`"ECHO" "local"`)
	})
}
