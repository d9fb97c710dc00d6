package transport

import (
	"errors"
	"time"

	"github.com/hashicorp/raft"
)

// When a peer is unreachable, hashicorp/raft backs off exponentially, up to 10 s, and nothing
// interrupts the backoff (replication.go, replicateTo). A returning peer would get no entries or
// commit index for that long. So the transport hides these failures from Raft: the request blocks
// here and is resent after the next handshake with the peer. A handshake happens when the peer
// dials us or a heartbeat, whose backoff is short, gets through.

// awaitPeer blocks until a request that failed with err should be retried. The reachable channel
// must have been obtained from nextHandshake before the request was sent. awaitPeer returns false
// if the request may have been sent, or if this node has lost leadership, is muted, is shutting
// down or has removed the peer.
func (r *raftTransport) awaitPeer(id string, term uint64, err error, reachable <-chan struct{}) bool {
	const pollInterval = 50 * time.Millisecond
	if !errors.Is(err, ErrNotSent) && !errors.Is(err, ErrUnknownPeer) || r.t.cfg.Replicates == nil {
		return false
	}
	retry := time.NewTimer(r.t.limits.appendRetry)
	defer retry.Stop()
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	for !r.closed() && !r.t.muted.Load() && r.t.cfg.Replicates(id, term) {
		select {
		case <-reachable:
			return true
		case <-retry.C:
			return true
		case <-r.done:
		case <-tick.C:
		}
	}
	return false
}

// isHeartbeat recognizes a heartbeat the same way as hashicorp/raft (net_transport.go,
// handleCommand). Heartbeats never wait in awaitPeer, because they detect the peer's return.
func isHeartbeat(req *raft.AppendEntriesRequest) bool {
	return req.PrevLogEntry == 0 && req.PrevLogTerm == 0 && len(req.Entries) == 0 && req.LeaderCommitIndex == 0
}
