package importer

import (
	"bytes"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestSpoolHoldsNoPlaintext(t *testing.T) {
	dir, content := t.TempDir(), bytes.Repeat([]byte("marker"), 20_000)
	t.Setenv("TMPDIR", dir)
	in, done, err := spool(bytes.NewBuffer(content))
	if err != nil {
		t.Fatal(err)
	}
	defer done()
	for range 2 {
		got, err := io.ReadAll(in)
		if _, seekErr := in.Seek(0, io.SeekStart); err != nil || seekErr != nil || !bytes.Equal(got, content) {
			t.Fatalf("read %d bytes: %v, %v", len(got), err, seekErr)
		}
	}
	descriptors, _ := filepath.Glob("/proc/self/fd/*")
	for _, fd := range descriptors {
		if target, _ := os.Readlink(fd); strings.HasPrefix(target, dir) {
			if stored, err := os.ReadFile(fd); err != nil || len(stored) < len(content) || bytes.Contains(stored, []byte("marker")) {
				t.Errorf("the file has %d bytes, which should be encrypted: %v", len(stored), err)
			}
			return
		}
	}
	t.Error("found no temporary file")
}
