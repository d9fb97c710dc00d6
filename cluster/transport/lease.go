package transport

import (
	"time"

	"github.com/hashicorp/raft"
)

// A leader steps down if no quorum has answered within its lease, which hashicorp/raft cannot change while it runs.
// So the transport extends the lease for a distant or slow follower: it sends the heartbeat in the background, and
// tells Raft that it succeeded until it is older than Config.LeaseGrace. Raft uses the response only for the lease
// (replication.go, heartbeat), and reads use no lease.

// heartbeat is a heartbeat sent in the background.
type heartbeat struct {
	req   raft.AppendEntriesRequest
	start time.Time
	done  chan struct{} // closed once resp and err are set
	resp  raft.AppendEntriesResponse
	err   error
}

func (h *heartbeat) ended() bool {
	select {
	case <-h.done:
		return true
	default:
		return false
	}
}

// sendHeartbeat sends req, unless the previous heartbeat is still in flight. After a failure there is no grace until
// the peer has answered again.
func (r *raftTransport) sendHeartbeat(id string, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if r.t.muted.Load() {
		return errMuted
	}
	// After a step-down, Raft sends heartbeats for as long as another request to the peer is pending. They would make
	// the peer refuse pre-votes.
	if r.isDeposed(id, req.Term) {
		return errDeposed
	}
	var grace time.Duration
	if r.t.cfg.LeaseGrace != nil {
		grace = r.t.cfg.LeaseGrace(id)
	}
	if grace == 0 {
		return r.appendOnce(id, req, resp)
	}
	p, err := r.t.calls.peer(id)
	if err != nil {
		return err
	}
	h := p.heartbeat.Load()
	if h == nil || h.req.Term != req.Term || h.ended() {
		if h != nil && h.req.Term == req.Term && h.err != nil {
			grace = 0
		}
		h = r.startHeartbeat(id, req)
		p.heartbeat.Store(h)
	}
	if time.Since(h.start) < grace {
		*resp = raft.AppendEntriesResponse{Term: req.Term, Success: true}
		return nil
	}
	<-h.done
	*resp = h.resp
	return h.err
}

func (r *raftTransport) startHeartbeat(id string, req *raft.AppendEntriesRequest) *heartbeat {
	h := &heartbeat{req: *req, start: time.Now(), done: make(chan struct{})}
	send := func() {
		h.err = r.appendOnce(id, &h.req, &h.resp)
		close(h.done)
	}
	if !r.t.spawn(send) {
		h.err = ErrClosed
		close(h.done)
	}
	return h
}
