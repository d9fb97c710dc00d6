package session

import (
	"cmp"
	"fmt"
	"net"
	"time"

	"github.com/raftkv/raftkv/server/conn"
	"github.com/raftkv/raftkv/server/internal/clients"
	"github.com/raftkv/raftkv/server/internal/pubsub"
)

// Describe returns the session's CLIENT LIST line. It is safe for concurrent use. As in Redis, obl is
// the first 16 KiB of pending replies, and omem is all other pending output. The rbs and rbp fields are
// omitted because there is no fixed reply buffer.
func (s *Session) Describe() string {
	now := s.shared.Now()
	cmd := "NULL"
	if decl := s.LastCommand.Load(); decl != nil {
		cmd = decl.FullName()
	}
	t, tracked := s.shared.Tracking.Info(s.ID())
	redirect := int64(-1)
	if tracked {
		redirect = t.Redirect
	}
	b := s.Buffers()
	obl := min(b.Replies, 16<<10)
	omem := b.Replies - obl + b.Messages
	libName, libVer := s.Library()
	return fmt.Sprintf("id=%d addr=%s laddr=%s fd=%d name=%s age=%d idle=%d flags=%s db=%d sub=%d psub=%d ssub=%d multi=%d watch=%d"+
		" qbuf=%d qbuf-free=%d argv-mem=%d multi-mem=%d obl=%d oll=%d omem=%d tot-mem=%d"+
		" events=r cmd=%s user=%s redir=%d resp=%d lib-name=%s lib-ver=%s\n",
		s.ID(), s.Addr(), s.LocalAddr(), conn.Descriptor(s.nc), s.Name(), int64(s.Age(now)/time.Second),
		int64(s.Idle(now)/time.Second), s.flags(), s.db(),
		s.Subscriptions(pubsub.Channel), s.Subscriptions(pubsub.Pattern), s.Subscriptions(pubsub.Shard), s.Queued.Load(), s.WatchedKeys.Load(),
		b.Query, b.QueryFree, b.Commands, b.Multi, obl, min(omem, 1), omem, b.Total(),
		cmd, s.Account().Name, redirect, s.PushProto(), libName, libVer)
}

// Attributes returns the properties that CLIENT LIST and CLIENT KILL filter by. It is safe for
// concurrent use.
func (s *Session) Attributes() clients.Attributes {
	now := s.shared.Now()
	a := clients.Attributes{
		ID: s.ID(), Type: "NORMAL", Addr: s.Addr(), LocalAddr: s.LocalAddr(), User: s.Account().Name, Name: s.Name(),
		Flags: s.flags(), DB: s.db(), Age: s.Age(now), Idle: s.Idle(now),
	}
	a.IP, _, _ = net.SplitHostPort(a.Addr)
	a.LibName, a.LibVer = s.Library()
	if s.IsReplica() {
		a.Type = "REPLICA"
	} else if s.Subscribed() {
		a.Type = "PUBSUB"
	}
	if s.CapaRedirect.Load() {
		a.Capa = "r"
	}
	return a
}

// Figures implements clients.Measurable.
func (s *Session) Figures() clients.Figures {
	b := s.Buffers()
	f := clients.Figures{
		Blocked: s.Blocked(), Watching: s.WatchedKeys.Load() > 0, Resuming: s.waiter.Resuming() != nil,
		Input: b.Query, Output: b.Replies + b.Messages, Memory: b.Total(),
	}
	if w := s.waiter.Current(); w != nil {
		f.Timed, f.Keys, f.EndsOnDeletion = !w.Deadline.IsZero() && !w.Paused, w.Keys, w.EndsOnDeletion()
	}
	return f
}

// flags returns the flags field of CLIENT LIST.
func (s *Session) flags() string {
	t, tracked := s.shared.Tracking.Info(s.ID())
	var flags []byte
	for _, f := range []struct {
		on     bool
		letter byte
	}{
		{s.Monitoring.Load(), 'O'}, {s.IsReplica(), 'S'}, {s.Subscribed(), 'P'}, {s.Queued.Load() >= 0, 'x'}, {s.Blocked(), 'b'},
		{tracked, 't'}, {t.Broken, 'R'}, {t.Broadcast, 'B'}, {s.Readonly(), 'r'}, {conn.IsUnix(s.Addr()), 'U'}, {s.NoEvict.Load(), 'e'}, {s.NoTouch.Load(), 'T'},
	} {
		if f.on {
			flags = append(flags, f.letter)
		}
	}
	return cmp.Or(string(flags), "N")
}
