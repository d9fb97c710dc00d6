package logstore

import (
	"errors"
	"os"
	"sync"

	"github.com/raftkv/raftkv/cluster/sys/maxprocs"
	"github.com/raftkv/raftkv/cluster/sys/uring"
)

// osFile is a file of the operating system. Where the kernel allows it, what an append needs goes
// through a ring, so that no thread waits for the disk.
type osFile struct {
	*os.File
	direct directWriter

	mu     sync.Mutex
	ring   *uring.Ring // guarded by mu; nil if there is none
	tried  bool        // guarded by mu; to get one
	posted []byte      // guarded by mu; what the ring is writing for post
}

// hasRingLocked reports whether the file has a ring. The first call opens it.
func (f *osFile) hasRingLocked() bool {
	if !f.tried {
		f.tried = true
		f.ring, _ = uring.Open() // ordinary calls do as well
	}
	return f.ring != nil
}

// writeDurably writes to this file, or to the same one opened with O_DSYNC, and waits for the disk.
func (f *osFile) writeDurably(to *os.File, b []byte, at int64) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.hasRingLocked() {
		if write := (uring.Step{FD: to.Fd(), Data: b, At: at}); to == f.File {
			f.ring.Start(write, uring.Step{FD: write.FD})
		} else {
			f.ring.Start(write)
		}
		if err := f.ring.Wait(); !errors.Is(err, uring.ErrUndone) {
			return f.failure(err)
		}
	}
	maxprocs.Blocks()
	if _, err := to.WriteAt(b, at); err != nil || to != f.File {
		return err
	}
	return datasync(to)
}

// failure gives an error of the ring the form of those of a file.
func (f *osFile) failure(err error) error {
	if err == nil {
		return nil
	}
	return &os.PathError{Op: "write", Path: f.Name(), Err: err}
}

// fill takes the way of appends, past the system's cache and without a waiting thread. Small steps
// leave the disk to the log's own appends in between.
func (f *osFile) fill(size int64) error {
	zeroes := f.buffer(0, fillStep)[:fillStep]
	clear(zeroes)
	for at := int64(0); at < size; at += fillStep {
		if err := f.append(zeroes[:min(fillStep, size-at)], at); err != nil {
			return err
		}
	}
	f.direct.shrink()
	return nil
}

const fillStep = 512 << 10

func (f *osFile) buffer(at int64, size int) []byte {
	if b := f.direct.buffer(at, size); b != nil {
		return b
	}
	return make([]byte, 0, size)
}

func (f *osFile) append(b []byte, at int64) error {
	if done, err := f.direct.write(f, b, at); done || err != nil {
		return err
	}
	return f.writeDurably(f.File, b, at)
}

func (f *osFile) post(b []byte) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if err := f.settleLocked(); err != nil {
		return err
	}
	if !f.hasRingLocked() {
		_, err := f.WriteAt(b, 0)
		return err
	}
	f.posted = append(f.posted, b...)
	f.ring.Start(uring.Step{FD: f.Fd(), Data: f.posted})
	return nil
}

// settleLocked waits until what was posted is written.
func (f *osFile) settleLocked() (err error) {
	if len(f.posted) == 0 {
		return nil
	}
	if err = f.failure(f.ring.Wait()); errors.Is(err, uring.ErrUndone) {
		_, err = f.WriteAt(f.posted, 0)
	}
	f.posted = f.posted[:0]
	return err
}

// Sync does not wait for what is not needed to read the data, such as the time of the
// last change.
func (f *osFile) Sync() error {
	f.mu.Lock()
	err := f.settleLocked()
	f.mu.Unlock()
	if err != nil {
		return err
	}
	return Datasync(f.File)
}

// full may ignore errors, because everything is on disk.
func (f *osFile) full() {
	f.direct.release()
	_ = f.closeRing()
}

func (f *osFile) closeRing() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.ring == nil {
		return nil
	}
	err := errors.Join(f.settleLocked(), f.ring.Close())
	f.ring = nil
	return err
}

func (f *osFile) Close() error { return errors.Join(f.closeRing(), f.direct.close(), f.File.Close()) }

func (f *osFile) reserve(size int64) error {
	maxprocs.Blocks()
	return reserve(f.File, size)
}

func (f *osFile) Size() (int64, error) {
	info, err := f.Stat()
	if err != nil {
		return 0, err
	}
	return info.Size(), nil
}
