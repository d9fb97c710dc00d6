package scratch

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/cluster/sys/tempfile"
	"github.com/raftkv/raftkv/fsm"
)

func TestNothingIsLeftOrReadable(t *testing.T) {
	dir, value := t.TempDir(), bytes.Repeat([]byte("marker"), 100)
	var warning error
	files := New(Config{Dir: dir, Memory: 1 << 20, Warn: func(err error) { warning = err }}).NewFiles()
	defer files.Close()
	refs := make([]fsm.ColdRef, 1)
	err := files.Append([][]byte{value}, refs)
	if tempfile.InMemory(dir) {
		if err == nil || warning == nil {
			t.Error("a file system in memory was used")
		}
		return
	}
	if got, readErr := files.Read(refs[0]); err != nil || readErr != nil || !bytes.Equal(got, value) {
		t.Fatalf("got %.20q, %v, %v", got, err, readErr)
	}
	if names, err := os.ReadDir(dir); err != nil || len(names) > 0 {
		t.Errorf("the directory has %v, %v", names, err)
	}
	descriptors, _ := filepath.Glob("/proc/self/fd/*")
	for _, fd := range descriptors {
		if target, _ := os.Readlink(fd); strings.HasPrefix(target, dir) {
			if stored, err := os.ReadFile(fd); err != nil || len(stored) < len(value) || bytes.Contains(stored, []byte("marker")) {
				t.Errorf("the file has %d bytes, which should be encrypted: %v", len(stored), err)
			}
		}
	}
}

func TestUnusableDirectoryIsReportedOnce(t *testing.T) {
	var warnings []error
	files := New(Config{Dir: filepath.Join(t.TempDir(), "missing"), Memory: 1 << 20, Warn: func(err error) { warnings = append(warnings, err) }}).NewFiles()
	for range 2 {
		if files.Append([][]byte{{1}}, make([]fsm.ColdRef, 1)) == nil {
			t.Error("Append has succeeded")
		}
	}
	if len(warnings) != 1 || !strings.Contains(warnings[0].Error(), "TMPDIR") {
		t.Errorf("got the warnings %v", warnings)
	}
}
