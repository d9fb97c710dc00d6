package offline

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/fsm"
)

// restoreInto restores an empty state, crashing before the named step, if any.
func restoreInto(dir, dieAt string) error {
	r, err := OpenRestore(dir, "n1", "users.json", StoreFormat{})
	if err != nil {
		return err
	}
	defer r.release() // not Close: a crashed process does not clean up
	r.crash = func(step string) error {
		if step == dieAt {
			return errors.New("died")
		}
		return nil
	}
	m, err := fsm.Bootstrap(r.ClusterID(), r.Member())
	return errors.Join(err, os.WriteFile(filepath.Join(dir, "users.json"), nil, 0o600), r.Apply(m))
}

func TestNoNodeStartsFromHalfARestore(t *testing.T) {
	dir := t.TempDir()
	for _, step := range []string{"vote", "log", "snapshot", "sync", "identity"} {
		if err := restoreInto(dir, step); err == nil || err.Error() != "died" {
			t.Fatalf("%s: %v", step, err)
		}
		if _, err := datadir.Open(dir, "n1"); err == nil || !strings.Contains(err.Error(), "run it again") {
			t.Fatalf("a start after a death before %s: %v", step, err)
		}
	}
	if err := restoreInto(dir, ""); err != nil {
		t.Fatal(err)
	}
	report, err := Check(dir, nil)
	stores, _ := filepath.Glob(filepath.Join(dir, datadir.RestoredPrefix+"*"))
	if err != nil || len(report.Findings) > 0 || len(report.Snapshots) != 1 || len(stores) != 1 {
		t.Fatalf("%+v, %v, with the stores %q", report, err, stores)
	}
	if err := restoreInto(dir, ""); err == nil || !strings.Contains(err.Error(), report.ClusterID) {
		t.Errorf("over a cluster: %v", err)
	}
}

func TestRestoreLeavesOtherFilesAlone(t *testing.T) {
	for _, name := range []string{"users.json", "restored-photos", datadir.VoteFile} {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, name), nil, 0o600); err != nil {
			t.Fatal(err)
		}
		err := restoreInto(dir, "")
		if files, _ := os.ReadDir(dir); err == nil || len(files) != 1 {
			t.Errorf("with %s: %v, and there are %v", name, err, files)
		}
	}
}

func TestRestoreOverAFreshNode(t *testing.T) {
	dir := t.TempDir()
	fresh, err := datadir.Open(dir, "n1")
	if err != nil {
		t.Fatal(err)
	}
	if err := restoreInto(dir, ""); err == nil || !strings.Contains(err.Error(), "a node is running") {
		t.Errorf("while it runs: %v", err)
	}
	fresh.Close()
	if err := restoreInto(dir, ""); err != nil {
		t.Fatal(err)
	}
	if id, err := datadir.ReadIdentity(filepath.Join(dir, datadir.IdentityFile)); err != nil || !id.RulesOut(fresh.Identity().UUID) {
		t.Errorf("%+v, %v: the old UUID is not ruled out", id, err)
	}
}
