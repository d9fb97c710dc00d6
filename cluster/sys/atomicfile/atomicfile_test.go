package atomicfile

import (
	"os"
	"path/filepath"
	"testing"
)

func checkOnlyEntry(t *testing.T, path string) {
	t.Helper()
	entries, err := os.ReadDir(filepath.Dir(path))
	if err != nil || len(entries) != 1 || entries[0].Name() != filepath.Base(path) {
		t.Errorf("directory holds %v, %v; want only %s", entries, err, filepath.Base(path))
	}
}

func TestWrite(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path+TempSuffix, []byte("left behind by a crash"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"first", "2nd", ""} {
		if err := Write(path, []byte(want)); err != nil {
			t.Fatal(err)
		}
		if got, err := os.ReadFile(path); err != nil || string(got) != want {
			t.Errorf("content = %q, %v; want %q", got, err, want)
		}
		checkOnlyEntry(t, path)
	}
	if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("Stat = %v, %v; want mode 0600", info, err)
	}
}

func TestFailedWriteRemovesTempFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "dir")
	if err := os.Mkdir(path, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := Write(path, []byte("data")); err == nil {
		t.Error("Write replaced a directory")
	}
	checkOnlyEntry(t, path)
}

func TestWriteInFollowsRenamedDirectory(t *testing.T) {
	path, moved := t.TempDir(), filepath.Join(t.TempDir(), "moved")
	dir, err := os.OpenRoot(path)
	if err != nil {
		t.Fatal(err)
	}
	defer dir.Close()
	if err := os.Rename(path, moved); err != nil {
		t.Fatal(err)
	}
	if err := WriteIn(dir, "file", nil); err != nil {
		t.Fatal(err)
	}
	checkOnlyEntry(t, filepath.Join(moved, "file"))
}
