package logcopy

import (
	"context"
	"errors"
	"io"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/cluster/internal/rpc"
	"github.com/raftkv/raftkv/cluster/internal/spool"
	"github.com/raftkv/raftkv/cluster/sys/sleep"
	"github.com/raftkv/raftkv/cluster/transport"
)

// maxChunkBytes is small enough for a chunk to cross a slow link within replica.AdminTimeout.
const maxChunkBytes = 256 << 10

// TopicSnapshot calls HandleSnapshot on another voter.
var TopicSnapshot = rpc.NewTopic[ChunkRequest, []byte](rpc.KindSnapshotChunk)

// ChunkRequest asks for the chunk of a snapshot at an offset. Chunks must be requested in order.
type ChunkRequest struct {
	ID     string
	Offset int64
}

var (
	errUntrusted  = errors.New("this node has no snapshot that can be trusted")
	errOutOfOrder = errors.New("snapshot chunk requested out of order")
)

// stream is an open snapshot, which can only be read in sequence.
type stream struct {
	io.ReadCloser
	next   ChunkRequest
	size   int64
	expiry *time.Timer // closes the stream if the receiver has given up
}

// HandleSnapshot returns the next chunk of a snapshot.
func (s *Source) HandleSnapshot(_ context.Context, from transport.Peer, req ChunkRequest) ([]byte, error) {
	st, err := s.takeStream(from.ID, req)
	if err != nil {
		return nil, err
	}
	chunk := make([]byte, min(maxChunkBytes, st.size-req.Offset))
	if _, err = io.ReadFull(st, chunk); err == nil && s.Diverged() {
		err = errUntrusted
	}
	if st.next.Offset += int64(len(chunk)); err != nil || st.next.Offset == st.size {
		return chunk, errors.Join(err, st.Close())
	}
	st.expiry = time.AfterFunc(replica.AdminTimeout, func() { st.Close() })
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.streams == nil {
		s.streams = map[string]*stream{}
	}
	s.streams[from.ID] = st
	return chunk, nil
}

// takeStream returns a stream that is positioned at req. The caller owns it.
func (s *Source) takeStream(receiver string, req ChunkRequest) (*stream, error) {
	s.mu.Lock()
	st := s.streams[receiver]
	delete(s.streams, receiver)
	s.mu.Unlock()
	if st != nil && st.next == req && st.expiry.Stop() {
		return st, nil
	}
	r := s.State.Raft.Load()
	if r == nil || req.Offset != 0 {
		return nil, errOutOfOrder
	}
	meta, data, err := r.Snaps.Open(req.ID)
	if err != nil {
		return nil, err
	}
	return &stream{ReadCloser: data, next: req, size: meta.Size}, nil
}

// installSnapshot replaces this node's state with the snapshot of voter id, unless the log already leads
// to the same state. It returns the snapshot's last entry.
//
// Raft cannot vote while it reads a snapshot, so the snapshot is downloaded first.
func (c *Copier) installSnapshot(ctx context.Context, id string, part Part) (EntryID, error) {
	meta := part.Snapshot
	reached := EntryID{meta.Term, meta.Index}
	switch r := c.State.Raft.Load(); {
	case meta.Index <= committed(r):
		return reached, errSuperseded
	case contains(r, reached):
		return reached, nil
	}
	sink, err := c.download(ctx, id, meta)
	if err != nil {
		return reached, err
	}
	taken := false // set once Raft owns the sink
	defer func() {
		if !taken {
			_ = sink.Cancel() // if this fails, the next start removes the files
		}
	}()
	for !c.wanted() && sleep.For(ctx, replica.RetryInterval) { // a failing election must not waste the download
	}
	return reached, c.modifyLog(ctx, part.Last, part.Term, func(r *replica.RaftNode, log *transport.HeldLog, term uint64) error {
		if meta.Index <= committed(r) || contains(r, reached) {
			return errSuperseded
		}
		staged, empty := r.Snaps.Stage(sink), *meta
		defer func() { taken = staged.Withdraw() }()
		empty.Size = 0
		return log.Install(ctx, term, &empty, staged)
	})
}

// download writes the snapshot of voter id to a new sink, which it leaves open.
func (c *Copier) download(ctx context.Context, id string, meta *raft.SnapshotMeta) (raft.SnapshotSink, error) {
	if err := c.Reclaim(ctx, meta.Size); err != nil {
		return nil, err
	}
	sink, err := c.State.Raft.Load().Snaps.Create(meta.Version, meta.Index, meta.Term, meta.Configuration, meta.ConfigurationIndex, nil)
	if err != nil {
		return nil, err
	}
	remote := spool.NewReader(func(offset int64) ([]byte, error) {
		if offset >= meta.Size {
			return nil, io.EOF
		}
		ctx, cancel := context.WithTimeout(ctx, replica.AdminTimeout)
		defer cancel()
		return TopicSnapshot.Call(ctx, rpc.ByID(c.Trans), id, ChunkRequest{meta.ID, offset})
	})
	if _, err := c.Spools.Receive(sink, meta.Size, remote); err != nil {
		return nil, errors.Join(err, sink.Cancel())
	}
	return sink, nil
}
