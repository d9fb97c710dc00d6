package router

import (
	"bufio"
	"context"
	"errors"
	"io"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/server/conn"
	"github.com/raftkv/raftkv/server/internal/tunnel"
)

func TestInbox(t *testing.T) {
	replies := []string{
		"+OK\r\n", "?MOVED 1 g2\r\n", "$-1\r\n", "*-1\r\n", "$0\r\n\r\n", "$4\r\n\r\n*1\r\n", "=7\r\ntxt:abc\r\n", "*0\r\n",
		"*2\r\n%1\r\n+a\r\n~1\r\n,1.5\r\n_\r\n", "|1\r\n+a\r\n+b\r\n:1\r\n", "-ERR " + strings.Repeat("long ", 100) + "\r\n",
	}
	r := bufio.NewReaderSize(iotest.OneByteReader(strings.NewReader(strings.Join(replies, ""))), 16)
	in := inbox{reserve: func(int) bool { return true }}
	for _, want := range replies {
		if got, err := in.read(r); err != nil || string(got) != want {
			t.Errorf("got %q, %v; want %q", got, err, want)
		}
	}
	for _, cut := range []string{"", "+OK", "*2\r\n:1\r\n", "$5\r\nab", "$x\r\n", "*\r\n"} {
		if got, err := in.read(bufio.NewReader(strings.NewReader(cut))); err == nil {
			t.Errorf("%q: got %q, want an error", cut, got)
		}
	}
}

// A write must be resent only if it certainly had no effect.
func TestOutcomes(t *testing.T) {
	refused := func(line string) func(*request) { return func(r *request) { r.refused([]byte(line + "\r\n")) } }
	lost := func(err error) func(*request) { return func(r *request) { r.lost(err) } }
	for name, tt := range map[string]struct {
		event                   func(*request)
		writes, resent, unknown bool
	}{
		"moved":           {event: refused("?MOVED 7 g3"), writes: true, resent: true},
		"no leader":       {event: refused("?CLUSTERDOWN no leader"), writes: true, resent: true},
		"unknown":         {event: refused("?UNKNOWN timeout"), writes: true, unknown: true},
		"denied":          {event: refused("?NOPERM no"), writes: true},
		"goodbye":         {event: lost(errGoodbye), writes: true, resent: true},
		"write is cut":    {event: lost(io.EOF), writes: true, unknown: true},
		"read is cut too": {event: lost(io.EOF), resent: true},
	} {
		r := &NewCall(Caller{}, 7, nil, tt.writes).requests[0]
		tt.event(r)
		if unknown := errors.Is(r.err, api.ErrUnknownOutcome); r.done == tt.resent || unknown != tt.unknown {
			t.Errorf("%s: got done %v and error %v, want resent %v and unknown %v", name, r.done, r.err, tt.resent, tt.unknown)
		}
	}
}

func TestOvertakenRequestIsNotResent(t *testing.T) {
	var c Client
	for _, slot := range []int{1, 2, 1} {
		r := &NewCall(Caller{}, slot, nil, true).requests[0]
		r.refused([]byte("?TRYAGAIN busy\r\n"))
		c.requests = append(c.requests, r)
	}
	c.requests[2].finish([]byte("+OK\r\n"), nil)
	if c.failOvertaken(); !c.requests[0].done || c.requests[1].done {
		t.Errorf("got done %v and %v, want only the first request to be final", c.requests[0].done, c.requests[1].done)
	}
}

// A starved node is better than none.
func TestProbeTellsSlowFromUnreachable(t *testing.T) {
	ln := tunnel.NewListener()
	defer ln.Close()
	go func() { _, _ = ln.Accept() }() // and never replies
	n := &node{link: ln.Loopback(), dial: func(context.Context) (*tunnel.Link, error) { return nil, io.EOF }}
	if got := n.probe(t.Context()); got != slow {
		t.Errorf("with an open tunnel: got %d", got)
	}
	if n.link.Close(); n.probe(t.Context()) != unreachable {
		t.Error("a node without a tunnel is reachable")
	}
}

// Shedding relies on a killed client to free its buffers, and its routed session may be waiting for that memory.
func TestKilledClientStopsWaiting(t *testing.T) {
	for _, writes := range []bool{false, true} {
		ln := tunnel.NewListener()
		defer ln.Close()
		r := New(Config{Shards: func() *shard.State { return shard.Initial("") }, Loopback: ln.Loopback, Wait: time.Minute, Buffers: new(conn.BufferMemory)})
		defer r.Close()
		ctx, kill := context.WithCancel(t.Context())
		defer kill()
		c, done := r.NewClient(ctx, tunnel.Origin{}, func(int) {}), make(chan error, 1)
		go func() {
			defer c.Close()
			_, err := c.Do(ctx, NewCall(Caller{}, 7, [][]byte{[]byte("COMMAND")}, writes))
			done <- err
		}()
		session, err := ln.Accept()
		if err != nil {
			t.Fatal(err)
		}
		if _, err := session.Read(make([]byte, 1)); err != nil { // and never replies
			t.Fatal(err)
		}
		kill()
		select {
		case err := <-done:
			if err == nil || errors.Is(err, api.ErrUnknownOutcome) != writes {
				t.Errorf("writes %v: got %v", writes, err)
			}
		case <-time.After(time.Minute):
			t.Fatalf("writes %v: the client still waits", writes)
		}
	}
}

