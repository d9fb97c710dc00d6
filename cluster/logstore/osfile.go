package logstore

import (
	"errors"
	"os"
	"sync"

	"github.com/raftkv/raftkv/cluster/sys/maxprocs"
	"github.com/raftkv/raftkv/cluster/sys/uring"
	"github.com/raftkv/raftkv/resp/bigcopy"
)

// osFile implements file on the real file system. Appends use a uring.Queue where available, so
// that no goroutine blocks on the disk.
type osFile struct {
	*os.File
	direct directWriter

	mu         sync.Mutex
	queue      uring.Queue // nil if unavailable; guarded by mu
	queueTried bool        // uring.OpenQueue has been attempted; guarded by mu
	pending    []byte      // data of the writeAsync in flight; guarded by mu
}

// hasQueueLocked reports whether a queue is available, opening it on first use.
func (f *osFile) hasQueueLocked() bool {
	if !f.queueTried {
		f.queueTried = true
		f.queue = uring.OpenQueue() // if nil, fall back to blocking system calls
	}
	return f.queue != nil
}

// writeDurably writes b and waits until it is on disk. dst is either f.File or the same file opened
// with O_DSYNC.
func (f *osFile) writeDurably(dst *os.File, b []byte, at int64) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.hasQueueLocked() {
		if write := (uring.Op{FD: dst.Fd(), Data: b, At: at}); dst == f.File {
			f.queue.Start(write, uring.Op{FD: write.FD})
		} else {
			f.queue.Start(write)
		}
		if err := f.queue.Wait(); !errors.Is(err, uring.ErrIncomplete) {
			return f.pathError(err)
		}
	}
	maxprocs.WillBlock()
	if _, err := dst.WriteAt(b, at); err != nil || dst != f.File {
		return err
	}
	return datasync(dst)
}

// pathError wraps a queue's error the way package os would.
func (f *osFile) pathError(err error) error {
	if err == nil {
		return nil
	}
	return &os.PathError{Op: "write", Path: f.Name(), Err: err}
}

// fill writes the zeros with f.append, which bypasses the page cache and blocks no thread. It
// writes in small steps so that log appends can interleave.
func (f *osFile) fill(size int64) error {
	zeros := f.buffer(0, fillStep)[:fillStep]
	clear(zeros)
	for at := int64(0); at < size; at += fillStep {
		if err := f.append(zeros[:min(fillStep, size-at)], at); err != nil {
			return err
		}
	}
	f.direct.freeBuffer()
	return nil
}

const fillStep = 512 << 10

func (f *osFile) buffer(at int64, size int) []byte {
	if b := f.direct.buffer(at, size); b != nil {
		return b
	}
	return bigcopy.Buffer(size)
}

func (f *osFile) append(b []byte, at int64) error {
	if done, err := f.direct.write(f, b, at); done || err != nil {
		return err
	}
	return f.writeDurably(f.File, b, at)
}

func (f *osFile) writeAsync(b []byte) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if err := f.waitAsyncLocked(); err != nil {
		return err
	}
	if !f.hasQueueLocked() {
		_, err := f.WriteAt(b, 0)
		return err
	}
	f.pending = append(f.pending, b...)
	f.queue.Start(uring.Op{FD: f.Fd(), Data: f.pending})
	return nil
}

// waitAsyncLocked waits for the writeAsync in flight, if any.
func (f *osFile) waitAsyncLocked() (err error) {
	if len(f.pending) == 0 {
		return nil
	}
	if err = f.pathError(f.queue.Wait()); errors.Is(err, uring.ErrIncomplete) {
		_, err = f.WriteAt(f.pending, 0)
	}
	f.pending = f.pending[:0]
	return err
}

// Sync waits for pending writes and calls fdatasync.
func (f *osFile) Sync() error {
	f.mu.Lock()
	err := f.waitAsyncLocked()
	f.mu.Unlock()
	if err != nil {
		return err
	}
	return Datasync(f.File)
}

// finishAppends ignores errors because all appends are already durable.
func (f *osFile) finishAppends() {
	f.direct.release()
	_ = f.closeQueue()
}

func (f *osFile) closeQueue() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.queue == nil {
		return nil
	}
	err := errors.Join(f.waitAsyncLocked(), f.queue.Close())
	f.queue = nil
	return err
}

func (f *osFile) Close() error { return errors.Join(f.closeQueue(), f.direct.close(), f.File.Close()) }

func (f *osFile) reserve(size int64) error {
	maxprocs.WillBlock()
	return reserve(f.File, size)
}

func (f *osFile) Size() (int64, error) {
	info, err := f.Stat()
	if err != nil {
		return 0, err
	}
	return info.Size(), nil
}
