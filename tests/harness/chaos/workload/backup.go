//go:build linux

package workload

import (
	"fmt"
	"maps"
	"slices"

	"github.com/raftkv/raftkv/tests/harness/chaos/check"
)

// inBackups are the workloads whose keys are read from backups: strings that do not expire.
var inBackups = []check.Workload{check.Register, check.Counter, check.Appends, check.ListAppend, check.Levels, check.Once}

// Backup identifies the node that made a backup and the interval it took, in history time.
type Backup struct {
	Node         string
	Call, Return int64
}

// BackupReader records the contents of backups in a history, as reads that span the backup. It is
// not safe for concurrent use, and backups must be read in order.
type BackupReader struct {
	rec    *Recorder
	last   map[string]check.Value // contents of the previous backup
	before int64                  // start of the previous backup
}

// NewBackupReader returns a reader that records into rec.
func NewBackupReader(rec *Recorder) *BackupReader {
	return &BackupReader{rec: rec, last: map[string]check.Value{}}
}

// Read reads all keys using ask, which runs a command on a node restored from the backup, and
// returns the number of values recorded. It skips keys that are unused and unchanged since the
// previous backup, because they would soon dominate the history.
func (r *BackupReader) Read(b Backup, ask func(args ...any) (any, error)) (recorded int, err error) {
	workloads := r.rec.Keys()
	maps.DeleteFunc(workloads, func(_ string, w check.Workload) bool { return !slices.Contains(inBackups, w) })
	keys := slices.Sorted(maps.Keys(workloads))
	if len(keys) == 0 {
		return 0, nil
	}
	reply, err := ask(append([]any{"MGET"}, list(keys)...)...)
	values, _ := reply.([]any)
	if err != nil || len(values) != len(keys) {
		return 0, fmt.Errorf("MGET has %d values for %d keys: %w", len(values), len(keys), err)
	}
	txn := check.Op{Workload: check.ListAppend, Kind: check.Txn}
	for i, key := range keys {
		v := value(values[i])
		if last, known := r.last[key]; known && last.Nil == v.Nil && last.Text == v.Text && r.rec.lastUse(key) < r.before {
			continue
		}
		r.last[key] = v
		recorded++
		if workloads[key] == check.ListAppend {
			txn.Steps = append(txn.Steps, check.Step{Kind: check.Get, Key: key, Result: v})
		} else {
			r.record(b, check.Op{Workload: workloads[key], Kind: check.Get, Key: key, Result: v})
		}
	}
	if txn.Steps != nil {
		r.record(b, txn)
	}
	r.before = b.Call
	return recorded, nil
}

// record gives each read its own client ID, because the reads overlap.
func (r *BackupReader) record(b Backup, op check.Op) {
	op.Client, op.Node, op.Outcome, op.Call, op.Return = int(r.rec.clients.Add(1)), b.Node, check.OK, b.Call, b.Return
	r.rec.History.Record(op)
}

// lastUse returns when a client's last operation on a key returned.
func (r *Recorder) lastUse(key string) int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.used[key]
}
