//go:build integration

package uring

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/raftkv/raftkv/tests/support/tmpdir"
)

func open(t *testing.T) (*Ring, *os.File) {
	t.Helper()
	r, err := Open()
	if err != nil {
		t.Fatalf("this test needs a system that allows io_uring: %v", err)
	}
	f, err := os.Create(filepath.Join(tmpdir.OnDisk(t), "f"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := errors.Join(r.Close(), f.Close()); err != nil {
			t.Error(err)
		}
	})
	return r, f
}

// Operations run in order, including after the queues wrap around.
func TestOpsRunInOrder(t *testing.T) {
	r, f := open(t)
	var want []byte
	for i := range 50 {
		at := int64(len(want))
		r.Start(Op{f.Fd(), []byte("old"), at}, Op{f.Fd(), []byte{byte(i)}, at}, Op{FD: f.Fd()})
		want = append(want, byte(i), 'l', 'd')
		err := r.Wait()
		if got, _ := os.ReadFile(f.Name()); err != nil || !bytes.Equal(got, want) {
			t.Fatalf("got %q, %v, want %q", got, err, want)
		}
	}
	if err := r.Wait(); err != nil {
		t.Errorf("without steps: %v", err)
	}
}

// A failed operation returns its error and cancels the later operations. The ring stays usable.
func TestFailedOpCancelsLaterOps(t *testing.T) {
	r, f := open(t)
	full, err := os.OpenFile("/dev/full", os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer full.Close()
	r.Start(Op{full.Fd(), []byte("x"), 0}, Op{f.Fd(), []byte("no"), 0})
	if err := r.Wait(); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("got %v, want ENOSPC", err)
	}
	r.Start(Op{f.Fd(), []byte("y"), 0})
	err = r.Wait()
	if got, _ := os.ReadFile(f.Name()); err != nil || string(got) != "y" {
		t.Errorf("got %q, %v", got, err)
	}
}

// A short write must not count as complete.
func TestShortWriteIsIncomplete(t *testing.T) {
	r, _ := open(t)
	out, in, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer out.Close()
	defer in.Close()
	r.Start(Op{in.Fd(), make([]byte, 4<<20), -1})
	if err := r.Wait(); err != ErrIncomplete {
		t.Errorf("got %v", err)
	}
}
