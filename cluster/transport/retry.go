package transport

import (
	"errors"
	"time"

	"github.com/hashicorp/raft"
)

// After each failed request, hashicorp/raft backs off exponentially, up to 10 s, and nothing interrupts the
// backoff (replication.go, replicateTo). A peer that has recovered would get no entries or commit index for that
// long. So the transport hides failures from Raft and repeats the request itself, at least twice a second. Raft
// would repeat it too, so a peer that receives it twice sees nothing new.

// maxRejections is how often entries are offered to a peer that rejects them although it has some of them, before
// Raft gets to try earlier entries.
const maxRejections = 20

// appendWithRetries sends req until the peer has stored it, the peer's log does not match, or the term ends.
//
// Raft treats a peer's failure to store entries like a mismatch, and moves back by one entry for each attempt. That
// could cost a follower with a full disk a snapshot.
func (r *raftTransport) appendWithRetries(id string, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	retry := retrier{r: r, id: id, term: req.Term}
	for rejections := 0; !r.t.muted.Load(); {
		retry.begin()
		err := r.appendOnce(id, req, resp)
		if err == nil && !failedToStore(req, resp) || !retry.await(err) {
			return err
		}
		if err != nil || resp.LastLog == req.PrevLogEntry {
			continue
		}
		if rejections++; rejections == maxRejections {
			resp.NoRetryBackoff = true
			return nil
		}
	}
	return errMuted
}

// failedToStore reports whether the peer rejected entries although its log matches. It sets NoRetryBackoff if the
// logs do not match (raft.go, appendEntries), so only its log store can have failed.
func failedToStore(req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) bool {
	return !resp.Success && !resp.NoRetryBackoff && len(req.Entries) > 0 && resp.Term == req.Term
}

// retrier spaces out the attempts of one request.
type retrier struct {
	r    *raftTransport
	id   string
	term uint64

	delay     time.Duration   // before the previous attempt, if that reached the peer
	reachable <-chan struct{} // closed by the first handshake since the attempt began
}

// begin must be called before each attempt.
func (t *retrier) begin() { t.reachable = t.r.t.calls.nextHandshake(t.id) }

// await waits until an attempt that ended with err, which may be nil, should be repeated. An unreachable peer is
// tried again after the next handshake, which happens when the peer dials this node or a heartbeat gets through.
func (t *retrier) await(err error) bool {
	const minDelay = 10 * time.Millisecond
	longest := t.r.t.limits.appendRetry
	if errors.Is(err, ErrNotSent) || errors.Is(err, ErrUnknownPeer) {
		return t.pause(longest, t.reachable)
	}
	t.r.t.log.Debug("repeating a Raft request", "node", t.id, "error", err)
	t.delay = min(max(2*t.delay, minDelay), longest)
	return t.pause(t.delay, nil)
}

// pause waits for d, or until wake is closed. It returns false if this node has lost leadership, is muted, is
// shutting down or has removed the peer.
func (t *retrier) pause(d time.Duration, wake <-chan struct{}) bool {
	const pollInterval = 50 * time.Millisecond
	r := t.r
	over := time.NewTimer(d)
	defer over.Stop()
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	for due := false; r.t.cfg.Replicates != nil && !r.closed() && r.mayContinue(t.id, t.term); {
		if due {
			return true
		}
		select {
		case <-wake:
			due = true
		case <-over.C:
			due = true
		case <-r.done:
		case <-tick.C:
		}
	}
	return false
}

// isHeartbeat recognizes a heartbeat the same way as hashicorp/raft (net_transport.go,
// handleCommand). Heartbeats are never repeated, because they detect the peer's return.
func isHeartbeat(req *raft.AppendEntriesRequest) bool {
	return req.PrevLogEntry == 0 && req.PrevLogTerm == 0 && len(req.Entries) == 0 && req.LeaderCommitIndex == 0
}

// isDeposed reports whether this node has resigned in term, or is known to have stopped replicating to peer id in it.
func (r *raftTransport) isDeposed(id string, term uint64) bool {
	return term != 0 && r.resigned.Load() == term || r.t.cfg.Replicates != nil && !r.t.cfg.Replicates(id, term)
}
