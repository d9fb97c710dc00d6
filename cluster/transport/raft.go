package transport

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

const (
	// maxAppend limits the total size of the entries in one AppendEntries, which always carries at
	// least one entry. hashicorp/raft limits only their number, and a message too large to meet its
	// deadline would stall replication permanently.
	maxAppend = 4 << 20
	// A small node sends at most 1/appendDivisor of its memory, because a receiver holds about four copies of a request.
	appendDivisor = 128
	// entryOverhead approximates the size of an entry's index, term, type, time and lengths.
	entryOverhead = 64
)

// Raft returns the transport for raft.NewRaft and starts accepting Raft streams. Its
// raft.ServerAddress values are node IDs. Raft returns the same transport until a Raft shutdown
// closes it, and a new one after that. Calls between members are unaffected.
func (t *Transport) Raft() raft.Transport { return t.FilteredRaft(nil) }

// FilteredRaft is like Raft but installs f if it creates a new transport.
func (t *Transport) FilteredRaft(f Filter) raft.Transport {
	t.mu.Lock()
	if t.raft == nil || t.raft.closed() && !t.closed {
		done := make(chan struct{})
		t.raft = &raftTransport{t: t, done: done, inbox: &inbox{t: t, out: make(chan raft.RPC), done: done, filter: f}}
		t.raft.dialCtx, t.raft.cancelDials = context.WithCancel(t.ctx)
	}
	r, closed := t.raft, t.closed
	t.mu.Unlock()
	if closed {
		r.Close()
	}
	return r
}

// currentRaft returns the latest Raft transport, or nil before the first call to Raft.
func (t *Transport) currentRaft() *raftTransport {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.raft
}

// raftTransport implements raft.Transport with a custom wire format (raftcodec.go, raftframe.go).
// The client side is in raftconn.go and raftpipe.go, the server side in raftserve.go.
type raftTransport struct {
	t       *Transport
	inbox   *inbox
	pool    raftPool
	commits commitTracker
	done    chan struct{} // closed by Close
	once    sync.Once

	resigned atomic.Uint64 // the term of the latest call of Resign; 0 if none

	dialCtx     context.Context // canceled by Close
	cancelDials context.CancelFunc

	// Cached results of EncodePeer and DecodePeer, which Raft calls for every request. Raft never
	// modifies them.
	encoded atomic.Pointer[[]byte]
	decoded atomic.Pointer[raft.ServerAddress]
}

var (
	_ raft.Transport   = (*raftTransport)(nil)
	_ raft.WithPreVote = (*raftTransport)(nil)
	_ raft.WithClose   = (*raftTransport)(nil)
)

// Consumer implements raft.Transport.
func (r *raftTransport) Consumer() <-chan raft.RPC { return r.inbox.out }

// LocalAddr returns this node's ID.
func (r *raftTransport) LocalAddr() raft.ServerAddress {
	return raft.ServerAddress(r.t.Identity().ID)
}

// AppendEntries sends req in parts of at most appendBytes. resp answers the first part. If a
// later part fails, AppendEntries truncates req.Entries to those that the peer stored, and Raft
// sends the rest next (replication.go, updateLastAppended).
func (r *raftTransport) AppendEntries(id raft.ServerID, _ raft.ServerAddress, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	r.prepare(req)
	if isHeartbeat(req) && r.t.quiesced.wait(string(id)) && !r.t.cfg.Replicates(string(id), req.Term) {
		return errDeposed
	}
	if isHeartbeat(req) {
		return r.sendHeartbeat(string(id), req, resp)
	}
	r.fill(string(id), req)
	first := r.nextPart(req, 0)
	if err := r.appendWithRetries(string(id), first, resp); err != nil || !resp.Success {
		return err
	}
	stored := len(first.Entries)
	for stored < len(req.Entries) && r.mayContinue(string(id), req.Term) {
		part, answer := r.nextPart(req, stored), new(raft.AppendEntriesResponse)
		if r.appendOnce(string(id), part, answer) != nil || !answer.Success {
			break
		}
		stored += len(part.Entries)
	}
	req.Entries = req.Entries[:stored]
	return nil
}

