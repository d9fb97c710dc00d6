package transport

import (
	"bytes"
	"errors"
	"io"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// follower answers and records all RPCs on a node's Raft transport.
type follower struct {
	mu   sync.Mutex
	got  []any
	data []byte // contents of the last snapshot

	rejectFrom uint64 // if set, appends with this PrevLogEntry or a higher one are rejected
}

func follow(t testing.TB, n *Transport) *follower {
	t.Helper()
	f := &follower{}
	trans := n.Raft()
	done := make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() {
		for {
			select {
			case rpc := <-trans.Consumer():
				rpc.Respond(f.answer(rpc))
			case <-done:
				return
			}
		}
	})
	t.Cleanup(func() { close(done); wg.Wait() })
	return f
}

func (f *follower) answer(rpc raft.RPC) (any, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.got = append(f.got, rpc.Command)
	switch req := rpc.Command.(type) {
	case *raft.AppendEntriesRequest:
		success := f.rejectFrom == 0 || req.PrevLogEntry < f.rejectFrom
		return &raft.AppendEntriesResponse{Term: req.Term, Success: success, LastLog: uint64(len(req.Entries))}, nil
	case *raft.RequestVoteRequest:
		return &raft.RequestVoteResponse{Term: req.Term, Granted: true}, nil
	case *raft.RequestPreVoteRequest:
		return &raft.RequestPreVoteResponse{Term: req.Term, Granted: true}, nil
	case *raft.TimeoutNowRequest:
		return &raft.TimeoutNowResponse{}, errors.New("not now")
	case *raft.InstallSnapshotRequest:
		f.data, _ = io.ReadAll(rpc.Reader)
		return &raft.InstallSnapshotResponse{Term: req.Term, Success: true}, nil
	}
	return nil, errors.New("unknown request")
}

func (f *follower) last() any {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.got[len(f.got)-1]
}

func entries(sizes ...int) (es []*raft.Log) {
	for i, n := range sizes {
		es = append(es, &raft.Log{Index: uint64(i + 1), Term: 1, Data: bytes.Repeat([]byte{byte(i)}, n)})
	}
	return es
}

func TestRaftRequestsPassThrough(t *testing.T) {
	_, n1, n2 := pair(t)
	f := follow(t, n2)
	trans := n1.Raft()
	if got := trans.LocalAddr(); got != "node1" {
		t.Errorf("LocalAddr() = %q, want node1", got)
	}
	if got := trans.DecodePeer(trans.EncodePeer("node7", "whatever")); got != "node7" {
		t.Errorf("peer node7 came back as %q", got)
	}
	var vote raft.RequestVoteResponse
	err := trans.RequestVote("node2", "node2", &raft.RequestVoteRequest{Term: 5, LastLogIndex: 9}, &vote)
	if err != nil || vote.Term != 5 || !vote.Granted || f.last().(*raft.RequestVoteRequest).LastLogIndex != 9 {
		t.Errorf("RequestVote: %v, %+v", err, vote)
	}
	var pre raft.RequestPreVoteResponse
	err = trans.(raft.WithPreVote).RequestPreVote("node2", "node2", &raft.RequestPreVoteRequest{Term: 6}, &pre)
	if err != nil || pre.Term != 6 || !pre.Granted {
		t.Errorf("RequestPreVote: %v, %+v", err, pre)
	}
	err = trans.TimeoutNow("node2", "node2", &raft.TimeoutNowRequest{}, &raft.TimeoutNowResponse{})
	if err == nil || err.Error() != "not now" {
		t.Errorf("TimeoutNow: %v, want the follower's error", err)
	}
	state := bytes.Repeat([]byte("state"), 1<<18)
	var inst raft.InstallSnapshotResponse
	req := &raft.InstallSnapshotRequest{Term: 7, Size: int64(len(state))}
	err = trans.InstallSnapshot("node2", "node2", req, &inst, bytes.NewReader(state))
	if err != nil || !inst.Success || !bytes.Equal(f.data, state) {
		t.Errorf("InstallSnapshot: %v, %+v, %d bytes", err, inst, len(f.data))
	}
	if err := trans.TimeoutNow("node9", "node9", &raft.TimeoutNowRequest{}, &raft.TimeoutNowResponse{}); !errors.Is(err, ErrUnknownPeer) {
		t.Errorf("to an unknown node: %v, want ErrUnknownPeer", err)
	}
}

