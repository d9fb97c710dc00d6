package transport

import (
	"context"
	"sync"

	"github.com/hashicorp/raft"
)

// commitTracker passes the commit index to a follower's Raft instance when the follower learns it
// out of band. hashicorp/raft sends the index only with the next entries or after CommitTimeout,
// which would delay the follower's clients.
type commitTracker struct {
	mu    sync.Mutex                // guards the fields below
	next  raft.AppendEntriesRequest // an empty AppendEntries request positioned after the last stored entry
	term  uint64                    // newest term passed to Committed
	index uint64                    // highest commit index reported for term
}

// Committed reports that the leader of term has committed the log up to index. Raft applies the
// entries this node already has from that leader, and the rest as they arrive. Committed blocks
// while Raft's main loop is busy.
func (t *Transport) Committed(ctx context.Context, term, index uint64) {
	r := t.currentRaft()
	if r == nil {
		return
	}
	c := &r.commits
	c.mu.Lock()
	if term > c.term || term == c.term && index > c.index {
		c.term, c.index = term, index
	}
	c.mu.Unlock()
	r.commit(ctx.Done())
}

// stored records a request that Raft accepted.
func (c *commitTracker) stored(req *raft.AppendEntriesRequest) {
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

// commit injects the empty AppendEntries that the leader would send next, if it advances the commit
// index.
func (r *raftTransport) commit(cancel <-chan struct{}) {
	c := &r.commits
	c.mu.Lock()
	index := min(c.index, c.next.PrevLogEntry)
	if c.term != c.next.Term || index <= c.next.LeaderCommitIndex {
		c.mu.Unlock()
		return
	}
	c.next.LeaderCommitIndex = index
	req := c.next
	c.mu.Unlock()
	if !r.t.HasInbound(string(req.ID)) { // Raft would count the request as contact from a dead leader
		return
	}
	if !r.inbox.held.TryRLock() { // see HoldLog; the leader's next request repeats the index
		return
	}
	defer r.inbox.held.RUnlock()
	select {
	case r.inbox.out <- raft.RPC{Command: &req, RespChan: make(chan raft.RPCResponse, 1)}:
	case <-cancel:
	case <-r.done:
	}
}
