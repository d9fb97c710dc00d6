package server

import (
	"context"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/server/conn"
	"github.com/raftkv/raftkv/server/session"
	"github.com/raftkv/raftkv/tests/support/respclient"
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
		all.wantDisconnect()
		m.servers[0].dial().call("ECHO local")
		one.readUntil(`"ECHO" "local"`)
	})
}

// A snapshot has no notifications, so it disconnects only the subscribers of those.
func TestRestoreDisconnectsSubscribersOfNotifications(t *testing.T) {
	simulate(t, func(t *testing.T) {
		s := newTestServer(t, func(o *Options) { o.Settings.Notify = "KEA" })
		events, news := s.dial(), s.dial()
		events.call("PSUBSCRIBE __key*")
		news.call("PSUBSCRIBE news*")
		s.ReportRestore()
		events.wantDisconnect()
		s.dial().call("PUBLISH news m")
		news.readUntil("$1\r\nm\r\n")
	})
}

// distantLeader takes a second to confirm subscriptions.
type distantLeader struct{}

func (distantLeader) Changed(api.Subscription) {}
func (distantLeader) Sync(context.Context)     { time.Sleep(time.Second) }

// No subscription is confirmed before the leader knows of it, even if the reply is written before the pipeline ends.
// Consecutive commands share the wait.
func TestSubscribeWaitsForTheLeader(t *testing.T) {
	large := strings.Repeat("x", conn.FlushSize)
	for _, pipeline := range [][][]string{
		{{"SUBSCRIBE", "a"}, {"SUBSCRIBE", "b"}},
		{{"SUBSCRIBE", "a", large}},
		{{"SUBSCRIBE", "a"}, {"BLPOP", "list", "0"}},
	} {
		simulate(t, func(t *testing.T) {
			s := newTestServer(t)
			defer s.WatchSubscriptions(distantLeader{})()
			c, raw := s.dial(), ""
			c.call("HELLO 3")
			for _, command := range pipeline {
				raw += respclient.Encode(command...)
			}
			began := time.Now()
			c.send(raw)
			if c.readUntil("subscribe\r\n"); time.Since(began).Truncate(time.Second) != time.Second {
				t.Errorf("%.30q: confirmed after %v, want 1s", raw, time.Since(began))
			}
		})
	}
}

func (c *client) wantDisconnect() {
	c.t.Helper()
	_ = c.conn.SetReadDeadline(time.Now().Add(time.Minute))
	if _, err := io.Copy(io.Discard, c.conn); err != nil {
		c.t.Errorf("the client is still connected: %v", err)
	}
}
