package tempfile

import (
	"os"
	"path/filepath"
	"testing"
)

func TestFilesHaveNoName(t *testing.T) {
	for _, create := range []func(string) (*os.File, error){Create, createAndUnlink} {
		dir := t.TempDir()
		f, err := create(dir)
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		if _, err := f.WriteString("text"); err != nil {
			t.Error(err)
		}
		if names, err := os.ReadDir(dir); err != nil || len(names) > 0 {
			t.Errorf("the directory has %v, %v", names, err)
		}
		if _, err := create(filepath.Join(dir, "missing")); !os.IsNotExist(err) {
			t.Errorf("in a missing directory: got %v", err)
		}
	}
}

func TestDir(t *testing.T) {
	preferred := t.TempDir()
	t.Setenv("TMPDIR", "/chosen")
	if got := Dir(preferred); got != "/chosen" {
		t.Errorf("with TMPDIR: got %s", got)
	}
	t.Setenv("TMPDIR", "")
	if got := Dir(preferred); (got == preferred) == InMemory(preferred) {
		t.Errorf("got %s, although InMemory(%s) is %t", got, preferred, InMemory(preferred))
	}
	if got := Dir(filepath.Join(preferred, "missing")); got != "/var/tmp" && got != "/tmp" {
		t.Errorf("for a missing directory: got %s", got)
	}
}
