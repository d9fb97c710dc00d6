package transport

import (
	"time"

	"github.com/hashicorp/raft"
)

// hashicorp/raft treats a follower's failure to store entries like a log mismatch (replication.go,
// replicateTo): it moves back by one entry for each attempt, and backs off for up to 10 s. That would
// delay a follower whose disk has space again, and could cost it a snapshot. So the transport repeats
// such a request itself.

// appendWhenStored sends req, and repeats it while the peer has no space for its entries.
func (r *raftTransport) appendWhenStored(id string, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	for delay := 10 * time.Millisecond; ; delay = min(2*delay, r.t.limits.appendRetry) {
		err := r.appendWhenReachable(id, req, resp)
		if err != nil || !failedToStore(req, resp) || r.t.cfg.Replicates == nil {
			return err
		}
		select {
		case <-time.After(delay):
		case <-r.done:
			return nil
		}
		if !r.mayContinue(id, req.Term) {
			return nil
		}
	}
}

// failedToStore reports whether the peer rejected entries that directly continue its log. It sets
// NoRetryBackoff if the logs do not match (raft.go, appendEntries), so only its log store can have failed.
func failedToStore(req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) bool {
	return !resp.Success && !resp.NoRetryBackoff && len(req.Entries) > 0 && resp.Term == req.Term && resp.LastLog == req.PrevLogEntry
}
