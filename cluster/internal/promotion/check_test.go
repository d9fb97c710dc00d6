package promotion

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/coldstore"
	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/cluster/logstore"
	"github.com/raftkv/raftkv/fsm"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// Listing and opening a snapshot check only its header and trailer, so the check must read the content.
func TestCheckFindsDamageInsideSnapshot(t *testing.T) {
	dir := t.TempDir()
	store, err := logstore.OpenSnapshots(dir, 1, nil)
	must(t, err)
	defer store.Close()
	sink, err := store.Create(1, 1, 1, raft.Configuration{}, 1, nil)
	must(t, err)
	snap := fsm.New().Snapshot()
	defer snap.Release()
	_, err = snap.WriteTo(sink)
	must(t, errors.Join(err, sink.Close()))
	r := &replica.RaftNode{Snaps: &coldstore.Snapshots{Snapshots: store}}
	must(t, checkSnapshots(t.Context(), r))

	const trailerSize = 16
	path := filepath.Join(dir, sink.ID()+".snap")
	file, err := os.ReadFile(path)
	must(t, err)
	file[len(file)-trailerSize-1] ^= 1
	must(t, os.WriteFile(path, file, 0o600))
	_, err = store.List()
	must(t, err)
	if err := checkSnapshots(t.Context(), r); !errors.Is(err, logstore.ErrDamaged) {
		t.Errorf("got %v, want %v", err, logstore.ErrDamaged)
	}
}
