package transport

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// absentPeer returns a node whose peer is down. leads controls its Config.Replicates.
func absentPeer(t *testing.T, leads *atomic.Bool) (b *book, a *Transport, addr string) {
	t.Helper()
	b = newBook()
	gone := start(t, b, Identity{"node2", "X"}, "")
	addr = gone.Addr()
	gone.Close()
	a = start(t, b, Identity{"node1", "X"}, "", func(n *Transport) {
		n.cfg.Replicates = func(id string, term uint64) bool { return leads.Load() && id == "node2" && term == 7 }
		n.limits.appendRetry = time.Hour // disable periodic retries
	})
	return b, a, addr
}

// appendTo sends req and returns a channel for the result.
func appendTo(a *Transport, req *raft.AppendEntriesRequest) <-chan error {
	req.RPCHeader = raft.RPCHeader{ProtocolVersion: 3, ID: []byte("node1"), Addr: []byte("node1")}
	r, done := a.Raft(), make(chan error, 1)
	go func() { done <- r.AppendEntries("node2", "node2", req, &raft.AppendEntriesResponse{}) }()
	return done
}

func entry(term uint64) *raft.AppendEntriesRequest {
	return &raft.AppendEntriesRequest{Term: term, PrevLogEntry: 3, PrevLogTerm: 6, Entries: []*raft.Log{{Index: 4, Term: term}}}
}

// An append to an unreachable node blocks and is sent right after the next handshake, so Raft never
// backs off.
func TestAppendWaitsForPeer(t *testing.T) { simulate(t, testAppendWaitsForPeer) }
func testAppendWaitsForPeer(t *testing.T) {
	var leads atomic.Bool
	leads.Store(true)
	b, a, addr := absentPeer(t, &leads)
	done := appendTo(a, entry(7))
	select {
	case err := <-done:
		t.Fatalf("it did not wait: %v", err)
	case <-time.After(200 * time.Millisecond):
	}
	peer := start(t, b, Identity{"node2", "X"}, addr)
	serve := peer.Raft()
	go func() {
		for rpc := range serve.Consumer() {
			rpc.Respond(&raft.AppendEntriesResponse{Term: 7, Success: true}, nil)
			return
		}
	}()
	if _, _, err := peer.CallAddr(callCtx(t), a.Addr(), kindIntro, nil); err != nil { // the peer dials in
		t.Fatal(err)
	}
	select {
	case err := <-done:
		if err != nil {
			t.Error(err)
		}
	case <-time.After(hangTimeout):
		t.Fatal("the entries were not sent when the node came back")
	}
	serve.(*raftTransport).Close()
}

// Obsolete appends do not wait for the peer, nor do heartbeats, which detect its return.
func TestAppendFailsFast(t *testing.T) {
	for _, c := range []struct {
		name string
		req  *raft.AppendEntriesRequest
		end  func(a *Transport, leads *atomic.Bool)
	}{
		{"a heartbeat", &raft.AppendEntriesRequest{Term: 7}, nil},
		{"another term", entry(6), nil},
		{"leadership lost meanwhile", entry(7), func(_ *Transport, leads *atomic.Bool) { leads.Store(false) }},
		{"transport closed meanwhile", entry(7), func(a *Transport, _ *atomic.Bool) { a.Close() }},
	} {
		t.Run(c.name, func(t *testing.T) {
			var leads atomic.Bool
			leads.Store(true)
			_, a, _ := absentPeer(t, &leads)
			done := appendTo(a, c.req)
			if c.end != nil {
				c.end(a, &leads)
			}
			select {
			case err := <-done:
				if err == nil {
					t.Error("no error for an unreachable node")
				}
			case <-time.After(hangTimeout):
				t.Fatal("the request is still blocked")
			}
		})
	}
}