// A write whose reply does not fit has taken effect, so it must not get OOM. Later replies still arrive.
func TestRepliesWithoutMemory(t *testing.T) {
	ln := tunnel.NewListener()
	defer ln.Close()
	full := &conn.BufferMemory{Fits: func(int) bool { return false }}
	r := New(Config{Shards: func() *shard.State { return shard.Initial("") }, Loopback: ln.Loopback, Wait: time.Minute, Buffers: full})
	defer r.Close()
	go func() {
		large := "*2\r\n$2000000\r\n" + strings.Repeat("v", 2_000_000) + "\r\n:1\r\n"
		if session, err := ln.Accept(); err == nil {
			_, _ = io.WriteString(session, large+large+":7\r\n")
		}
	}()
	c, args := r.NewClient(t.Context(), tunnel.Origin{}, func(int) {}), [][]byte{[]byte("COMMAND")}
	defer c.Close()
	read, write, short := NewCall(Caller{}, 7, args, false), NewCall(Caller{}, 7, args, true), NewCall(Caller{}, 7, args, true)
	c.Send(t.Context(), read, write, short)
	c.memory.deadline = time.Unix(1, 0)
	if got, err := c.Reply(t.Context(), read); err != nil || !strings.HasPrefix(string(got), "-OOM") {
		t.Errorf("read: got %.20q, %v; want OOM", got, err)
	}
	if got, err := c.Reply(t.Context(), write); !errors.Is(err, api.ErrUnknownOutcome) {
		t.Errorf("write: got %.20q, %v; want an unknown outcome", got, err)
	}
	if got, err := c.Reply(t.Context(), short); err != nil || string(got) != ":7\r\n" {
		t.Errorf("short write: got %.20q, %v; want 7", got, err)
	}
}

// newTestClient returns a client on a node with little memory, and its stream for slot 7. Nothing answers.
func newTestClient(t *testing.T) (*Client, *stream) {
	ln, buffers := tunnel.NewListener(), new(conn.BufferMemory)
	t.Cleanup(func() { ln.Close() })
	buffers.SetLimit(1 << 20)
	r := New(Config{Shards: func() *shard.State { return shard.Initial("") }, Loopback: ln.Loopback, Wait: time.Minute, Buffers: buffers})
	t.Cleanup(r.Close)
	go func() {
		if session, err := ln.Accept(); err == nil {
			_, _ = io.Copy(io.Discard, session)
		}
	}()
	c := r.NewClient(t.Context(), tunnel.Origin{}, func(int) {})
	t.Cleanup(c.Close)
	return c, c.open(r.state().Owners.At(7).Group)
}

func TestShortRepliesNeedNoTurn(t *testing.T) {
	c, s := newTestClient(t)
	short, other := NewCall(Caller{}, 7, [][]byte{[]byte("INCR")}, true), NewCall(Caller{}, 7, [][]byte{[]byte("GET")}, false)
	short.ShortReply = true
	if c.add(s, &short.requests[0]); c.memory.exchange != nil {
		t.Error("a call with a short reply has taken a turn")
	}
	if c.add(s, &other.requests[0]); c.memory.exchange == nil {
		t.Error("the next call of the batch has taken no turn")
	}
}

func TestLargeRequestsReserveTheirCopies(t *testing.T) {
	value := [][]byte{[]byte("SET"), []byte("k"), make([]byte, conn.LargeCopy*3/4)}
	set := func() *Call { return NewCall(Caller{}, 7, value, true) }
	multi := NewTransaction(Caller{}, 7, &Transaction{Commands: []Queued{{Args: value}, {Args: value}}}, true)
	for name, tt := range map[string]struct {
		calls []*Call
		want  bool
	}{
		"smaller request": {[]*Call{set()}, false},
		"pipeline":        {[]*Call{set(), set()}, true},
		"transaction":     {[]*Call{multi}, true},
	} {
		t.Run(name, func(t *testing.T) {
			c, s := newTestClient(t)
			for _, call := range tt.calls {
				c.add(s, &call.requests[0])
			}
			if got := c.memory.requests != (conn.Copy{}); got != tt.want {
				t.Errorf("has reserved a copy: got %v, want %v", got, tt.want)
			}
			if c.End(); c.memory.requests != (conn.Copy{}) {
				t.Error("the reservation has outlasted the batch")
			}
		})
	}
}
