package transport

import (
	"bufio"
	"errors"
	"io"
	"time"

	"github.com/hashicorp/raft"
)

// serve answers the requests of an accepted Raft stream, one by one, until it ends. Later
// requests wait in the socket.
func (r *raftTransport) serve(l *link) {
	defer l.Close()
	in := raftReader{r: bufio.NewReaderSize(l, requestBuffer)}
	out := raftWriter{conn: l.Conn}
	for {
		kind, err := in.next(maxRaft)
		if err != nil {
			r.giveUp(l, err)
			return
		}
		req, err := in.reading.request(kind)
		if err != nil {
			r.giveUp(l, err)
			return
		}
		in.release()
		answers := make(chan raft.RPCResponse, 1)
		rpc := raft.RPC{Command: req, RespChan: answers}
		snapshot, _ := req.(*raft.InstallSnapshotRequest)
		if snapshot != nil {
			rpc.Reader = &snapshotReader{r: in.r, link: l, left: snapshot.Size}
		}
		if !r.inbox.deliver(rpc) {
			return
		}
		select {
		case a := <-answers:
			if err := out.send(out.begin().answer(a.Response, a.Error)); err != nil {
				return
			}
			if stored, ok := a.Response.(*raft.AppendEntriesResponse); ok && stored.Success {
				r.commits.stored(req.(*raft.AppendEntriesRequest))
				r.commit(nil)
			}
		case <-r.done:
			return
		}
		if snapshot != nil {
			drain(l)
			return
		}
	}
}

// giveUp logs an error if a peer broke the protocol. If the peer has only left, it logs
// nothing.
func (r *raftTransport) giveUp(l *link, err error) {
	if errors.Is(err, errMalformed) {
		r.t.log.Error("closing a Raft stream", "node", l.peer.ID, "remote", l.RemoteAddr(), "error", err)
	}
}

// drain reads and drops the rest of a snapshot that was answered early, until the sender
// closes the connection. If we closed it first, the answer could be lost.
func drain(l *link) {
	l.SetReadDeadline(time.Now().Add(l.t.limits.unackedBulk))
	io.Copy(io.Discard, l.Conn)
}

// snapshotReader is what the library reads a snapshot from, in its main loop. It does not
// wait long for a silent sender, because the node takes part in no election meanwhile.
type snapshotReader struct {
	r     io.Reader
	link  *link
	left  int64
	rearm time.Time // when to set the next deadline
}

// Read returns io.EOF at the end of the snapshot, and io.ErrUnexpectedEOF if the stream ends
// before that.
func (s *snapshotReader) Read(b []byte) (int, error) {
	if s.left == 0 {
		return 0, io.EOF
	}
	patience := s.link.t.limits.unackedBulk
	if now := time.Now(); now.After(s.rearm) {
		s.link.SetReadDeadline(now.Add(patience))
		s.rearm = now.Add(patience / 4)
	}
	n, err := s.r.Read(b[:min(int64(len(b)), s.left)])
	s.left -= int64(n)
	if err == io.EOF && s.left > 0 {
		err = io.ErrUnexpectedEOF
	}
	return n, err
}
