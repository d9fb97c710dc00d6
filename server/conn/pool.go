package conn

import (
	"math/bits"
	"sync"

	"github.com/raftkv/raftkv/resp"
)

const (
	// maxKeptBuffer is the largest output buffer that a connection keeps between uses.
	maxKeptBuffer = 512
	// Buffers of up to 1<<maxPooledClass bytes are pooled.
	maxPooledClass = 18
)

// outputPools holds free buffers as *[]byte, indexed by the bit length of their capacity.
var outputPools [maxPooledClass + 1]sync.Pool

// A Recycler returns an output buffer to a shared pool after each use, and borrows one of the same
// size for the next. A busy client therefore allocates nothing, and an idle one holds next to nothing.
// The zero value is ready for use by one goroutine at a time.
type Recycler struct {
	class int     // the pool to borrow from, or 0
	box   *[]byte // reused, because putting a slice in a pool would allocate
}

// Borrow gives w a buffer if it has none.
func (r *Recycler) Borrow(w *resp.Writer) {
	if r.class != 0 && cap(w.Bytes()) == 0 {
		*w = *resp.NewWriter(w.Proto(), r.get())
	}
}

// Return empties w and takes its buffer, unless that is small.
func (r *Recycler) Return(w *resp.Writer) {
	if cap(w.Bytes()) <= maxKeptBuffer {
		w.Reset(w.Proto())
		return
	}
	*w = *resp.NewWriter(w.Proto(), r.put(w.Bytes()))
}

// get returns an empty buffer, which may be nil.
func (r *Recycler) get() (b []byte) {
	if r.class == 0 {
		return nil
	}
	if box, ok := outputPools[r.class].Get().(*[]byte); ok {
		b, *box, r.box = *box, nil, box
	}
	return b
}

// put recycles b. It returns b emptied if the caller may keep it, and otherwise nil.
func (r *Recycler) put(b []byte) []byte {
	if cap(b) <= maxKeptBuffer {
		return b[:0]
	}
	class := bits.Len(uint(cap(b) - 1))
	if class > maxPooledClass {
		return nil
	}
	if r.class = class; len(b) > 0 && len(b) < cap(b)/4 {
		r.class--
	}
	if r.box == nil {
		r.box = new([]byte)
	}
	*r.box = b[:0]
	outputPools[class].Put(r.box)
	r.box = nil
	return nil
}
