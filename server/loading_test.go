package server

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/server/session"
)

// changedUsers is a loading node whose leader has a different ACL.
type changedUsers struct{ asked func() }

func (changedUsers) Loading() bool                   { return true }
func (changedUsers) PollLeaderHints(context.Context) {}
func (l changedUsers) LeaderACLRevision() (uint64, bool) {
	l.asked()
	return 1, true
}

// The password was removed while the node was down. The node must learn that it is in protected
// mode before admitting a remote client.
func TestProtectedModeWhileLoading(t *testing.T) {
	f := newFake(t)
	s := New(Options{NodeID: node1.ID, RequirePass: "secret"}, f, f.machine)
	s.shared.Settings.Protected.Store(true)
	s.ServeWhile(changedUsers{sync.OnceFunc(func() {
		s.shared.Users.Update(system.NewUsers(1, []system.User{{Name: "default", Rules: "on\nnopass"}}))
		s.shared.Users.MarkCaughtUp()
	})})
	if !s.ProtectedModeRejects("192.0.2.1:1") {
		t.Error("remote client was admitted")
	}
	if err := s.Shutdown(t.Context()); err != nil {
		t.Error(err)
	}
}

// slowLoader keeps loading until released and never finds a leader.
type slowLoader struct {
	ended   atomic.Bool
	onCheck func() // called after each Loading call
}

func (*slowLoader) PollLeaderHints(context.Context)   {}
func (*slowLoader) LeaderACLRevision() (uint64, bool) { return 0, false }
func (l *slowLoader) Loading() bool {
	defer l.onCheck()
	return !l.ended.Load()
}

// A client resends its whole pipeline after LOADING, so none of it may run, even if loading ends
// between two parts.
func TestLoadingRefusesAPipelineToItsEnd(t *testing.T) {
	t.Parallel()
	f := newFake(t)
	s := New(Options{NodeID: node1.ID}, f, f.machine)
	f.own = s
	t.Cleanup(func() { _ = s.Shutdown(context.Background()) })
	l := new(slowLoader)
	var waited atomic.Bool
	sent, markSent := context.WithCancel(t.Context())
	defer markSent()
	l.onCheck = func() { // loading ends after the first check that follows the wait
		if s.shared.Clients.All()[0].Blocked() {
			waited.Store(true)
			<-sent.Done() // the wait must not time out before the second part is sent
		} else if waited.Load() {
			l.ended.Store(true)
		}
	}
	s.ServeWhile(l)
	s.shared.Started = s.shared.Started.Add(-time.Minute) // skip the startup wait for users
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	c := (&testServer{addr: ln.Addr().String(), t: t}).dial()
	conn, err := ln.Accept()
	if err != nil {
		t.Fatal(err)
	}
	ended := s.serveConn(session.Port{Mode: s.shared.Mode}, conn)
	s.work.Go(func() { <-ended })
	c.send(inline("DBSIZE", "PUBLISH news x"))
	until(t, "the client waits", waited.Load)
	c.send(inline("INCR n", "PING"))
	markSent()
	const loading = "-LOADING Redis is loading the dataset in memory\r\n"
	c.expect(loading + loading + loading + "+PONG\r\n")
	c.roundTrip(inline("INCR n"), ":1\r\n")
}
