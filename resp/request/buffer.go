package request

import (
	"io"

	"github.com/raftkv/raftkv/resp"
)

// shrink resets or frees the buffer if all of it has been consumed.
func (r *Reader) shrink() {
	if r.start < len(r.buf) {
		return
	}
	used := r.start
	if used > 0 {
		r.lastUsed = used
	}
	if c := cap(r.buf); r.abandoned || c > maxRetainedBuffer || c > busyBufferSize && used < c/4 {
		r.buf = nil
	}
	r.abandoned = false
	r.pos -= r.start
	r.start, r.buf = 0, r.buf[:0]
	r.publishSize()
}

// grow makes space in the buffer for the next read and reports whether the Budget allowed it. If
// keep is set or the buffer was abandoned, existing bytes are not overwritten.
func (r *Reader) grow(keep bool) bool {
	unread, charged := len(r.buf)-r.start, !keep
	keep = keep || r.abandoned
	if r.buf != nil && len(r.buf) < cap(r.buf) && (r.start == 0 || keep) {
		r.growIfFilled(unread)
		return true
	}
	size := cap(r.buf)
	switch {
	case size == 0:
		size = minBufferSize
	case unread*2 > size: // double, so the buffer is at most twice the bytes received
		if size *= 2; size > maxRetainedBuffer {
			size = max(unread+minBufferSize, int(min(int64(size), r.expectedSize(size/2))))
		}
	case size > maxRetainedBuffer && unread < size/4: // a large command was consumed or discarded
		size = max(busyBufferSize, 2*unread)
	case r.filled && size < busyBufferSize:
		size *= 2
	}
	if charged && !r.reserve(size) {
		return false
	}
	if size == cap(r.buf) && !keep {
		copy(r.buf, r.buf[r.start:])
		r.buf = r.buf[:unread]
	} else {
		next := make([]byte, 0, max(size, unread+minBufferSize))
		r.buf, r.abandoned = resp.AppendInSteps(next, r.buf[r.start:]), false
	}
	r.pos -= r.start
	r.start = 0
	return true
}

// reserve charges a buffer of the given size to the reservation and reports whether it fits. The
// first maxRetainedBuffer bytes are not charged.
func (r *Reader) reserve(size int) bool {
	over := max(0, size-maxRetainedBuffer)
	if over == 0 && !r.large {
		return true
	}
	if !r.reservation.Resize(int64(over)) {
		return false
	}
	r.large = over > 0
	return true
}

// expectedSize returns the known size of the incoming command. If further arguments of unknown
// length follow, it returns at least 1.25 times size.
func (r *Reader) expectedSize(size int) int64 {
	if r.left > 1 {
		return max(r.declared, int64(size+size/4))
	}
	return r.declared
}

// growIfFilled doubles the buffer if the last read filled it and all its data has been consumed.
func (r *Reader) growIfFilled(unread int) {
	if unread == 0 && r.start == 0 && r.filled && cap(r.buf) < busyBufferSize {
		r.buf = make([]byte, 0, cap(r.buf)*2)
		r.filled = false
	}
}

func (r *Reader) read() error {
	for range 100 { // like bufio, give up on a source that makes no progress
		free := r.buf[len(r.buf):cap(r.buf)]
		n, err := r.src.Read(free)
		r.buf = r.buf[:len(r.buf)+n]
		r.filled = n == len(free)
		if n > 0 {
			r.publishSize()
			return nil // if err is set, the next read returns it again
		}
		if err != nil {
			return err
		}
	}
	return io.ErrNoProgress
}
