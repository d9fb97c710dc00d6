package cluster

import (
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/logstore"
)

// configScanLog spares a start one reading of the log. Before raft.NewRaft starts any goroutine, it
// reads each entry after the snapshot once, in order, and ignores all but configurations. For that
// one pass, configScanLog answers with placeholders for the commands.
type configScanLog struct {
	raft.LogStore
	others map[uint64]bool // the entries that may be no commands
	next   atomic.Uint64   // the entry that the pass reads next
	last   uint64          // the log's last entry, which NewRaft needs in full
}

// skipConfigScan wraps log, whose entries are those that store had when it was opened, up to last.
func skipConfigScan(log raft.LogStore, store logstore.Store, snapshotIndex, last uint64) raft.LogStore {
	segments, ok := store.(*logstore.Segments)
	if !ok {
		return log
	}
	l := &configScanLog{LogStore: log, others: segments.NonCommands(), last: last}
	l.next.Store(snapshotIndex + 1)
	return l
}

// GetLog implements raft.LogStore.
func (l *configScanLog) GetLog(index uint64, e *raft.Log) error {
	if index < l.last && l.next.CompareAndSwap(index, index+1) && !l.others[index] {
		*e = raft.Log{Index: index, Type: raft.LogCommand}
		return nil
	}
	return l.LogStore.GetLog(index, e)
}
