package transport

import (
	"bufio"
	"context"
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
	history := historyCheck{link: l}
	for {
		req, err := readRequest(&in, metered, &history)
		if err != nil {
			if errors.Is(err, errMalformed) {
				r.t.log.Error("closing Raft stream after a protocol error", "node", l.peer.ID, "remote", l.RemoteAddr(), "error", err)
			}
			return
		}
		in.release()
		if err := history.check(req); err != nil {
			_ = out.send(out.begin().response(nil, err)) // the stream ends either way
			return
		}
		rpc := raft.RPC{Command: req}
		snapshot, _ := req.(*raft.InstallSnapshotRequest)
		if snapshot != nil {
			if !r.prepareFor(snapshot) {
				return
			}
			rpc.Reader = &snapshotReader{inbox: r.inbox, r: in.r, link: l, leader: string(snapshot.ID), term: snapshot.Term, left: snapshot.Size}
		}
		a, ok := r.handle(rpc)
		r.reportSnapshot(a)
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

// readRequest returns the next request, and passes a summary that precedes it to history.
func readRequest(in *raftReader, metered *meteredReader, history *historyCheck) (req any, err error) {
	for {
		metered.partial = false
		kind, err := in.next(maxRaftMessage)
		if err != nil {
			return nil, err
		}
		if kind != kindSummary {
			return in.dec.request(kind)
		}
		if err := history.read(&in.dec); err != nil {
			return nil, err
		}
	}
}

// prepareFor calls BeforeSnapshot, and reports whether that succeeded well before the sender's timeout.
func (r *raftTransport) prepareFor(snapshot *raft.InstallSnapshotRequest) bool {
	if r.t.cfg.BeforeSnapshot == nil {
		return true
	}
	ctx, cancel := context.WithTimeout(r.t.ctx, r.t.limits.rpc/2)
	defer cancel()
	return r.t.cfg.BeforeSnapshot(ctx, snapshot.Size) == nil
}

// handle passes rpc to Raft and waits for the response. ok is false if Raft has shut down.
func (r *raftTransport) handle(rpc raft.RPC) (a raft.RPCResponse, ok bool) {
	if r.t.intake.begin(rpc.Command) {
		defer r.t.intake.end()
	}
	if snapshot, ok := rpc.Reader.(*snapshotReader); ok {
		defer snapshot.end()
	}
	answers := make(chan raft.RPCResponse, 1)
	rpc.RespChan = answers
	if !r.inbox.deliver(rpc) {
		return a, false
	}
	select {
	case a = <-answers:
		if snapshot, ok := rpc.Reader.(*snapshotReader); ok && a.Error != nil {
			snapshot.forgetSender()
		}
		return a, true
	case <-r.done:
		return a, false
	}
}

// reportSnapshot calls OnSnapshot if a answers a snapshot, unless Raft has ignored it as that of a former leader.
func (r *raftTransport) reportSnapshot(a raft.RPCResponse) {
	resp, ok := a.Response.(*raft.InstallSnapshotResponse)
	if ok && r.t.cfg.OnSnapshot != nil && (a.Error != nil || resp.Success) {
		r.t.cfg.OnSnapshot(a.Error)
	}
}

// drain discards the rest of a snapshot until the sender closes the connection. Closing with unread
// data could lose an early response.
func drain(l *link) {
	l.SetReadDeadline(time.Now().Add(l.t.limits.snapshotUserTimeout))
	io.Copy(io.Discard, l.Conn)
}
