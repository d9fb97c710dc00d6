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

// The end of an earlier monitor's lease is no gap for new monitors, in whichever order they get their answers.
func TestConcurrentMonitorsHaveNoGap(t *testing.T) {
	simulate(t, func(t *testing.T) {
		m := newMesh(t, session.Standalone)
		earlier, slow, fast := m.servers[0].dial(), m.servers[0].dial(), m.servers[0].dial()
		earlier.call("MONITOR")
		earlier.conn.Close()
		time.Sleep(time.Minute)
		m.faults.Store("node3", context.DeadlineExceeded)
		slow.send("MONITOR\r\n")
		time.Sleep(time.Millisecond)
		m.faults.Store("node3", api.ErrMemberDown)
		fast.call("MONITOR")
		slow.readUntil("+OK\r\n")
		m.servers[1].dial().call("ECHO relayed")
		fast.readUntil(`"ECHO" "relayed"`)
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

func TestMessageQueueLimit(t *testing.T) {
	s := newTestServer(t)
	c := s.dial()
	for _, tt := range []struct {
		hard       string
		free, want int // in MiB
	}{
		{"32mb", 9000, 64}, {"1mb", 9000, 64}, {"256mb", 9000, 512},
		{"0", 9000, 2000}, {"9223372036854775807", 9000, 2000}, {"256mb", 900, 200}, {"0", 90, 64},
	} {
		c.roundTrip(respclient.Encode("CONFIG", "SET", "client-output-buffer-limit", "pubsub "+tt.hard+" 0 0"), "+OK\r\n")
		s.LimitRequests(int64(tt.free) << 20 / 4)
		if got := (s.MessageQueueLimit() + 1<<19) >> 20; got != tt.want {
			t.Errorf("hard limit %s, %d MiB free: got %d MiB, want %d", tt.hard, tt.free, got, tt.want)
		}
	}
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
		{{"SUBSCRIBE", "a"}, {"PSUBSCRIBE", "b"}, {"UNSUBSCRIBE", "c"}},
		{{"MULTI"}, {"SUBSCRIBE", "a"}, {"EXEC"}, {"BLPOP", "list", "0"}},
		{{"MULTI"}, {"SUBSCRIBE", "a"}, {"ECHO", large}, {"EXEC"}},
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
				t.Errorf("%.20q: confirmed after %v, want 1s", pipeline, time.Since(began))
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