// Heartbeats go to the main loop like any other RPC.
func TestHeartbeatHandlerIsIgnored(t *testing.T) {
	_, n1, n2 := pair(t)
	f := follow(t, n2)
	n2.Raft().SetHeartbeatHandler(func(raft.RPC) { t.Error("the fast path was taken") })
	var resp raft.AppendEntriesResponse
	err := n1.Raft().AppendEntries("node2", "node2", &raft.AppendEntriesRequest{Term: 3, RPCHeader: raft.RPCHeader{ID: []byte("node1"), Addr: []byte("node1")}}, &resp)
	if err != nil || resp.Term != 3 || f.last().(*raft.AppendEntriesRequest).Term != 3 {
		t.Errorf("heartbeat: %v, %+v", err, resp)
	}
}

// appenders send a request with and without a pipeline. They return the index up to which Raft would
// consider the entries stored.
var appenders = map[string]func(*testing.T, raft.Transport, *raft.AppendEntriesRequest) int{
	"single": func(t *testing.T, trans raft.Transport, req *raft.AppendEntriesRequest) int {
		var resp raft.AppendEntriesResponse
		if err := trans.AppendEntries("node2", "node2", req, &resp); err != nil || !resp.Success {
			t.Fatalf("got %+v, %v", resp, err)
		}
		return len(req.Entries)
	},
	"pipeline": func(t *testing.T, trans raft.Transport, req *raft.AppendEntriesRequest) int {
		p, err := trans.AppendEntriesPipeline("node2", "node2")
		if err != nil {
			t.Fatal(err)
		}
		defer p.Close()
		total, result := len(req.Entries), make(chan int, 1)
		go func() { // like Raft, stop consuming after a rejection
			stored := 0
			for ready := range p.Consumer() {
				if !ready.Response().Success {
					break
				}
				if stored += len(ready.Request().Entries); stored == total {
					break
				}
			}
			result <- stored
		}()
		if _, err := p.AppendEntries(req, new(raft.AppendEntriesResponse)); err != nil {
			t.Fatal(err)
		}
		return <-result
	},
}

// A large request arrives in consecutive parts, so Raft need not read its entries again.
func TestAppendEntriesIsSplit(t *testing.T) {
	const mib = 1 << 20
	tests := []struct {
		name  string
		sizes []int
		want  []int // entries per part
	}{
		{"nothing", nil, []int{0}},
		{"small ones", []int{10, 20, 30}, []int{3}},
		{"ten of 1 MiB", slices.Repeat([]int{mib}, 10), []int{3, 3, 3, 1}},
		{"exactly full", []int{2*mib - entryOverhead, 2*mib - entryOverhead, 0}, []int{2, 1}},
		{"first too large alone", []int{6 * mib, 1}, []int{1, 1}},
		{"last too large", []int{1, 6 * mib}, []int{1, 1}},
	}
	for _, tt := range tests {
		for how, send := range appenders {
			t.Run(tt.name+", "+how, func(t *testing.T) {
				_, n1, n2 := pair(t)
				f := follow(t, n2)
				req := &raft.AppendEntriesRequest{Term: 1, Entries: entries(tt.sizes...)}
				if stored := send(t, n1.Raft(), req); stored != len(tt.sizes) || len(req.Entries) != stored {
					t.Errorf("%d entries stored and %d left in the request, want %d", stored, len(req.Entries), len(tt.sizes))
				}
				f.mu.Lock()
				defer f.mu.Unlock()
				var got []int
				last := uint64(0)
				for _, command := range f.got {
					part := command.(*raft.AppendEntriesRequest)
					if part.PrevLogEntry != last || part.PrevLogTerm != min(last, 1) {
						t.Errorf("the part after entry %d follows entry %d of term %d", last, part.PrevLogEntry, part.PrevLogTerm)
					}
					got, last = append(got, len(part.Entries)), last+uint64(len(part.Entries))
				}
				if !slices.Equal(got, tt.want) {
					t.Errorf("got parts of %v entries, want %v", got, tt.want)
				}
			})
		}
	}
}

// After a rejected part, the earlier parts count as stored, and at most one more is sent.
func TestRejectedPartEndsRequest(t *testing.T) {
	for how, send := range appenders {
		t.Run(how, func(t *testing.T) {
			_, n1, n2 := pair(t)
			f := follow(t, n2)
			f.mu.Lock()
			f.rejectFrom = 2
			f.mu.Unlock()
			req := &raft.AppendEntriesRequest{Term: 1, Entries: entries(slices.Repeat([]int{3 << 20}, 8)...)}
			if stored := send(t, n1.Raft(), req); stored != 2 || len(req.Entries) > 4 {
				t.Errorf("%d entries stored and %d left in the request, want 2 and at most 4", stored, len(req.Entries))
			}
		})
	}
}

