package cluster

import (
	"errors"
	"math"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/entry"
)

// A LogTap receives the committed entries that have commands, in order, after they are applied. Its
// methods must not block.
type LogTap interface {
	// Append receives an entry. data encodes b and is immutable; b is valid only during the call.
	Append(at fsm.Position, b *entry.Batch, data []byte)
	// Skip reports that the next entry follows index. now is the wall-clock time at index in Unix
	// milliseconds, or 0 if it is unknown.
	Skip(index uint64, now int64)
	// Oldest returns the index of the oldest entry that the tap may need from ReadEntry, or after a restart.
	Oldest() uint64
}

// ReadEntry returns the data of an entry that the tap has received, or nil if the log no longer has it.
func (n *Node) ReadEntry(index uint64) ([]byte, error) {
	r := n.state.Raft.Load()
	if r == nil {
		return nil, errors.New("the log is not open yet")
	}
	var l raft.Log
	if err := r.Logs.GetLog(index, &l); err != nil && !errors.Is(err, raft.ErrLogNotFound) {
		return nil, err
	}
	return l.Data, nil
}

// oldestTapped returns the result of the tap's Oldest, or the highest index if there is no tap.
func (n *Node) oldestTapped() uint64 {
	if n.cfg.Tap == nil {
		return math.MaxUint64
	}
	return n.cfg.Tap.Oldest()
}

// backfillTap passes the tap the trailing entries that the startup snapshot covers. They are not
// replayed, but the previous process may have exited before its tap had finished with them.
func backfillTap(tap LogTap, logs raft.LogStore, snapshotIndex uint64) {
	first, err := logs.FirstIndex()
	if tap == nil || err != nil || first == 0 || first > snapshotIndex {
		return
	}
	first = max(first, snapshotIndex-min(snapshotIndex, replica.TrailingLogs))
	tap.Skip(first-1, 0)
	var decoder entry.Decoder
	for index := first; index <= snapshotIndex; index++ {
		var l raft.Log
		if logs.GetLog(index, &l) != nil {
			return // restoring the snapshot skips the rest
		}
		if l.Type != raft.LogCommand {
			continue
		}
		b, err := decoder.Decode(l.Data)
		if err != nil {
			return
		}
		tap.Append(fsm.Position{Index: l.Index, Term: l.Term}, b, l.Data)
	}
}
