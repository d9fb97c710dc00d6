package session

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/request"
	"github.com/raftkv/raftkv/server/eviction"
	"github.com/raftkv/raftkv/server/latency"
	"github.com/raftkv/raftkv/server/pubsub"
	"github.com/raftkv/raftkv/server/settings"
	"github.com/raftkv/raftkv/server/slowlog"
	"github.com/raftkv/raftkv/server/stats"
	"github.com/raftkv/raftkv/server/users"
	"github.com/tidwall/redcon"
)

// newShared returns the Shared of a node that serves alone.
func newShared(t testing.TB) *Shared {
	m := fsm.New()
	sh := &Shared{
		NodeID: "node1", Replicator: single{machine: m}, Machine: m, Settings: settings.New(), Stats: stats.New(time.Now()), Slowlog: slowlog.New(-1, 0),
		Latency: new(latency.Monitor),
		Log:     slog.New(slog.DiscardHandler), Now: time.Now, Started: time.Now(), Stopping: t.Context(), Cut: t.Context(),
	}
	sh.Evictor = eviction.New(m, sh.Settings, sh.Now)
	sh.Declare(nil)
	sh.Users = users.New(users.Options{Commands: sh.Catalog.All, Logger: sh.Log})
	return sh
}

// single is the Replicator of a node that is alone. It has only what these tests need.
type single struct {
	Replicator
	machine *fsm.Machine
}

func (r single) Leader() (system.Member, bool, bool) { return system.Member{ID: "node1"}, true, true }

func (r single) ReadBarrier(context.Context) (int64, error) { return r.machine.Now(), nil }

func parseLine(t *testing.T, raw string) [][]byte {
	t.Helper()
	frames, err := request.NewReader(strings.NewReader(raw)).Next(request.Limits{MaxBulk: 1 << 20, MaxCommand: 1 << 20})
	if err != nil {
		t.Fatal(err)
	}
	args, err := new(input).parse(frames[0])
	if err != nil {
		t.Fatal(err)
	}
	return args
}

// An append to one argument must not overwrite the next.
func TestArgumentsAreApart(t *testing.T) {
	args := parseLine(t, "*3\r\n$3\r\nSET\r\n$1\r\na\r\n$1\r\nb\r\n")
	_ = append(args[1], "overwritten"...)
	if got := string(args[2]); got != "b" {
		t.Errorf("got %q", got)
	}
	_ = append(args, nil)
}

// After the reply to RESET a client takes no messages: what came before must stand before it.
func TestMessagesComeBeforeReset(t *testing.T) {
	here, _ := socketPair(t)
	sh := newShared(t)
	s := newSession(sh, here)
	defer s.cancel()
	s.PubSub.Subscribe(&s.listener, pubsub.Channel, []byte("x"))
	sh.courier.hold() // it is slow
	s.PubSub.Deliver([]byte("x"), []byte("first"), 0)
	s.Reset()
	if got := string(s.out.w.Bytes()); !strings.HasSuffix(got, "first\r\n") {
		t.Errorf("before the reply stands %q", got)
	}
	sh.courier.release()
	s.out.end()
}

// children counts the contexts that wait for the end of one.
type children struct {
	context.Context
	n *int
}

func (c children) Value(any) any { return nil }

func (c children) AfterFunc(func()) (stop func() bool) {
	*c.n++
	return func() bool { *c.n--; return true }
}

// The pool drops sessions without a word. They must leave nothing behind.
func TestLocalSessionsLeaveNothing(t *testing.T) {
	n := 0
	sh := newShared(t)
	sh.Cut = children{t.Context(), &n}
	if s := sh.NewLocal().idle.Get().(*Session); !s.pristine() || n != 0 {
		t.Errorf("pristine is %v, and %d contexts are left", s.pristine(), n)
	}
}

func TestWireError(t *testing.T) {
	session := newSession(newShared(t), nil)
	defer session.cancel()
	args := [][]byte{[]byte("GET"), []byte("foo")}
	get := &item{decl: session.called(args), args: args}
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
		{"overloaded", api.ErrOverloaded, "TRYAGAIN Too many commands are waiting"},
		{"too large", api.ErrTooLarge, TooLarge(session.Settings.MaxCommand.Load())},
		{"shutdown", api.ErrShutdown, "CLUSTERDOWN This node is shutting down"},
		{"refused", &api.RefusedError{Reason: "no"}, "ERR no"},
		{"given up", context.Canceled, errCut},
		{"another", errors.New("disk"), "ERR disk"},
	} {
		if got := wireError(tt.err, get, session); got != tt.want {
			t.Errorf("%s: got %q, want %q", tt.name, got, tt.want)
		}
	}
}

// redcon accepts everything that the guard lets through.
func FuzzGuardAgreesWithRedcon(f *testing.F) {
	for _, seed := range []string{"*1\r\n$4\r\nPING\r\n", "SET a 'b'\r\nGET \"\\x00\"\r\n", "*2\r\n$0\r\n\r\n$1\r\n\n\r\n", "$3\r\nabc\r\n"} {
		f.Add([]byte(seed))
	}
	s := &input{}
	f.Fuzz(func(t *testing.T, in []byte) {
		r := request.NewReader(strings.NewReader(string(in)))
		for {
			frames, err := r.Next(request.Limits{MaxBulk: 1 << 20, MaxCommand: 1 << 20})
			if err != nil {
				return
			}
			for _, frame := range frames {
				if _, err := s.parse(frame); err != nil {
					t.Fatalf("%q: %v", frame.Raw, err)
				}
				if c, err := redcon.Parse(frame.Raw); err != nil || len(c.Args) != frame.Argc {
					t.Fatalf("%q: %d arguments, %v, want %d", frame.Raw, len(c.Args), err, frame.Argc)
				}
			}
		}
	})
}