func (r *raftTransport) appendOnce(id string, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	sent := time.Now()
	err := r.roundTrip(id, req, resp)
	if err == nil {
		r.appended(id, sent, req, resp)
	}
	return err
}

// AppendEntriesPipeline returns a pipeline on a dedicated connection.
func (r *raftTransport) AppendEntriesPipeline(id raft.ServerID, _ raft.ServerAddress) (raft.AppendPipeline, error) {
	c, err := r.getConn(string(id))
	if err != nil {
		return nil, err
	}
	if p, err := r.t.calls.peer(string(id)); err == nil && p.snapshotSentTo.Swap(0) != c.link.instance {
		r.t.partialSyncs.Add(1)
	}
	return r.newPipeline(c)
}

// appended reports a successful append to Config.OnAck and Config.OnStored.
func (r *raftTransport) appended(id string, sent time.Time, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) {
	if !resp.Success {
		return
	}
	index := req.PrevLogEntry + uint64(len(req.Entries))
	if r.t.cfg.OnAck != nil && len(req.Entries) > 0 {
		r.t.cfg.OnAck(id, index, sent, time.Now())
	}
	r.stored(id, req.Term, index)
}

func (r *raftTransport) stored(id string, term, index uint64) {
	if r.t.cfg.OnStored != nil && index > 0 {
		r.t.cfg.OnStored(id, term, index)
	}
}

// Syncs returns the number of snapshots sent to followers (full) and the number of replication
// pipelines started without a snapshot (partial).
func (t *Transport) Syncs() (full, partial int64) { return t.fullSyncs.Load(), t.partialSyncs.Load() }

// EncodePeer encodes a node as its ID.
func (r *raftTransport) EncodePeer(id raft.ServerID, _ raft.ServerAddress) []byte {
	if last := r.encoded.Load(); last != nil && string(*last) == string(id) {
		return *last
	}
	b := []byte(id)
	r.encoded.Store(&b)
	return b
}

// DecodePeer is the inverse of EncodePeer.
func (r *raftTransport) DecodePeer(b []byte) raft.ServerAddress {
	if last := r.decoded.Load(); last != nil && string(*last) == string(b) {
		return *last
	}
	a := raft.ServerAddress(b)
	r.decoded.Store(&a)
	return a
}

// SetHeartbeatHandler is a no-op. Raft's heartbeat fast path races with its main loop and can make
// logs diverge (hashicorp/raft#695).
func (r *raftTransport) SetHeartbeatHandler(func(raft.RPC)) {}

// Close stops all Raft traffic. raft.Raft calls it on shutdown.
func (r *raftTransport) Close() error {
	r.once.Do(func() { close(r.done) })
	r.cancelDials()
	r.pool.close()
	r.t.links.closeIf(func(l *link) bool { return l.stream == streamRaft })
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

// prepare caps the commit index of req at the last durable index. Every outgoing AppendEntries goes
// through it.
func (r *raftTransport) prepare(req *raft.AppendEntriesRequest) {
	if durable := r.t.cfg.Durable; durable != nil {
		req.LeaderCommitIndex = durable(req.LeaderCommitIndex)
	}
}

// mayContinue reports whether further parts of a request of the given term may be sent.
func (r *raftTransport) mayContinue(id string, term uint64) bool {
	return !r.t.muted.Load() && !r.isDeposed(id, term)
}

// nextPart returns a request for as many of req.Entries[from:] as fit in appendBytes, or req
// itself if all of it fits. A part has at least one entry, which makes a follower discard a
// conflicting log tail.
func (r *raftTransport) nextPart(req *raft.AppendEntriesRequest, from int) *raft.AppendEntriesRequest {
	to, size := from, 0
	for ; to < len(req.Entries); to++ {
		if size += entrySize(req.Entries[to]); to > from && size > r.t.limits.appendBytes {
			break
		}
	}
	if to-from == len(req.Entries) {
		return req
	}
	part := *req
	part.Entries = req.Entries[from:to:to]
	if from > 0 {
		part.PrevLogEntry, part.PrevLogTerm = req.Entries[from-1].Index, req.Entries[from-1].Term
	}
	return &part
}