// pool fills the connection pool with idle connections.
func pool(t testing.TB, trans raft.Transport) {
	t.Helper()
	var wg sync.WaitGroup
	for range 8 {
		wg.Go(func() {
			for range 20 {
				req := &raft.AppendEntriesRequest{Term: 1, Entries: entries(1 << 16)}
				if err := trans.AppendEntries("node2", "node2", req, new(raft.AppendEntriesResponse)); err != nil {
					t.Error(err)
				}
			}
		})
	}
	wg.Wait()
}

// mustVote sends a vote request that must succeed, without delay on the simulated clock.
func mustVote(t testing.TB, trans raft.Transport) {
	t.Helper()
	begin := time.Now()
	err := trans.RequestVote("node2", "node2", &raft.RequestVoteRequest{Term: 2}, new(raft.RequestVoteResponse))
	if took := time.Since(begin); err != nil || simulated != nil && took > 2*time.Second {
		t.Errorf("vote: %v after %v", err, took)
	}
}

// Pooled connections to a restarted peer cause no timeouts or failed requests.
func TestRaftPoolAfterRestart(t *testing.T) {
	onBothNetworks(t, func(t *testing.T) {
		b, n1, n2 := pair(t)
		follow(t, n2)
		trans := n1.Raft()
		pooled := 0
		for try := 0; pooled < 2 && try < 50; try++ { // the scheduler may run the senders one after the other
			pool(t, trans)
			pooled = countLinks(n1, func(l *link) bool { return true })
		}
		if pooled < 2 {
			t.Fatalf("%d pooled connections: nothing to test", pooled)
		}
		n2.Close()
		err := trans.RequestVote("node2", "node2", &raft.RequestVoteRequest{Term: 2}, new(raft.RequestVoteResponse))
		if err == nil {
			t.Error("vote request to a stopped node succeeded")
		}
		follow(t, start(t, b, Identity{"node2", "X"}, n2.Addr()))
		for range 2 * pooled {
			mustVote(t, trans)
		}
	})
}

// Pooled connections are discarded and pipelines closed when a peer moves, even if the old address
// still responds.
func TestRaftPoolAfterMove(t *testing.T) {
	onBothNetworks(t, func(t *testing.T) {
		b, n1, old := pair(t)
		before := follow(t, old)
		trans := n1.Raft()
		pool(t, trans)
		pipe, err := trans.AppendEntriesPipeline("node2", "node2")
		if err != nil {
			t.Fatal(err)
		}
		defer pipe.Close()
		count := len(before.got)
		moved := follow(t, start(t, b, Identity{"node2", "X"}, ""))
		for range 8 {
			mustVote(t, trans)
		}
		if _, err := pipe.AppendEntries(&raft.AppendEntriesRequest{Term: 1}, new(raft.AppendEntriesResponse)); err == nil {
			t.Error("the pipeline still leads to the old address")
		}
		if len(before.got) != count || len(moved.got) != 8 {
			t.Errorf("%d requests went to the old address, %d to the new", len(before.got)-count, len(moved.got))
		}
	})
}

// Pooled connections are not reused after the cluster UUID changes.
func TestRaftAfterIdentityChange(t *testing.T) {
	_, n1, n2 := pair(t)
	f := follow(t, n2)
	trans := n1.Raft()
	pool(t, trans)
	count := len(f.got)
	n2.SetIdentity(Identity{"node2", "Y"})
	err := trans.RequestVote("node2", "node2", &raft.RequestVoteRequest{Term: 2}, new(raft.RequestVoteResponse))
	wantRefusal(t, err, RefusedCluster)
	if len(f.got) != count {
		t.Error("a request of another cluster got through")
	}
}

// A Raft shutdown closes only Raft streams.
func TestRaftCloseLeavesCalls(t *testing.T) {
	_, n1, n2 := pair(t)
	follow(t, n2)
	trans := n1.Raft()
	pool(t, trans)
	mustEcho(t, n1, "node2")
	if err := trans.(raft.WithClose).Close(); err != nil {
		t.Fatal(err)
	}
	if k := countLinks(n1, func(l *link) bool { return l.stream == streamRaft }); k != 0 {
		t.Errorf("%d Raft streams are left", k)
	}
	if err := trans.RequestVote("node2", "node2", &raft.RequestVoteRequest{}, new(raft.RequestVoteResponse)); !errors.Is(err, ErrClosed) {
		t.Errorf("vote after Close: %v, want ErrClosed", err)
	}
	mustEcho(t, n1, "node2")
	mustEcho(t, n2, "node1")
}

func TestRaftAfterClose(t *testing.T) {
	n := start(t, newBook(), Identity{"node1", "X"}, "")
	n.Close()
	trans := n.Raft() // must not leak a goroutine
	if err := trans.RequestVote("node2", "node2", &raft.RequestVoteRequest{}, new(raft.RequestVoteResponse)); err == nil {
		t.Error("vote request succeeded after Close")
	}
}
