package transport

import (
	"errors"
	"io"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// maxSnapshotSilence is how long the data or the heartbeats of a snapshot's sender may pause before the transfer
// yields to other requests.
const maxSnapshotSilence = time.Second

var errStaleSnapshot = errors.New("the snapshot comes from an earlier term")

// snapshotReader streams a snapshot to Raft's main loop, which meanwhile handles no heartbeat and no vote. While the
// loop reads, the inbox therefore passes each waiting request to the reader's intercept method.
type snapshotReader struct {
	inbox  *inbox
	r      io.Reader
	link   *link
	leader string
	term   uint64

	// Owned by the main loop.
	left    int64
	renewAt time.Time // when to renew the deadline
	err     error     // returned by all further reads, because Raft drains the reader after an error

	mu          sync.Mutex // guards the fields below
	waiting     bool       // Read waits for the network
	changedAt   time.Time  // when waiting last changed
	heartbeatAt time.Time  // when the sender's latest heartbeat arrived, or the transfer began
}

// Read returns io.EOF at the end of the snapshot, and io.ErrUnexpectedEOF if the stream ends early.
func (s *snapshotReader) Read(b []byte) (n int, err error) {
	if s.left == 0 {
		return 0, io.EOF
	}
	if s.renewAt.IsZero() && s.err == nil {
		s.err = s.begin()
	}
	if s.err == nil {
		n, s.err = s.read(b[:min(int64(len(b)), s.left)])
	}
	if s.left -= int64(n); s.err == io.EOF && s.left > 0 {
		s.err = io.ErrUnexpectedEOF
	}
	if s.left == 0 || s.err != nil {
		s.end()
	}
	return n, s.err
}

// begin runs when the main loop starts to read. Raft has then adopted the sender's term, unless its own is later.
func (s *snapshotReader) begin() error {
	if term := s.link.t.cfg.Term; term != nil && term() > s.term {
		return errStaleSnapshot
	}
	s.changedAt, s.heartbeatAt = time.Now(), time.Now()
	s.inbox.installing.Store(s)
	return nil
}

// forgetSender makes Raft forget its leader if the transfer broke off. A candidate that receives a snapshot of its own
// term records the leader but stays a candidate (raft.go, installSnapshot), and would refuse all pre-votes forever.
func (s *snapshotReader) forgetSender() {
	if s.err == nil || s.link.t.cfg.Term == nil {
		return
	}
	req := noOp()
	req.Term = s.term
	select {
	case s.inbox.out <- raft.RPC{Command: req, RespChan: make(chan raft.RPCResponse, 1)}:
	case <-s.inbox.done:
	}
}

func (s *snapshotReader) end() { s.inbox.installing.CompareAndSwap(s, nil) }

func (s *snapshotReader) read(b []byte) (int, error) {
	t := s.link.t
	if now := time.Now(); now.After(s.renewAt) {
		s.link.SetReadDeadline(now.Add(t.limits.snapshotUserTimeout))
		s.renewAt = now.Add(t.limits.snapshotUserTimeout / 4)
	}
	s.setWaiting(true)
	t.intake.storing.Add(-1)
	n, err := s.r.Read(b)
	t.intake.storing.Add(1)
	t.intake.copied.Add(uint64(n))
	s.setWaiting(false)
	return n, err
}

func (s *snapshotReader) setWaiting(on bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.waiting, s.changedAt = on, time.Now()
}

// intercept returns the response to a request that the main loop cannot take, or nil if the request must wait. It
// ends a transfer that delays an election or another leader without good reason.
func (s *snapshotReader) intercept(req any) (answer any) {
	s.mu.Lock()
	flowing, leading, waiting := time.Since(s.changedAt) < maxSnapshotSilence, time.Since(s.heartbeatAt) < maxSnapshotSilence, s.waiting
	heartbeat := s.isSendersHeartbeat(req)
	if heartbeat {
		s.heartbeatAt = time.Now()
	}
	s.mu.Unlock()

	preVote, _ := req.(*raft.RequestPreVoteRequest)
	fromSender := string(req.(raft.WithRPCHeader).GetRPCHeader().ID) == s.leader
	switch {
	case heartbeat && flowing: // safe for the reasons given at inbox.isStoring
		return &raft.AppendEntriesResponse{RPCHeader: s.link.t.header(), Term: s.term, Success: true}
	case heartbeat:
	case s.isReplaced(req), waiting && !flowing, !leading && !fromSender:
		s.link.Close()
	case preVote != nil: // Raft too would refuse, because it has a leader
		return &raft.RequestPreVoteResponse{RPCHeader: s.link.t.header(), Term: preVote.Term}
	}
	return nil
}

func (s *snapshotReader) isSendersHeartbeat(req any) bool {
	r, ok := req.(*raft.AppendEntriesRequest)
	return ok && isHeartbeat(r) && r.Term == s.term && string(r.ID) == s.leader
}

// isReplaced reports whether req shows that the sender has lost leadership or is giving it up. Its heartbeats do not
// tell, because Raft keeps sending them until the transfer ends.
func (s *snapshotReader) isReplaced(req any) bool {
	switch req := req.(type) {
	case *raft.TimeoutNowRequest:
		return true
	case *raft.RequestVoteRequest:
		return req.LeadershipTransfer && req.Term > s.term
	case *raft.AppendEntriesRequest:
		return req.Term > s.term
	}
	return false
}
