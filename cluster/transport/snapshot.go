package transport

import (
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/hashicorp/raft"
)

const (
	// snapshotBytesPerTimeout is how much of a snapshot a peer must accept, or restore, per RPC timeout.
	snapshotBytesPerTimeout = 256 << 10
	// A peer that has refused a snapshot, usually for lack of space, gets the next one after
	// refusalPauseFactor times the duration of the attempt, but at most maxRefusalPause.
	refusalPauseFactor = 4
	maxRefusalPause    = 10 * time.Second
)

// InstallSnapshot sends a snapshot, and repeats that until it succeeds or the term ends; see retry.go. A
// repetition sends the newest snapshot, which covers the one that Raft asked for. If Raft then asks
// for the newest one too, it is not sent again.
func (r *raftTransport) InstallSnapshot(server raft.ServerID, _ raft.ServerAddress, req *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	id := string(server)
	p, err := r.t.calls.peer(id)
	if err != nil {
		return err
	}
	if last := p.substitute.Swap(nil); last != nil && last.Term == req.Term && last.LastLogIndex == req.LastLogIndex {
		*resp = raft.InstallSnapshotResponse{Term: req.Term, Success: true}
		return nil
	}
	p.snapshotsPending.Add(1)
	defer p.snapshotsPending.Add(-1)
	defer p.snapshotFailures.Store(0)
	retry := retrier{r: r, id: id, term: req.Term}
	for wanted := req.LastLogIndex; ; {
		retry.begin()
		start := time.Now()
		source := &sourceReader{Reader: data}
		remote, err := r.sendSnapshot(id, req, resp, source)
		if file, ok := data.(io.Closer); ok {
			file.Close() // so that an absent peer does not keep an old snapshot on disk
		}
		failure := errors.Join(remote, err)
		if failure == nil && resp.Success && req.LastLogIndex != wanted {
			p.substitute.Store(req)
		}
		if failure == nil || source.failed || r.t.cfg.OpenSnapshot == nil {
			return failure
		}
		if source.started { // otherwise the peer was unreachable
			p.snapshotFailures.Add(1)
		}
		if remote != nil && !retry.pause(min(refusalPauseFactor*time.Since(start), maxRefusalPause), nil) || !retry.await(failure) {
			return failure
		}
		if req, data, err = r.newestSnapshot(*req); err != nil {
			return err
		}
	}
}

// sourceReader records what happened to the local file during one attempt.
type sourceReader struct {
	io.Reader
	started bool
	failed  bool // the file could not be read, which a repetition would not fix
}

func (s *sourceReader) Read(b []byte) (int, error) {
	n, err := s.Reader.Read(b)
	s.started, s.failed = true, err != nil && err != io.EOF
	return n, err
}

// SendsSnapshot reports whether node id has yet to install a snapshot that this leader is sending.
func (t *Transport) SendsSnapshot(id string) (pending bool) {
	t.calls.ifKnown(id, func(p *peer) { pending = p.snapshotsPending.Load() > 0 })
	return pending
}

// SnapshotFailures returns how many transfers have failed since node id came to need the snapshot
// that it still lacks.
func (t *Transport) SnapshotFailures(id string) (n int) {
	t.calls.ifKnown(id, func(p *peer) { n = int(p.snapshotFailures.Load()) })
	return n
}

// newestSnapshot opens the newest snapshot, and returns req changed to describe it.
func (r *raftTransport) newestSnapshot(req raft.InstallSnapshotRequest) (*raft.InstallSnapshotRequest, io.Reader, error) {
	meta, data, err := r.t.cfg.OpenSnapshot()
	if err != nil {
		return nil, nil, fmt.Errorf("open the newest snapshot: %w", err)
	}
	describeSnapshot(&req, meta)
	return &req, data, nil
}

func describeSnapshot(req *raft.InstallSnapshotRequest, meta *raft.SnapshotMeta) {
	req.SnapshotVersion, req.LastLogIndex, req.LastLogTerm, req.Size = meta.Version, meta.Index, meta.Term, meta.Size
	req.Configuration, req.ConfigurationIndex = raft.EncodeConfiguration(meta.Configuration), meta.ConfigurationIndex
}

// sendSnapshot makes one attempt, on a new connection with a longer TCP user timeout. remote is the error sent by the
// peer.
func (r *raftTransport) sendSnapshot(id string, req *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) (remote, err error) {
	if r.t.muted.Load() {
		return nil, errMuted
	}
	if r.isDeposed(id, req.Term) { // the peer would discard the snapshot, which competes with the new leader's
		return nil, errDeposed
	}
	c, err := r.dial(id)
	if err != nil {
		return nil, err
	}
	defer c.link.Close()
	setSocketOptions(c.link.Conn, r.t.limits.snapshotUserTimeout)
	if err := c.writeSnapshot(req, data); err != nil {
		return nil, err
	}
	c.link.SetDeadline(time.Now().Add(r.t.limits.rpc * time.Duration(1+req.Size/snapshotBytesPerTimeout)))
	if remote, err = c.receive(resp); err == nil && remote == nil && resp.Success {
		r.stored(id, req.Term, req.LastLogIndex)
		r.t.calls.ifKnown(id, func(p *peer) { p.snapshotSentTo.Store(c.link.instance) })
		r.t.fullSyncs.Add(1)
	}
	return remote, err
}

// writeSnapshot writes req and then req.Size bytes from data, and fails if data is shorter.
func (c *raftConn) writeSnapshot(req *raft.InstallSnapshotRequest, data io.Reader) error {
	defer c.followIntake(int(req.Size)).stop()
	c.link.SetDeadline(time.Now().Add(c.r.t.limits.rpc))
	if err := c.send(req); err != nil {
		return err
	}
	n, err := io.CopyBuffer(renewingWriter{c}, struct{ io.Reader }{io.LimitReader(data, req.Size)}, make([]byte, snapshotBytesPerTimeout))
	if err == nil && n < req.Size {
		err = fmt.Errorf("snapshot truncated at %d of %d bytes: %w", n, req.Size, io.ErrUnexpectedEOF)
	}
	return err
}

// renewingWriter gives each write its own deadline.
type renewingWriter struct{ c *raftConn }

func (w renewingWriter) Write(b []byte) (int, error) {
	w.c.link.SetWriteDeadline(time.Now().Add(w.c.r.t.limits.rpc))
	return w.c.link.Conn.Write(b)
}
