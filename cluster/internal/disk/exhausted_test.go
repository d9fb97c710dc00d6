package disk

import (
	"fmt"
	"io"
	"syscall"
	"testing"

	"github.com/hashicorp/raft"
)

func TestSnapshotWithoutSpaceRejectsEntries(t *testing.T) {
	d := newTestDisk(t)
	for i, step := range []struct {
		err  error
		want bool
	}{
		{io.ErrUnexpectedEOF, false},
		{syscall.ENOSPC, true},
		{io.ErrUnexpectedEOF, true},
		{nil, false},
		{fmt.Errorf("failed to finalize snapshot: %v", syscall.EDQUOT), true},
	} {
		d.RecordSnapshotInstall(step.err)
		if got := d.RejectsEntries(0); got != step.want {
			t.Errorf("step %d, error %v: got %v, want %v", i, step.err, got, step.want)
		}
	}

	// A new leader may still have the entries that the node lacks.
	store := raft.NewInmemStore()
	logs, _ := d.Guard(store, store)
	if err := logs.StoreLogs([]*raft.Log{{Index: 1, Term: 1}}); err != nil || d.RejectsEntries(1) {
		t.Errorf("after an append: got error %v and rejects %v, want neither", err, d.RejectsEntries(1))
	}
}
