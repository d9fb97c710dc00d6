package transport

import (
	"fmt"
	"testing"

	"github.com/hashicorp/raft"
)

// fakeRaft plays the Raft main loop of node2, which follows node1.
type fakeRaft struct {
	t            *testing.T
	leader, here *Transport
}

// append makes node1 send entries of term up to index last. node2 accepts them if stores is set.
func (l fakeRaft) append(term, last, commit uint64, stores bool) {
	l.t.Helper()
	req := &raft.AppendEntriesRequest{
		RPCHeader: l.leader.header(), Term: term, LeaderCommitIndex: commit,
		PrevLogEntry: last - 1, PrevLogTerm: 1, Entries: []*raft.Log{{Index: last, Term: term}},
	}
	done := make(chan error, 1)
	requests := l.here.Raft().Consumer()
	go func() { done <- l.leader.Raft().AppendEntries("node2", "node2", req, new(raft.AppendEntriesResponse)) }()
	rpc := <-requests
	if got := rpc.Command.(*raft.AppendEntriesRequest); len(got.Entries) == 0 {
		l.t.Fatalf("Raft got %s", describe(rpc))
	}
	rpc.Respond(&raft.AppendEntriesResponse{Success: stores}, nil)
	if err := <-done; err != nil {
		l.t.Fatal(err)
	}
}

// awaitStored waits until the commit tracker has seen the entries.
func (l fakeRaft) awaitStored(term, last uint64) {
	l.t.Helper()
	c := &l.here.Raft().(*raftTransport).commits
	wait(l.t, "the entry is noted", func() bool {
		c.mu.Lock()
		defer c.mu.Unlock()
		return c.next.Term == term && c.next.PrevLogEntry == last
	})
}

func describe(rpc raft.RPC) string {
	r := rpc.Command.(*raft.AppendEntriesRequest)
	return fmt.Sprintf("%s in %d: %d after %d of %d", r.ID, r.Term, r.LeaderCommitIndex, r.PrevLogEntry, r.PrevLogTerm)
}

// committed calls Committed and checks the RPC that Raft receives; "" means none.
func (l fakeRaft) committed(term, index uint64, want string) {
	l.t.Helper()
	ctx, done, got := callCtx(l.t), make(chan struct{}), ""
	go func() {
		defer close(done)
		l.here.Committed(ctx, term, index)
	}()
	if want != "" { // the stream's goroutine may be the sender
		got = l.next()
	}
	select {
	case rpc := <-l.here.Raft().Consumer():
		got += describe(rpc)
	case <-done:
	}
	if got != want {
		l.t.Fatalf("index %d of term %d: Raft got %q, want %q", index, term, got, want)
	}
}

func (l fakeRaft) next() string {
	select {
	case rpc := <-l.here.Raft().Consumer():
		return describe(rpc)
	case <-callCtx(l.t).Done():
		return ""
	}
}

func TestCommitted(t *testing.T) {
	_, n1, n2 := pair(t)
	l := fakeRaft{t, n1, n2}
	l.committed(2, 4, "") // no entries from that leader yet
	l.append(2, 5, 4, true)
	l.awaitStored(2, 5)
	l.committed(2, 4, "") // no change
	l.committed(2, 7, "node1 in 2: 5 after 5 of 2")
	l.committed(2, 7, "")

	l.append(2, 6, 5, false)
	l.append(2, 8, 5, true)
	if got, want := l.next(), "node1 in 2: 7 after 8 of 2"; got != want {
		t.Fatalf("with the entry Raft got %q, want %q", got, want)
	}

	// The next leader may have a different entry at 8.
	l.committed(3, 8, "")
	l.append(3, 6, 6, true)
	l.awaitStored(3, 6)
	l.committed(2, 20, "")
	l.append(3, 9, 6, true)
	if got, want := l.next(), "node1 in 3: 8 after 9 of 3"; got != want {
		t.Fatalf("in the next term Raft got %q, want %q", got, want)
	}
}

// One leader's commit index does not apply to a later leader's entries.
func TestCommittedIgnoresEarlierTerm(t *testing.T) {
	_, n1, n2 := pair(t)
	l := fakeRaft{t, n1, n2}
	l.append(3, 5, 4, true)
	l.awaitStored(3, 5)
	l.committed(2, 5, "")
}

func TestCommittedRequiresLiveLeader(t *testing.T) {
	_, n1, n2 := pair(t)
	l := fakeRaft{t, n1, n2}
	l.append(2, 5, 4, true)
	l.awaitStored(2, 5)
	n1.Close()
	wait(t, "the leader is missed", func() bool { return !n2.HasInbound("node1") })
	l.committed(2, 5, "")
}
