package session

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/server/eviction"
	"github.com/raftkv/raftkv/server/internal/pubsub"
	"github.com/raftkv/raftkv/server/internal/route"
	"github.com/raftkv/raftkv/server/internal/routed"
	"github.com/raftkv/raftkv/server/internal/router"
	"github.com/raftkv/raftkv/server/internal/tracking"
	"github.com/raftkv/raftkv/server/observe/latency"
	"github.com/raftkv/raftkv/server/observe/slowlog"
	"github.com/raftkv/raftkv/server/observe/stats"
	"github.com/raftkv/raftkv/server/settings"
	"github.com/raftkv/raftkv/server/users"
)

// newShared returns the Shared of a one-node cluster.
func newShared(t testing.TB) *Shared {
	m := fsm.New()
	values := settings.New()
	values.SlowlogThreshold.Store(-1)
	sh := &Shared{
		NodeID: "node1", Machine: m, Settings: values, Stats: stats.New(time.Now()), Slowlog: slowlog.New(&values.SlowlogThreshold, &values.SlowlogLen),
		Latency: latency.NewMonitor(&values.LatencyThreshold),
		Log:     slog.New(slog.DiscardHandler), Now: time.Now, Started: time.Now(), Stopping: t.Context(), Aborted: t.Context(),
	}
	sh.Evictor = eviction.New(m, sh.Settings, sh.Now)
	sh.Tracking = tracking.New(tracking.Options{Listen: m.Listen, MaxKeys: sh.Settings.TrackedKeys.Load})
	sh.Declare(nil)
	sh.Users = users.New(users.Options{Commands: sh.Catalog.All, Logger: sh.Log})
	sh.Init(singleNode{machine: m})
	return sh
}

// singleNode is a partial Replicator for a one-node cluster.
type singleNode struct {
	Replicator
	machine *fsm.Machine
}

func (r singleNode) Leader() (system.Member, bool, bool) {
	return system.Member{ID: "node1"}, true, true
}

func (singleNode) Ports(string) api.Ports { return api.Ports{} }

func (r singleNode) ReadBarrier(context.Context) (int64, error) { return r.machine.Now(), nil }

// A client expects no messages after the reply to RESET, so queued messages must precede it.
func TestMessagesComeBeforeReset(t *testing.T) {
	local, remote := net.Pipe()
	defer remote.Close()
	sh := newShared(t)
	s := newSession(sh, Port{}, local)
	defer s.cancel()
	s.shared.PubSub.Subscribe(&s.subscriber, pubsub.Channel, []byte("x"), s.Grant())
	s.out.HoldPushes() // keep the message queued
	s.shared.PubSub.Deliver([]byte("x"), []byte("first"), 0)
	s.Reset()
	if got := string(s.out.Replies.Bytes()); !strings.HasSuffix(got, "first\r\n") {
		t.Errorf("output before the reply = %q, want the message", got)
	}
	s.out.Close()
}

// A router that has gone away is not an error of this node.
func TestRoleRequestOnEndedConnection(t *testing.T) {
	local, remote := net.Pipe()
	remote.Close()
	var log strings.Builder
	sh := newShared(t)
	sh.Log = slog.New(slog.NewTextHandler(&log, nil))
	sh.Init(singleNode{machine: sh.Machine})
	s := newSession(sh, Port{}, local)
	defer s.cancel()
	defer s.out.Close()
	s.routed = &routed.Peer{Node: &sh.routedNode, Session: s}
	s.runOperation([][]byte{[]byte(router.OpRole)})
	if s.out.Err() == nil || log.Len() > 0 {
		t.Errorf("write error %v and log %q, want an error and an empty log", s.out.Err(), log.String())
	}
}

// childCounter is a context that counts its children.
type childCounter struct {
	context.Context
	n *int
}

func (c childCounter) Value(any) any { return nil }

func (c childCounter) AfterFunc(func()) (stop func() bool) {
	*c.n++
	return func() bool { *c.n--; return true }
}

// The pool drops sessions silently, so they must not hold child contexts.
func TestLocalSessionsDoNotLeak(t *testing.T) {
	n := 0
	sh := newShared(t)
	sh.Aborted = childCounter{t.Context(), &n}
	if s := sh.NewLocal().idle.Get().(*Session); !s.reusable() || n != 0 {
		t.Errorf("reusable = %v with %d child contexts, want true with 0", s.reusable(), n)
	}
}

func TestWireError(t *testing.T) {
	session := newSession(newShared(t), Port{}, nil)
	defer session.cancel()
	at := func(respAddr, raftAddr string) error {
		return &api.NotLeaderError{Leader: system.Member{ID: "n", RESP: respAddr, Raft: raftAddr}}
	}
	for _, tt := range []struct {
		name string
		err  error
		want resp.Error
	}{
		{"a reply", resp.ErrSyntax, resp.ErrSyntax},
		{"moved", at("10.0.0.1:6379", ""), "MOVED 12182 10.0.0.1:6379"},
		{"moved to IPv6", at("[::1]:6379", ""), "MOVED 12182 ::1:6379"},
		{"moved, wildcard", at("0.0.0.0:6379", "10.0.0.2:8000"), "MOVED 12182 10.0.0.2:6379"},
		{"moved, no host at all", at(":6379", ":8000"), "MOVED 12182 :6379"},
		{"moved, no address", at("", "10.0.0.2:8000"), resp.ErrClusterDown},
		{"no leader", api.ErrNoLeader, resp.ErrClusterDown},
		{"unknown", api.ErrUnknownOutcome, resp.ErrUnknown},
		{"no leader, with a cause", &api.UnavailableError{Err: api.ErrNoLeader, Cause: "why"}, resp.ErrClusterDown + ": why"},
		{"unknown, with a cause", &api.UnavailableError{Err: api.ErrUnknownOutcome, Cause: "why"}, resp.ErrUnknown + ": why"},
		{"overloaded", api.ErrOverloaded, "TRYAGAIN Too many commands are waiting"},
		{"too large", api.ErrTooLarge, route.TooLarge(session.shared.Settings.MaxCommand.Load())},
		{"shutdown", api.ErrShutdown, "CLUSTERDOWN This node is shutting down"},
		{"refused", &api.RefusedError{Reason: "no"}, "ERR no"},
		{"canceled", context.Canceled, "ERR The command was given up before it ended"},
		{"another", errors.New("disk"), "ERR disk"},
	} {
		if got := session.WireError(tt.err, []byte("foo")); got != tt.want {
			t.Errorf("%s: got %q, want %q", tt.name, got, tt.want)
		}
	}
}
