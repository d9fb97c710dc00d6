package logcopy

import (
	"context"
	"slices"
	"sync"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/cluster/internal/rpc"
	"github.com/raftkv/raftkv/cluster/transport"
)

// A Part ends with the entry that reaches either limit.
const (
	maxPartBytes   = 1 << 20
	maxPartEntries = 1024
)

// TopicEntries calls HandleEntries on another voter. Older binaries reject it.
var TopicEntries = rpc.NewTopic[Request, Part](rpc.KindLogEntries)

// Request asks a voter for the entries that the sender lacks.
type Request struct {
	Last  EntryID   // the sender's last entry
	Known []EntryID // entries of the sender that the part may follow, in order of preference
}

// Part is a part of a voter's log. It is zero if the voter knows a leader, takes part in an election, is isolated or
// has no more up-to-date log than the sender of the request.
type Part struct {
	Last    EntryID // the voter's last entry
	Prev    EntryID // the entry before Entries; one of Request.Known
	Entries []Entry `json:",omitempty"` // empty if the voter's log continues none of the known entries
	// Snapshot replaces Entries if they are empty. It is nil if the voter has diverged.
	Snapshot *raft.SnapshotMeta `json:",omitempty"`
	// Term is set with Snapshot. It is the voter's current term, so the snapshot was committed by then.
	Term uint64 `json:",omitempty"`
	// History summarizes the voter's log. Older binaries omit it.
	History []byte `json:",omitempty"`
}

// Entry is a log entry without its index.
type Entry struct {
	Term             uint64
	Type             raft.LogType
	Data, Extensions []byte
}

// Source serves this node's log and snapshot to the Copiers of other voters.
type Source struct {
	State   *replica.State
	Trans   *transport.Transport
	History History

	// Diverged reports whether this node's state is wrong, and Electing whether the node takes part in an
	// election.
	Diverged, Electing func() bool

	mu      sync.Mutex
	streams map[string]*stream // guarded by mu; by the ID of the receiver
}

// HandleEntries returns the next part of this node's log.
func (s *Source) HandleEntries(ctx context.Context, req Request) (Part, error) {
	r := s.State.Raft.Load()
	if !leaderless(s.State) || s.Trans.Isolated() || s.Electing() || !lastEntry(r).after(req.Last) {
		return Part{}, nil
	}
	log, err := s.Trans.HoldLog(ctx) // so that the entries belong to the log that ends with Part.Last
	if err != nil {
		return Part{}, err
	}
	defer log.Release()
	part := Part{Last: lastEntry(r), History: s.History.Summary()}
	if i := slices.IndexFunc(req.Known, func(id EntryID) bool { return contains(r, id) }); i >= 0 {
		part.Prev = req.Known[i]
		part.Entries = readEntries(r, part.Prev.Index+1, part.Last.Index)
	}
	if len(part.Entries) > 0 || s.Diverged() {
		return part, nil
	}
	metas, err := r.Snaps.List()
	if len(metas) == 0 {
		return part, err
	}
	meta, data, err := r.Snaps.Open(metas[0].ID) // List has the size on disk
	if err != nil {
		return part, err
	}
	part.Snapshot, part.Term = meta, r.CurrentTerm()
	return part, data.Close()
}

// readEntries returns as many of the entries from first to last as fit in a Part.
func readEntries(r *replica.RaftNode, first, last uint64) (entries []Entry) {
	for size := 0; first <= last && size < maxPartBytes && len(entries) < maxPartEntries; first++ {
		var e raft.Log
		if !r.ReadEntry(first, &e) {
			break
		}
		entries = append(entries, Entry{e.Term, e.Type, e.Data, e.Extensions})
		size += len(e.Data) + len(e.Extensions)
	}
	return entries
}
