package coldstore

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/tests/support/tmpdir"
)

// TestMain selects a disk, because a file system in memory does not support reads with RWF_NOWAIT.
func TestMain(m *testing.M) {
	tmpdir.UseDisk()
	m.Run()
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func fill(t *testing.T, files fsm.ColdFiles, count int) (values [][]byte, refs []fsm.ColdRef) {
	rnd := rand.New(rand.NewPCG(1, 2))
	values, refs = make([][]byte, count), make([]fsm.ColdRef, count)
	for i := range values {
		values[i] = bytes.Repeat([]byte{'s', 'e', 'c', 'r', 'e', 't', byte(i)}, 20+rnd.IntN(10<<rnd.IntN(11)))
		if i%10 == 9 {
			must(t, files.Append(values[i-9:i+1], refs[i-9:i+1]))
		}
	}
	return values, refs
}

func TestValuesComeBackInAnyOrder(t *testing.T) {
	files := New(t.TempDir()).NewFiles()
	defer files.Close()
	values, refs := fill(t, files, 1500)
	if len(files.Sealed()) == 0 {
		t.Error("all values are in one file")
	}
	scan, rnd := files.NewScanner(), rand.New(rand.NewPCG(3, 4))
	for i, n := 0, 0; n < 5000; n++ {
		if i = (i + 1 + rnd.IntN(2)) % len(refs); rnd.IntN(5) == 0 {
			i = rnd.IntN(len(refs))
		}
		for _, read := range []func(fsm.ColdRef) ([]byte, error){scan, files.Read} {
			if got, err := read(refs[i]); err != nil || !bytes.Equal(got, values[i]) {
				t.Fatalf("value %d: got %.20q, %v", i, got, err)
			}
		}
	}
}

func TestDamageIsAnError(t *testing.T) {
	for name, damage := range map[string]func(data []byte) []byte{
		"flipped bit": func(data []byte) []byte { data[3] ^= 1; return data },
		"truncated":   func(data []byte) []byte { return data[:10] },
		"zeroed":      func(data []byte) []byte { return make([]byte, len(data)) },
		"shifted":     func(data []byte) []byte { return data[1:] },
	} {
		files := New(t.TempDir()).NewFiles().(*files)
		_, refs := fill(t, files, 10)
		data, err := os.ReadFile(files.path(refs[0].File))
		if must(t, err); bytes.Contains(data, []byte("secret")) {
			t.Error("the file has plain text")
		}
		must(t, os.WriteFile(files.path(refs[0].File), damage(data), 0o600))
		for _, read := range []func(fsm.ColdRef) ([]byte, error){files.NewScanner(), files.Read} {
			if got, err := read(refs[0]); !errors.Is(err, ErrDamaged) {
				t.Errorf("%s: got %.20q", name, got)
			}
		}
		files.Close()
	}
}

func TestFilesDoNotOutlastTheirOwner(t *testing.T) {
	dir := t.TempDir()
	must(t, os.WriteFile(filepath.Join(dir, "left-over"), nil, 0o600))
	files := New(dir).NewFiles()
	fill(t, files, 10)
	files.Close()
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 || files.Size() != 0 {
		t.Errorf("got %v, %v and %d bytes", left, err, files.Size())
	}
}

func TestAppendAllocatesOneBuffer(t *testing.T) {
	store := New(t.TempDir())
	values, refs := make([][]byte, 1000), make([]fsm.ColdRef, 1000)
	for i := range values {
		values[i] = make([]byte, 1000)
	}
	allocs := testing.AllocsPerRun(1, func() {
		files := store.NewFiles()
		defer files.Close()
		must(t, files.Append(values, refs))
	})
	if allocs > 200 {
		t.Errorf("got %v allocations for %d values", allocs, len(values))
	}
}
