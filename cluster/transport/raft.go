package transport

import (
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

const (
	// maxAppend is the largest total size of the entries in one AppendEntries, which always
	// carries at least one entry. hashicorp/raft limits only their number. A message that is
	// too large for its deadline would stall replication for good.
	maxAppend = 4 << 20
	// entryOverhead is the size counted for an entry's index, term, type, time and lengths.
	entryOverhead = 64
	// snapshotShare is the part of a snapshot that gets as much time as one request.
	snapshotShare = 256 << 10
)

// Raft returns the transport for raft.NewRaft, and opens this node for Raft streams. Before
// the first call they are refused. In this transport, a raft.ServerAddress is a node id.
// Every call returns the same transport, until Raft is shut down, which closes it. The next
// call returns a new one. Calls between members do not depend on any of this.
func (t *Transport) Raft() raft.Transport { return t.ScreenedRaft(nil) }

// ScreenedRaft is Raft with a screen. The screen is used only if this call creates the
// transport.
func (t *Transport) ScreenedRaft(s Screen) raft.Transport {
	t.mu.Lock()
	if t.raft == nil || t.raft.closed() && !t.closed {
		done := make(chan struct{})
		t.raft = &raftTransport{t: t, done: done, inbox: &inbox{t: t, out: make(chan raft.RPC), done: done, screen: s}}
	}
	r, closed := t.raft, t.closed
	t.mu.Unlock()
	if closed {
		r.Close()
	}
	return r
}

// raftTransport sends the library's requests to other nodes (raftconn.go, and raftpipe.go
// for a pipeline), and passes their requests to the library (raftserve.go). It has its own
// wire format (raftcodec.go, raftframe.go).
type raftTransport struct {
	t       *Transport
	inbox   *inbox
	pool    raftPool
	commits commits
	done    chan struct{} // closed by Close
	once    sync.Once

	// The last results of EncodePeer and DecodePeer. The library calls both for every
	// request, and never changes the results.
	encoded atomic.Pointer[[]byte]
	decoded atomic.Pointer[raft.ServerAddress]
}

var (
	_ raft.Transport   = (*raftTransport)(nil)
	_ raft.WithPreVote = (*raftTransport)(nil)
	_ raft.WithClose   = (*raftTransport)(nil)
)

// Consumer is where the library gets its requests from.
func (r *raftTransport) Consumer() <-chan raft.RPC { return r.inbox.out }

// LocalAddr is this node's id.
func (r *raftTransport) LocalAddr() raft.ServerAddress {
	return raft.ServerAddress(r.t.Identity().ID)
}

// AppendEntries sends at most maxAppend bytes of entries. It removes the others from
// req.Entries, and the library sends them next (replication.go, updateLastAppended). If the
// node cannot be reached, AppendEntries waits for it (reach.go).
func (r *raftTransport) AppendEntries(id raft.ServerID, _ raft.ServerAddress, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	r.outgoing(req)
	if isHeartbeat(req) {
		if err := r.t.holdHeartbeat(string(id), req.Term); err != nil {
			return err
		}
	}
	for !r.t.muted.Load() {
		back := r.t.arrival(string(id))
		err := r.exchange(string(id), req, resp)
		if err == nil {
			r.appended(string(id), req, resp)
		}
		if err == nil || isHeartbeat(req) || !r.awaitPeer(absence{string(id), req.Term, err, back}) {
			return err
		}
	}
	return errMuted
}

// AppendEntriesPipeline returns a pipeline with its own connection. Its requests are
// shortened too, because the library looks at a request again after it was sent, and again
// after the answer.
func (r *raftTransport) AppendEntriesPipeline(id raft.ServerID, _ raft.ServerAddress) (raft.AppendPipeline, error) {
	c, err := r.take(string(id))
	if err != nil {
		return nil, err
	}
	if p, err := r.t.peer(string(id)); err == nil && p.installed.Swap(0) != c.link.instance {
		r.t.partial.Add(1)
	}
	return r.newPipeline(c)
}

// InstallSnapshot always uses a new connection, which may be silent for longer. Its deadline
// depends on the size of the snapshot.
func (r *raftTransport) InstallSnapshot(id raft.ServerID, _ raft.ServerAddress, req *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	if r.t.muted.Load() {
		return errMuted
	}
	c, err := r.dial(string(id))
	if err != nil {
		return err
	}
	defer c.link.Close()
	tune(c.link.Conn, r.t.limits.unackedBulk)
	c.link.SetDeadline(time.Now().Add(r.t.limits.rpc * time.Duration(max(req.Size/snapshotShare, 1))))
	if err := c.send(req); err != nil {
		return err
	}
	if err := c.stream(data, req.Size); err != nil {
		return err
	}
	remote, err := c.receive(resp)
	if err != nil {
		return err
	}
	if remote == nil && resp.Success {
		r.stored(string(id), req.Term, req.LastLogIndex)
		if p, err := r.t.peer(string(id)); err == nil {
			p.installed.Store(c.link.instance)
			r.t.full.Add(1)
		}
	}
	return remote
}

// appended tells what a node has on its disk after it has answered a request.
func (r *raftTransport) appended(id string, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) {
	if resp.Success {
		r.stored(id, req.Term, req.PrevLogEntry+uint64(len(req.Entries)))
	}
}

func (r *raftTransport) stored(id string, term, index uint64) {
	if r.t.cfg.Stored != nil && index > 0 {
		r.t.cfg.Stored(id, term, index)
	}
}

// Syncs returns how many snapshots the library has sent to followers, and how often one began
// to follow that needed none: the library then sends its entries through a new pipeline.
func (t *Transport) Syncs() (full, partial int64) { return t.full.Load(), t.partial.Load() }

// EncodePeer encodes a node as its id.
func (r *raftTransport) EncodePeer(id raft.ServerID, _ raft.ServerAddress) []byte {
	if last := r.encoded.Load(); last != nil && string(*last) == string(id) {
		return *last
	}
	b := []byte(id)
	r.encoded.Store(&b)
	return b
}

// DecodePeer reverses EncodePeer.
func (r *raftTransport) DecodePeer(b []byte) raft.ServerAddress {
	if last := r.decoded.Load(); last != nil && string(*last) == string(b) {
		return *last
	}
	a := raft.ServerAddress(b)
	r.decoded.Store(&a)
	return a
}

// SetHeartbeatHandler does nothing. With the library's fast path for heartbeats, a race with
// the main loop could make logs diverge (hashicorp/raft#695).
func (r *raftTransport) SetHeartbeatHandler(func(raft.RPC)) {}

// Close ends Raft's traffic. raft.Raft calls it after it has shut down.
func (r *raftTransport) Close() error {
	r.once.Do(func() { close(r.done) })
	r.pool.close()
	r.t.closeLinks(func(l *link) bool { return l.stream == streamRaft })
	return nil
}

func (r *raftTransport) closed() bool {
	select {
	case <-r.done:
		return true
	default:
		return false
	}
}

// outgoing prepares a request for its way. Every AppendEntries that leaves this node passes here.
func (r *raftTransport) outgoing(req *raft.AppendEntriesRequest) {
	shorten(req)
	if durable := r.t.cfg.Durable; durable != nil {
		req.LeaderCommitIndex = durable(req.LeaderCommitIndex)
	}
}

// shorten cuts req.Entries down to maxAppend bytes, but keeps at least the first entry. That
// one truncates a follower's conflicting tail.
func shorten(req *raft.AppendEntriesRequest) {
	size := 0
	for i, e := range req.Entries {
		size += len(e.Data) + len(e.Extensions) + entryOverhead
		if i > 0 && size > maxAppend {
			req.Entries = req.Entries[:i:i]
			return
		}
	}
}
