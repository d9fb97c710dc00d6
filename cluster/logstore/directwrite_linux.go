package logstore

import (
	"errors"
	"fmt"
	"os"
	"sync"
	"unsafe"

	"golang.org/x/sys/unix"
)

const (
	// directBlock is the O_DIRECT alignment of offset, length and memory. It covers all common
	// sector sizes.
	directBlock = 4096
	// maxDirectWrite is the largest append that bypasses the page cache. It bounds the buffer size.
	maxDirectWrite = 4 << 20
)

// directWriter appends with O_DIRECT|O_DSYNC, which takes one system call instead of two. It writes
// whole blocks, repeating the existing bytes of the first block and zero-padding the last, so the
// file must contain only zeros after the write offset.
type directWriter struct {
	file     *os.File // reopened with O_DIRECT; nil until first use
	disabled bool     // direct I/O is unsupported, or the writer was released
	buf      []byte   // aligned to directBlock; starts with a copy of the last, partly filled block
	end      int64    // offset just past the last write
}

// write durably writes b at the given offset. If done is false and err is nil, nothing was written
// and the caller must fall back to buffered I/O.
func (w *directWriter) write(f *osFile, b []byte, at int64) (done bool, err error) {
	if w.disabled || len(b) > maxDirectWrite {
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
	copy(w.buf[head:], b) // a no-op if b was returned by w.buffer
	clear(w.buf[head+len(b) : length])
	err = f.writeDurably(w.file, w.buf[:length], at-int64(head))
	if errors.Is(err, unix.EINVAL) { // not an I/O error: the file system needs a different alignment
		w.disabled = true
		return false, nil
	}
	if err != nil {
		return false, err
	}
	w.end = at + int64(len(b))
	copy(w.buf, w.buf[(head+len(b))/directBlock*directBlock:length])
	return true, nil
}

// open reopens f for direct I/O, even if it has been renamed. An io_uring write can outlive a
// killed process and keeps the file open until it completes, so the lock taken here makes the next
// process wait for it (see awaitWrites).
func (w *directWriter) open(f *os.File) bool {
	var err error
	w.file, err = os.OpenFile(fmt.Sprintf("/proc/self/fd/%d", f.Fd()), os.O_RDWR|unix.O_DIRECT|unix.O_DSYNC, 0)
	if err == nil {
		err = Lock(w.file, true)
	}
	w.disabled = err != nil
	return err == nil
}

// buffer returns memory that write can use without copying, or nil if the append will not use
// direct I/O.
func (w *directWriter) buffer(at int64, size int) []byte {
	if w.disabled || size > maxDirectWrite {
		return nil
	}
	head := int(at % directBlock)
	w.grow(head + size)
	return w.buf[head : head : head+size]
}

// grow rounds n up to whole blocks, ensures that the buffer is that long, and returns the rounded
// length.
func (w *directWriter) grow(n int) (length int) {
	length = (n + directBlock - 1) / directBlock * directBlock
	if old := w.buf; len(old) < length {
		w.buf = alignedBuffer(max(length, 2*len(old)))
		copy(w.buf, old[:min(len(old), directBlock)])
	}
	return length
}

// freeBuffer frees the buffer.
func (w *directWriter) freeBuffer() {
	if buf := w.buf; len(buf) >= minPooledBuffer {
		directBuffers.Put(&buf)
	}
	w.buf, w.end = nil, 0
}

// directBuffers passes large buffers from one segment to the next. A segment takes only 15 appends
// of 1 MiB.
var directBuffers sync.Pool // of *[]byte

const minPooledBuffer = 128 << 10

// alignedBuffer returns an aligned buffer of at least size bytes, with arbitrary contents.
func alignedBuffer(size int) []byte {
	if size >= minPooledBuffer {
		if b, ok := directBuffers.Get().(*[]byte); ok && len(*b) >= size {
			return *b
		}
	}
	b := make([]byte, size+directBlock)
	skip := -int(uintptr(unsafe.Pointer(unsafe.SliceData(b)))) & (directBlock - 1)
	return b[skip : skip+size : skip+size]
}

// release disables the writer and frees its resources. All writes are durable, so a close error is
// harmless.
func (w *directWriter) release() {
	_ = w.close()
	w.freeBuffer()
	*w = directWriter{disabled: true}
}

func (w *directWriter) close() error {
	if w.file == nil {
		return nil
	}
	return w.file.Close()
}
