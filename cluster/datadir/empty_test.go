package datadir

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// A rejected directory is left untouched.
func TestForeignDataDirIsLeftAlone(t *testing.T) {
	for name, content := range map[string]string{"notes.txt": "mine", IdentityFile: `{"something": "else"}`} {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		if d, err := Open(dir, "n1"); err == nil {
			d.Close()
			t.Errorf("%s: accepted", name)
		}
		files, err := os.ReadDir(dir)
		if err != nil || len(files) != 1 || files[0].Name() != name {
			t.Errorf("%s: left with %v, %v", name, files, err)
		}
	}
}

// Entries that the system creates on a new volume are ignored. Any other file makes the directory
// non-empty.
func TestFreshMountIsEmpty(t *testing.T) {
	dir := t.TempDir()
	for _, name := range []string{"lost+found", ".snapshot", "System Volume Information", "$RECYCLE.BIN", ".Trash-1000", ".nfs000000000123abcd"} {
		must(t, os.Mkdir(filepath.Join(dir, name), 0o700))
	}
	must(t, os.WriteFile(filepath.Join(dir, ".DS_Store"), nil, 0o600))
	d, err := Open(dir, "n1")
	must(t, err)
	d.Close()
	for _, name := range []string{"data", "log", "lost", "snapshots", "postgresql.conf", "..data"} {
		dir := t.TempDir()
		must(t, os.Mkdir(filepath.Join(dir, name), 0o700))
		if _, err := Open(dir, "n1"); err == nil || !strings.Contains(err.Error(), fmt.Sprintf("contains %q", name)) {
			t.Errorf("a directory with %s: %v, want a refusal", name, err)
		}
		if files, err := os.ReadDir(dir); err != nil || len(files) != 1 {
			t.Errorf("a directory with %s was changed: %v, %v", name, files, err)
		}
	}
}
