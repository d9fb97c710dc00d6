package transport

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// storingPair returns a leader, node1, and a follower whose Config.Storing is storing.
func storingPair(t *testing.T, storing func() (string, uint64, bool)) (leader, f *Transport) {
	t.Helper()
	b := newBook()
	leader = start(t, b, Identity{"node1", "X"}, "")
	f = start(t, b, Identity{"node2", "X"}, "", func(n *Transport) { n.cfg.Storing = storing })
	return leader, f
}

// heartbeatOf sends a heartbeat as leader id in term, and returns a channel for the result.
func heartbeatOf(from *Transport, id string, term uint64) <-chan error {
	header := raft.RPCHeader{ProtocolVersion: 3, ID: []byte(id), Addr: []byte(id)}
	done := make(chan error, 1)
	var resp raft.AppendEntriesResponse
	r := from.Raft()
	go func() {
		err := r.AppendEntries("node2", "node2", &raft.AppendEntriesRequest{RPCHeader: header, Term: term}, &resp)
		if err == nil && (!resp.Success || resp.Term != term) {
			err = ErrBusy // any error will do
		}
		done <- err
	}()
	return done
}

// While the main loop is storing the leader's entries, that leader's heartbeats are answered. All
// other requests wait for the loop, in order.
func TestHeartbeatsAreAnsweredWhileEntriesAreStored(t *testing.T) {
	var busy atomic.Bool
	leader, f := storingPair(t, func() (string, uint64, bool) { return "node1", 7, busy.Load() })
	requests := f.Raft().Consumer()

	early := heartbeatOf(leader, "node1", 7) // arrives before the main loop starts storing
	wait(t, "it waits for the main loop", func() bool { return countLinks(f, func(l *link) bool { return l.stream == streamRaft }) == 1 })
	entries := make(chan error, 1)
	r := leader.Raft()
	go func() {
		req := entry(7)
		req.RPCHeader = raft.RPCHeader{ProtocolVersion: 3, ID: []byte("node1"), Addr: []byte("node1")}
		entries <- r.AppendEntries("node2", "node2", req, &raft.AppendEntriesResponse{})
	}()
	wait(t, "the entries wait, too", func() bool { return countLinks(f, func(l *link) bool { return l.stream == streamRaft }) == 2 })
	select {
	case err := <-early:
		t.Fatalf("a heartbeat was answered though nothing is stored: %v", err)
	case err := <-entries:
		t.Fatalf("append returned before the main loop handled it: %v", err)
	case <-time.After(50 * time.Millisecond):
	}

	busy.Store(true)
	for what, done := range map[string]<-chan error{"the early heartbeat": early, "a later one": heartbeatOf(leader, "node1", 7)} {
		select {
		case err := <-done:
			if err != nil {
				t.Errorf("%s: %v", what, err)
			}
		case <-time.After(hangTimeout):
			t.Fatalf("%s was not answered", what)
		}
	}
	others := map[string]<-chan error{"a later term": heartbeatOf(leader, "node1", 8), "another leader": heartbeatOf(leader, "node3", 7)}
	for what, done := range others {
		select {
		case err := <-done:
			t.Errorf("%s was answered by the inbox: %v", what, err)
		case <-time.After(50 * time.Millisecond):
		}
	}
	for range 3 {
		rpc := <-requests
		req := rpc.Command.(*raft.AppendEntriesRequest)
		if string(req.ID) == "node1" && req.Term == 7 && len(req.Entries) != 1 {
			t.Errorf("the main loop got %+v, which was answered", req)
		}
		rpc.Respond(&raft.AppendEntriesResponse{Term: req.Term, Success: true}, nil)
	}
	if err := <-entries; err != nil {
		t.Error(err)
	}
	for what, done := range others {
		if err := <-done; err != nil {
			t.Errorf("%s: %v", what, err)
		}
	}
}

