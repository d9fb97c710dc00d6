//go:build (amd64 || arm64) && !race

package uring

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"sync"
	"syscall"
	"testing"

	"github.com/raftkv/raftkv/tests/support/tmpdir"
)

func openWorker(t *testing.T) (Queue, *os.File) {
	t.Helper()
	q := OpenWorker()
	f, err := os.Create(filepath.Join(tmpdir.OnDisk(t), "f"))
	if q == nil || err != nil {
		t.Fatalf("worker %v, error %v", q, err)
	}
	t.Cleanup(func() {
		if err := errors.Join(q.Close(), f.Close()); err != nil {
			t.Error(err)
		}
	})
	return q, f
}

func TestModes(t *testing.T) {
	defer SetMode(RingOrWorker)
	SetMode(WorkerOnly)
	if w, ok := OpenQueue().(*worker); !ok || w.Close() != nil {
		t.Error("WorkerOnly: got no worker")
	}
	SetMode(NoQueues)
	if q := OpenQueue(); q != nil {
		t.Errorf("NoQueues: got %T", q)
	}
}

// No wake-up is lost, whether Wait comes before or after the completion, and the garbage collector may
// run at any time.
func TestWorkerRunsOpsInOrder(t *testing.T) {
	var wg sync.WaitGroup
	for range 4 {
		q, f := openWorker(t)
		wg.Go(func() {
			var want []byte
			for i := range 200 {
				at := int64(len(want))
				ops := []Op{{f.Fd(), []byte("old"), at}, {f.Fd(), []byte{byte(i)}, at}}
				if i%100 == 0 {
					ops = append(ops, Op{FD: f.Fd()})
				}
				if q.Start(ops...); i%40 == 0 {
					runtime.GC()
				}
				want = append(want, byte(i), 'l', 'd')
				err := q.Wait()
				if got, _ := os.ReadFile(f.Name()); err != nil || !bytes.Equal(got, want) {
					t.Errorf("got %q, %v, want %q", got, err, want)
					return
				}
			}
		})
	}
	wg.Wait()
}

// A failed operation returns its error and cancels the later operations. The worker stays usable.
func TestWorkerErrors(t *testing.T) {
	q, f := openWorker(t)
	full, err := os.OpenFile("/dev/full", os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer full.Close()
	for _, tt := range []struct {
		op   Op
		want error
	}{
		{Op{full.Fd(), []byte("x"), 0}, syscall.ENOSPC},
		{Op{FD: full.Fd()}, syscall.EINVAL}, // the device cannot be synced
	} {
		q.Start(tt.op, Op{f.Fd(), []byte("no"), 0})
		if got := q.Wait(); got != tt.want {
			t.Errorf("got %v, want %v", got, tt.want)
		}
	}
	q.Start(Op{f.Fd(), []byte("y"), 0})
	err = errors.Join(q.Wait(), q.Wait())
	if got, _ := os.ReadFile(f.Name()); err != nil || string(got) != "y" {
		t.Errorf("got %q, %v", got, err)
	}
}

// A short write must not count as complete.
func TestWorkerShortWrite(t *testing.T) {
	q, f := openWorker(t)
	var old syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_FSIZE, &old); err != nil {
		t.Fatal(err)
	}
	const limit = 1 << 30 // the file is sparse
	if err := syscall.Setrlimit(syscall.RLIMIT_FSIZE, &syscall.Rlimit{Cur: limit, Max: old.Max}); err != nil {
		t.Fatal(err)
	}
	defer syscall.Setrlimit(syscall.RLIMIT_FSIZE, &old)
	q.Start(Op{f.Fd(), []byte("xy"), limit - 1})
	if got := q.Wait(); got != ErrIncomplete {
		t.Errorf("got %v, want ErrIncomplete", got)
	}
}
