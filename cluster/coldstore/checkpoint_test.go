package coldstore

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/raftkv/raftkv/fsm"
)

func keepAll(t *testing.T, files fsm.ColdFiles, dir string, refs []fsm.ColdRef) (manifest []byte) {
	t.Helper()
	kept := files.NewCheckpoint(dir)
	for _, ref := range refs {
		if !kept.Keep(ref.File) {
			t.Fatalf("cannot keep file %d", ref.File)
		}
	}
	manifest, err := kept.Finish()
	must(t, err)
	return manifest
}

func TestCheckpointOutlastsItsFiles(t *testing.T) {
	live, first, second := t.TempDir(), filepath.Join(t.TempDir(), "first"), filepath.Join(t.TempDir(), "second")
	files := New(live).NewFiles()
	values, refs := fill(t, files, 1500)
	manifest := keepAll(t, files, first, refs)
	if _, later := fill(t, files, 10); later[0].File <= refs[len(refs)-1].File {
		t.Error("a later value is in a file whose key the manifest has")
	}
	files.Close()

	for _, dir := range []string{first, second} {
		files = New(live).NewFiles()
		finish := files.Restore(dir)
		more, moreRefs := fill(t, files, 10) // loading may spill
		must(t, finish(manifest))
		values, refs = append(values, more...), append(refs, moreRefs...)
		must(t, os.RemoveAll(dir))
		for i, ref := range refs {
			if got, err := files.Read(ref); err != nil || !bytes.Equal(got, values[i]) {
				t.Fatalf("value %d: got %.20q, %v", i, got, err)
			}
		}
		manifest = keepAll(t, files, second, refs)
		files.Close()
	}
}

func TestRestoreFindsMissingBytes(t *testing.T) {
	for name, damage := range map[string]func(dir, file string) error{
		"no directory": func(dir, _ string) error { return os.RemoveAll(dir) },
		"no file":      func(_, file string) error { return os.Remove(file) },
		"truncated":    func(_, file string) error { return os.Truncate(file, 100) },
	} {
		files, dir := New(t.TempDir()).NewFiles(), filepath.Join(t.TempDir(), "kept")
		_, refs := fill(t, files, 10)
		manifest := keepAll(t, files, dir, refs)
		files.Close()
		must(t, damage(dir, filepath.Join(dir, fileName(refs[0].File))))
		if err := New(t.TempDir()).NewFiles().Restore(dir)(manifest); !errors.Is(err, ErrDamaged) {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func TestDeletedFileIsReadButNotKept(t *testing.T) {
	live := t.TempDir()
	files := New(live).NewFiles()
	defer files.Close()
	_, refs := fill(t, files, 10)
	must(t, os.RemoveAll(live))
	if _, err := files.Read(refs[0]); err != nil || files.NewCheckpoint(filepath.Join(t.TempDir(), "kept")).Keep(refs[0].File) {
		t.Errorf("the read returns %v, or the checkpoint claims the file", err)
	}
}

func TestTruncatedFileIsNotKept(t *testing.T) {
	set := New(t.TempDir()).NewFiles().(*files)
	defer set.Close()
	_, refs := fill(t, set, 10)
	must(t, os.Truncate(set.path(refs[0].File), 100))
	if set.NewCheckpoint(filepath.Join(t.TempDir(), "kept")).Keep(refs[0].File) {
		t.Error("the checkpoint claims the file")
	}
}
