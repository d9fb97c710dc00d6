package cli

import (
	"testing"

	"github.com/raftkv/raftkv/fsm"
)

// An audit holds a snapshot that neither the snapshotter nor the backups know of.
func TestAnyOpenSnapshotCounts(t *testing.T) {
	p := &process{machine: fsm.New()}
	defer p.machine.Snapshot().Release()
	if !p.snapshotting() {
		t.Error("the memory budget does not see the snapshot")
	}
}
