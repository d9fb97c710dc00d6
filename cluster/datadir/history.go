package datadir

import (
	"bytes"
	"time"
)

const historyMagic = "RKVterms"

// HistoryFile persists the record that cluster/internal/history keeps of the committed log. This package treats the
// record as opaque bytes. The file is overwritten in place (see slotFile), and holds the cluster's UUID, a newline and
// the record.
type HistoryFile struct{ slots *slotFile }

// OpenHistory opens or creates the history file. The record is nil unless the file has one for the given cluster.
func (d *Dir) OpenHistory(cluster string) (f *HistoryFile, record []byte, err error) {
	slots, content, err := d.openSlots(HistoryFileName, historyMagic)
	if err != nil {
		return nil, nil, err
	}
	if rest, ok := bytes.CutPrefix(content, []byte(cluster+"\n")); ok {
		record = rest
	}
	return &HistoryFile{slots}, record, nil
}

// Save writes the record. Without sync, the write survives a process crash but not power loss.
func (f *HistoryFile) Save(cluster string, record []byte, sync bool) error {
	return f.slots.write(append([]byte(cluster+"\n"), record...), sync)
}

// SyncOverdue reports whether the last sync is older than maxAge.
func (f *HistoryFile) SyncOverdue(maxAge time.Duration) bool { return f.slots.syncOverdue(maxAge) }

// Close closes the file. f may be nil.
func (f *HistoryFile) Close() {
	if f != nil {
		f.slots.close()
	}
}
