package request

import (
	"io"
	"math/bits"
	"sync"
	"unsafe"
)

// A LazyReader is a source that asks for a buffer only once data has arrived, so an idle client
// holds none.
type LazyReader interface {
	io.Reader
	// ReadLazy waits for data and reads it into a buffer from src. If ok is false, the source does
	// not support lazy reads and the caller must use Read.
	ReadLazy(src BufferSource) (n int, ok bool, err error)
}

// A BufferSource provides the buffer for one read.
type BufferSource interface {
	// Get returns the buffer. Put releases it if the read found no data.
	Get() []byte
	Put()
}

// lazyBuffer is the BufferSource of a Reader whose buffer is empty.
type lazyBuffer Reader

func (l *lazyBuffer) Get() []byte {
	switch {
	case l.buf != nil:
	case (l.filled || l.lastUsed >= busyBufferSize) && (*Reader)(l).scarce():
		l.buf = getBuffer((*Reader)(l).scarceSize() - 1)
	case l.filled:
		l.buf = getBuffer(max(busyBufferSize-1, l.lastUsed))
	default:
		l.buf = getBuffer(l.lastUsed)
	}
	return l.buf[:cap(l.buf)]
}

func (l *lazyBuffer) Put() {
	putBuffer(l.buf)
	l.buf = nil
	(*Reader)(l).publishSize()
}

// bufferPools holds free buffers by size class: minBufferSize, twice that, and so on up to
// maxRetainedBuffer.
var bufferPools [9]sync.Pool

// sizeClass returns the smallest class whose buffers exceed n bytes, or the largest class.
func sizeClass(n int) int { return min(bits.Len(uint(n/minBufferSize)), len(bufferPools)-1) }

// getBuffer returns an empty buffer for about sizeHint bytes of input.
func getBuffer(sizeHint int) []byte {
	class := sizeClass(sizeHint)
	if first, ok := bufferPools[class].Get().(*byte); ok {
		return unsafe.Slice(first, minBufferSize<<class)[:0]
	}
	return make([]byte, 0, minBufferSize<<class)
}

// putBuffer returns b to its pool. It stores a pointer because storing a slice would allocate.
func putBuffer(b []byte) {
	if class := sizeClass(max(cap(b)-1, 0)); cap(b) == minBufferSize<<class {
		bufferPools[class].Put(unsafe.SliceData(b))
	}
}

// readLazy reads without holding a buffer while it waits. ok is false if the source is not a
// LazyReader or the current buffer cannot be released.
func (r *Reader) readLazy() (ok bool, err error) {
	if r.lazy == nil || len(r.buf) > 0 || r.abandoned || cap(r.buf) > maxRetainedBuffer {
		return false, nil
	}
	n, ok, err := r.lazy.ReadLazy((*lazyBuffer)(r))
	if !ok {
		return false, nil
	}
	if n > 0 {
		r.buf = r.buf[:n]
		r.filled = n == cap(r.buf)
	}
	r.publishSize()
	return true, err
}

// Release frees the buffer behind the frames of the last Next, unless it also holds unread input.
// The caller must not use the frames afterwards.
func (r *Reader) Release() {
	r.Recycle()
	r.shrink()
	if len(r.buf) == 0 && cap(r.buf) <= maxRetainedBuffer {
		(*lazyBuffer)(r).Put()
	}
}
