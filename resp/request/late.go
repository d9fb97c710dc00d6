package request

import (
	"io"
	"math/bits"
	"sync"
	"unsafe"
)

// LateReader is a source that needs memory only once something has arrived. So a client that
// says nothing costs no buffer.
type LateReader interface {
	io.Reader
	// ReadLate waits until something has arrived, and then reads it into lent memory. ok is
	// false if the source cannot do that now: the caller must use Read.
	ReadLate(m Memory) (n int, ok bool, err error)
}

// Memory is lent for one read.
type Memory interface {
	// Lend returns the memory. Return takes it back if there was nothing to read after all.
	Lend() []byte
	Return()
}

// lender lends a Reader's buffer, which is empty.
type lender Reader

func (l *lender) Lend() []byte {
	switch {
	case l.buf != nil:
	case l.filled:
		l.buf = borrow(steadyBuffer)
	default:
		l.buf = borrow(l.last)
	}
	return l.buf[:cap(l.buf)]
}

func (l *lender) Return() {
	giveBack(l.buf)
	l.buf = nil
}

// unused has the buffers that nobody uses at the moment, by size: firstBuffer, twice that, and so on
// up to steadyBuffer.
var unused [5]sync.Pool

// sizeClass returns the place in unused of the smallest buffer that is longer than n bytes, or of the
// largest one.
func sizeClass(n int) int { return min(bits.Len(uint(n/firstBuffer)), len(unused)-1) }

// borrow returns a buffer for input that is likely to have that many bytes.
func borrow(likely int) []byte {
	class := sizeClass(likely)
	if first, ok := unused[class].Get().(*byte); ok {
		return unsafe.Slice(first, firstBuffer<<class)[:0]
	}
	return make([]byte, 0, firstBuffer<<class)
}

// giveBack keeps a pointer, because a slice in a pool would take memory of its own.
func giveBack(b []byte) {
	if class := sizeClass(max(cap(b)-1, 0)); cap(b) == firstBuffer<<class {
		unused[class].Put(unsafe.SliceData(b))
	}
}

// readLate reads into an empty buffer that is needed only from now on. ok is false if that is
// not possible now.
func (r *Reader) readLate() (ok bool, err error) {
	if r.late == nil || len(r.buf) > 0 || r.spare || cap(r.buf) > steadyBuffer {
		return false, nil
	}
	n, ok, err := r.late.ReadLate((*lender)(r))
	if !ok {
		return false, nil
	}
	if n > 0 {
		r.buf = r.buf[:n]
		r.filled = n == cap(r.buf)
	}
	r.tell()
	return true, err
}

// Release gives the memory of the last Next's frames away, unless there is more in it. The
// caller promises not to use them any more.
func (r *Reader) Release() {
	clear(r.frames) // or they would keep it from the garbage collector
	r.shrink()
	if len(r.buf) == 0 && cap(r.buf) <= steadyBuffer {
		(*lender)(r).Return()
		r.tell()
	}
}
