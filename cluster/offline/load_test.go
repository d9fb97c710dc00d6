package offline

import (
	"errors"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/logstore"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/rdb/rdbfile"
	"github.com/raftkv/raftkv/fsm/system"
)

// unloadable returns a state with a user without rules, which no command can produce.
func unloadable(t *testing.T) *fsm.Machine {
	m, err := fsm.Bootstrap(oldCluster, system.Member{ID: "n1"})
	must(t, err)
	must(t, m.Inherit(rdbfile.Extras{Users: []system.User{{Name: "u", Rules: "on"}}}, 1))
	m.OnUsers(func(u *system.Users) { u.List()[0].Rules = "" })
	return m
}

func TestCheckLoadsTheSnapshot(t *testing.T) {
	dir := survivor(t, true)
	report, err := Check(dir, nil)
	if must(t, err); len(report.Findings) > 0 || !report.Snapshots[0].Loaded {
		t.Fatalf("an intact directory: %+v", report)
	}

	snaps, err := logstore.OpenSnapshots(filepath.Join(dir, datadir.SnapshotDir), 2, nil)
	must(t, err)
	last := report.Last()
	sink, err := snaps.Create(1, last.Index, last.Term, raft.Configuration{}, 0, nil)
	must(t, err)
	_, err = unloadable(t).Snapshot().WriteTo(sink)
	must(t, errors.Join(err, sink.Close()))

	report, err = Check(dir, nil)
	must(t, err)
	if s := report.Snapshots[0]; !s.Intact || s.Loaded || len(report.Findings) != 1 || !strings.Contains(report.Findings[0], `user "u" has no rules`) {
		t.Errorf("a snapshot with valid checksums that does not load: %+v", report)
	}
}

func TestRestoreWritesNoUnloadableSnapshot(t *testing.T) {
	r, err := OpenRestore(t.TempDir(), "n1", "users.json", StoreFormat{})
	must(t, err)
	defer r.Close()
	if err := r.Apply(unloadable(t)); !errors.Is(err, fsm.ErrUnloadable) {
		t.Errorf("got error %v, want %v", err, fsm.ErrUnloadable)
	}
}
