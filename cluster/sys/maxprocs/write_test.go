package maxprocs

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"sync"
	"syscall"
	"testing"
)

// The writers' buffers may be on their stacks, which the garbage collector scans and moves.
func TestWriteAtDuringGC(t *testing.T) {
	const writers, rounds, size = 4, 50, 512
	f, err := os.Create(filepath.Join(t.TempDir(), "file"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	var wg sync.WaitGroup
	for w := range writers {
		wg.Go(func() {
			for block := w * rounds; block < (w+1)*rounds; block++ {
				b := [size]byte{0: byte(block), size - 1: 1}
				if err := WriteAt(f, b[:], int64(block*size)); err != nil {
					t.Error(err)
				}
				if block%10 == 0 {
					runtime.GC()
				}
			}
		})
	}
	wg.Wait()
	want := make([]byte, writers*rounds*size)
	for block := range writers * rounds {
		want[block*size], want[(block+1)*size-1] = byte(block), 1
	}
	if got, err := os.ReadFile(f.Name()); err != nil || !bytes.Equal(got, want) {
		t.Errorf("the file differs from what was written: %d bytes, error %v", len(got), err)
	}
}

func TestWriteAtError(t *testing.T) {
	readOnly, err := os.Open(os.DevNull)
	if err != nil {
		t.Fatal(err)
	}
	defer readOnly.Close()
	_, want := readOnly.WriteAt([]byte{1}, 0)
	if got := WriteAt(readOnly, []byte{1}, 0); !errors.Is(got, syscall.EBADF) || got.Error() != want.Error() {
		t.Errorf("got %v, want %v", got, want)
	}
}
