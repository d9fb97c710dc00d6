package guard

import (
	"io"
	"sync"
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
	if l.buf == nil {
		l.buf = borrow(l.filled)
	}
	return l.buf[:cap(l.buf)]
}

func (l *lender) Return() {
	giveBack(l.buf)
	l.buf = nil
}

// small and steady are the buffers that nobody uses at the moment.
var (
	small  = sync.Pool{New: func() any { return new([firstBuffer]byte) }}
	steady = sync.Pool{New: func() any { return new([steadyBuffer]byte) }}
)

func borrow(large bool) []byte {
	if large {
		return steady.Get().(*[steadyBuffer]byte)[:0]
	}
	return small.Get().(*[firstBuffer]byte)[:0]
}

func giveBack(b []byte) {
	switch cap(b) {
	case firstBuffer:
		small.Put((*[firstBuffer]byte)(b[:firstBuffer]))
	case steadyBuffer:
		steady.Put((*[steadyBuffer]byte)(b[:steadyBuffer]))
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
