package transport

import (
	"context"
	"sync"

	"github.com/hashicorp/raft"
)

// commits tells the library of a follower what its leader has committed, as soon as the follower
// hears of it in another way. The leader's library says so only with its next entries, or after
// CommitTimeout, and clients of the follower would wait for that.
type commits struct {
	mu   sync.Mutex
	next raft.AppendEntriesRequest // guarded by mu; an empty one that follows the last entries that were stored
	term uint64                    // guarded by mu; that of the newest leader that has told an index
	told uint64                    // guarded by mu; that index
}

// Committed says that the leader of a term has committed the log up to an index. The library
// applies as much of that as this node has from that leader, and the rest as it comes. Committed
// waits while the library's main loop is busy.
func (t *Transport) Committed(ctx context.Context, term, index uint64) {
	t.mu.Lock()
	r := t.raft
	t.mu.Unlock()
	if r == nil {
		return
	}
	c := &r.commits
	c.mu.Lock()
	if term > c.term || term == c.term && index > c.told {
		c.term, c.told = term, index
	}
	c.mu.Unlock()
	r.commit(ctx.Done())
}

// stored notes a request that the library has taken.
func (c *commits) stored(req *raft.AppendEntriesRequest) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if req.Term > c.next.Term {
		c.next = raft.AppendEntriesRequest{RPCHeader: req.RPCHeader, Term: req.Term}
	}
	if req.Term < c.next.Term {
		return
	}
	if n := len(req.Entries); n > 0 && req.Entries[n-1].Index > c.next.PrevLogEntry {
		c.next.PrevLogEntry, c.next.PrevLogTerm = req.Entries[n-1].Index, req.Entries[n-1].Term
	}
	c.next.LeaderCommitIndex = max(c.next.LeaderCommitIndex, min(req.LeaderCommitIndex, c.next.PrevLogEntry))
}

// commit hands the library the request that the leader would send next, if it has news.
func (r *raftTransport) commit(giveUp <-chan struct{}) {
	c := &r.commits
	c.mu.Lock()
	index := min(c.told, c.next.PrevLogEntry)
	if c.term != c.next.Term || index <= c.next.LeaderCommitIndex {
		c.mu.Unlock()
		return
	}
	c.next.LeaderCommitIndex = index
	req := c.next
	c.mu.Unlock()
	if !r.t.Linked(string(req.ID)) { // the library would take it for a sign of life
		return
	}
	select {
	case r.inbox.out <- raft.RPC{Command: &req, RespChan: make(chan raft.RPCResponse, 1)}:
	case <-giveUp:
	case <-r.done:
	}
}
