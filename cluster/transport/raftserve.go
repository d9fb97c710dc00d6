package transport

import (
	"bufio"
	"errors"
	"io"
	"time"

	"github.com/hashicorp/raft"
)

// serve handles the requests of an inbound Raft stream one at a time, until it closes.
func (r *raftTransport) serve(l *link) {
	defer l.Close()
	metered := &meteredReader{Reader: l, meter: &r.t.intake}
	in := raftReader{r: bufio.NewReaderSize(metered, requestBufferSize)}
	out := raftWriter{conn: l.Conn}
	for {
		var req any
		metered.partial = false
		kind, err := in.next(maxRaftMessage)
		if err == nil {
			req, err = in.dec.request(kind)
		}
		if err != nil {
			if errors.Is(err, errMalformed) {
				r.t.log.Error("closing Raft stream after a protocol error", "node", l.peer.ID, "remote", l.RemoteAddr(), "error", err)
			}
			return
		}
		in.release()
		rpc := raft.RPC{Command: req}
		snapshot, _ := req.(*raft.InstallSnapshotRequest)
		if snapshot != nil {
			rpc.Reader = &snapshotReader{r: in.r, link: l, left: snapshot.Size}
		}
		a, ok := r.handle(rpc)
		if !ok || out.send(out.begin().response(a.Response, a.Error)) != nil {
			return
		}
		if stored, ok := a.Response.(*raft.AppendEntriesResponse); ok && stored.Success {
			r.commits.stored(req.(*raft.AppendEntriesRequest))
			r.commit(nil)
		}
		if snapshot != nil {
			drain(l)
			return
		}
	}
}

// handle passes rpc to Raft and waits for the response. ok is false if Raft has shut down.
func (r *raftTransport) handle(rpc raft.RPC) (a raft.RPCResponse, ok bool) {
	if r.t.intake.begin(rpc.Command) {
		defer r.t.intake.end()
	}
	answers := make(chan raft.RPCResponse, 1)
	rpc.RespChan = answers
	if !r.inbox.deliver(rpc) {
		return a, false
	}
	select {
	case a = <-answers:
		return a, true
	case <-r.done:
		return a, false
	}
}

// drain discards the rest of a snapshot until the sender closes the connection. Closing with unread
// data could lose an early response.
func drain(l *link) {
	l.SetReadDeadline(time.Now().Add(l.t.limits.snapshotUserTimeout))
	io.Copy(io.Discard, l.Conn)
}

// snapshotReader streams a snapshot to Raft's main loop. It times out on a silent sender, because
// the node cannot vote while the main loop is reading.
type snapshotReader struct {
	r       io.Reader
	link    *link
	left    int64
	renewAt time.Time // when to renew the deadline
}

// Read returns io.EOF at the end of the snapshot, and io.ErrUnexpectedEOF if the stream ends early.
func (s *snapshotReader) Read(b []byte) (int, error) {
	if s.left == 0 {
		return 0, io.EOF
	}
	timeout := s.link.t.limits.snapshotUserTimeout
	if now := time.Now(); now.After(s.renewAt) {
		s.link.SetReadDeadline(now.Add(timeout))
		s.renewAt = now.Add(timeout / 4)
	}
	n, err := s.r.Read(b[:min(int64(len(b)), s.left)])
	s.left -= int64(n)
	if err == io.EOF && s.left > 0 {
		err = io.ErrUnexpectedEOF
	}
	return n, err
}