// Campaign starts an election only when the main loop is idle and the callback still allows it.
func TestCampaign(t *testing.T) {
	_, f := storingPair(t, nil)
	yes := func() bool { return true }
	if f.Campaign(callCtx(t), yes) {
		t.Error("campaigned without Raft")
	}
	requests := f.Raft().Consumer()
	brief, cancel := context.WithTimeout(context.Background(), 30*time.Millisecond)
	defer cancel()
	if f.Campaign(brief, yes) {
		t.Error("campaigned while the main loop was busy")
	}
	asked := 0
	if f.Campaign(callCtx(t), func() bool { asked++; return asked < 5 }) || asked != 5 {
		t.Errorf("campaigned although disallowed, or the callback ran %d times, want 5", asked)
	}
	done := make(chan bool, 1)
	go func() { done <- f.Campaign(callCtx(t), yes) }()
	rpc := <-requests
	req, ok := rpc.Command.(*raft.TimeoutNowRequest)
	if !ok || req.ProtocolVersion != raft.ProtocolVersionMax || string(req.ID) != "node2" {
		t.Errorf("the main loop got %T %+v", rpc.Command, rpc.Command)
	}
	rpc.Respond(&raft.TimeoutNowResponse{}, nil)
	if !<-done {
		t.Error("Campaign returned false")
	}
}

// OnDisconnect is called once, when a member's last inbound connection closes. Outbound connections
// and introductions do not count.
func TestOnDisconnect(t *testing.T) {
	var mu sync.Mutex
	var lost []string
	reported := func() []string {
		mu.Lock()
		defer mu.Unlock()
		return append([]string(nil), lost...)
	}
	b := newBook()
	a := start(t, b, Identity{"node1", "X"}, "", func(n *Transport) {
		n.cfg.OnDisconnect = func(id string) {
			mu.Lock()
			defer mu.Unlock()
			lost = append(lost, id)
		}
	})
	peer := start(t, b, Identity{"node2", "X"}, "")
	mustEcho(t, a, "node2") // outbound
	if _, _, err := peer.CallAddr(callCtx(t), a.Addr(), kindIntro, nil); err != nil {
		t.Fatal(err)
	}
	call, _ := dialRaw(t, a, hello{version: protocolVersion, stream: streamCall, receiver: "node1", peer: Peer{ID: "node2", Cluster: "X"}})
	second, _ := dialRaw(t, a, hello{version: protocolVersion, stream: streamCall, receiver: "node1", peer: Peer{ID: "node2", Cluster: "X"}})
	wait(t, "both count", func() bool { return countLinks(a, (*link).fromMember) == 2 })
	call.Close()
	wait(t, "one ended", func() bool { return countLinks(a, (*link).fromMember) == 1 })
	if got := reported(); len(got) > 0 || !a.HasInbound("node2") {
		t.Errorf("OnDisconnect got %v with a connection left", got)
	}
	second.Close()
	wait(t, "the other ended, too", func() bool { return len(reported()) > 0 })
	a.Drop("node2")
	if got := reported(); len(got) != 1 || got[0] != "node2" || a.HasInbound("node2") {
		t.Errorf("OnDisconnect got %v, want node2 once", got)
	}
}

// Only a closed port counts as refusing; a slow, stuck or unreachable node does not.
func TestRefuses(t *testing.T) {
	b := newBook()
	a := start(t, b, Identity{"node1", "X"}, "")
	full, err := net.Listen("tcp", "127.0.0.1:0") // never accepts
	if err != nil {
		t.Fatal(err)
	}
	defer full.Close()
	gone := start(t, b, Identity{"gone", "X"}, "")
	gone.Close()
	_, port, _ := net.SplitHostPort(gone.Addr())
	b.set("full", full.Addr().String())
	b.set("named", "localhost:"+port)
	b.set("nameless", "no..such..host:1") // malformed, so there is no DNS query
	b.set("self", a.Addr())
	for id, want := range map[string]bool{"gone": true, "named": true, "self": false, "full": false, "nameless": false, "unknown": false} {
		if got := a.Refuses(callCtx(t), id); got != want {
			t.Errorf("%s: %v, want %v", id, got, want)
		}
	}
	// Once the backlog is full, the kernel drops new connections, which is not a refusal.
	socket, err := full.(*net.TCPListener).SyscallConn()
	if err == nil {
		err = socket.Control(func(fd uintptr) { _ = syscall.Listen(int(fd), 1) }) // shortens the backlog
	}
	if err != nil {
		t.Fatal(err)
	}
	for range 8192 {
		c, err := net.DialTimeout("tcp", full.Addr().String(), 50*time.Millisecond)
		if err != nil {
			break
		}
		defer c.Close()
	}
	a.limits.dial = 200 * time.Millisecond
	if a.Refuses(callCtx(t), "full") {
		t.Error("a node with a full backlog was reported as refusing")
	}
}
