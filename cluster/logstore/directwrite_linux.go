package logstore

import (
	"errors"
	"fmt"
	"os"
	"unsafe"

	"golang.org/x/sys/unix"
)

const (
	// directBlock is the alignment of direct writes: position, length and memory must be
	// multiples of it. No disk on the market has larger blocks.
	directBlock = 4096
	// directMost is the longest append that bypasses the system's cache. It limits the buffer.
	directMost = 4 << 20
)

// directWriter writes to disk without the system's cache. That takes one system call, not
// two. It writes whole blocks: it repeats the bytes before b in the first block, and
// fills the last block with zeroes. So it can only be used if nothing but zeroes follows.
type directWriter struct {
	file    *os.File // opened again for direct writes; nil before the first use
	useless bool     // the file system does not support direct writes
	buf     []byte   // aligned; begins with the bytes of the block that end is in
	end     int64    // where the last write ended
}

// write writes b at that position and returns once it is on disk. If done is false,
// nothing was written, and the caller must write b in another way.
func (w *directWriter) write(f *osFile, b []byte, at int64) (done bool, err error) {
	if w.useless || len(b) > directMost {
		w.end = 0
		return false, nil
	}
	if w.file == nil && !w.open(f.File) {
		return false, nil
	}
	head := int(at % directBlock)
	length := w.grow(head + len(b))
	if head > 0 && w.end != at {
		if _, err := f.ReadAt(w.buf[:head], at-int64(head)); err != nil {
			return false, err
		}
	}
	copy(w.buf[head:], b) // costs nothing if b is there already
	clear(w.buf[head+len(b) : length])
	err = f.writeDurably(w.file, w.buf[:length], at-int64(head))
	if errors.Is(err, unix.EINVAL) { // refused, not failed: this file system needs another alignment
		w.useless = true
		return false, nil
	}
	if err != nil {
		return false, err
	}
	w.end = at + int64(len(b))
	copy(w.buf, w.buf[(head+len(b))/directBlock*directBlock:length])
	return true, nil
}

// open opens the file again. This works even if it was renamed. A write through a ring can outlive a
// process that is killed, and keeps this file open until it ends. So the lock does, too (awaitWrites).
func (w *directWriter) open(f *os.File) bool {
	var err error
	w.file, err = os.OpenFile(fmt.Sprintf("/proc/self/fd/%d", f.Fd()), os.O_RDWR|unix.O_DIRECT|unix.O_DSYNC, 0)
	if err == nil {
		err = Lock(w.file, true)
	}
	w.useless = err != nil
	return err == nil
}

// buffer returns the place where write wants bytes for that position, or nil if it will not write them.
func (w *directWriter) buffer(at int64, size int) []byte {
	if w.useless || size > directMost {
		return nil
	}
	head := int(at % directBlock)
	w.grow(head + size)
	return w.buf[head : head : head+size]
}

// grow makes the buffer long enough for the whole blocks that n bytes take, and returns their length.
func (w *directWriter) grow(n int) (length int) {
	length = (n + directBlock - 1) / directBlock * directBlock
	if old := w.buf; len(old) < length {
		w.buf = aligned(max(length, 2*len(old)))
		copy(w.buf, old[:min(len(old), directBlock)])
	}
	return length
}

// shrink gives up the buffer.
func (w *directWriter) shrink() { w.buf, w.end = nil, 0 }

func aligned(size int) []byte {
	b := make([]byte, size+directBlock)
	skip := -int(uintptr(unsafe.Pointer(unsafe.SliceData(b)))) & (directBlock - 1)
	return b[skip : skip+size : skip+size]
}

// release frees what only writing needs. Everything is on disk, so an error from closing
// the file does not matter.
func (w *directWriter) release() {
	_ = w.close()
	*w = directWriter{useless: true}
}

func (w *directWriter) close() error {
	if w.file == nil {
		return nil
	}
	return w.file.Close()
}
