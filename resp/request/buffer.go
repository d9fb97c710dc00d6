package request

import (
	"io"
	"math/bits"
	"sync"
	"unsafe"

	"github.com/raftkv/raftkv/resp/bigcopy"
)

const (
	// maxGrowth is the largest ratio of a buffer's size to the bytes received. Each step of growth
	// copies the command, so doubling would copy every byte once more.
	maxGrowth = 4
	// Buffers above maxRetainedBuffer and up to maxPooledBuffer are pooled, in multiples of
	// pooledGrain.
	maxPooledBuffer = 4 << 20
	pooledGrain     = 256 << 10
)

// largePools holds free buffers, indexed by size/pooledGrain.
var largePools [maxPooledBuffer/pooledGrain + 1]sync.Pool

// largePool returns the pool for buffers of exactly size bytes, or nil.
func largePool(size int) *sync.Pool {
	if size <= maxRetainedBuffer || size > maxPooledBuffer || size%pooledGrain != 0 {
		return nil
	}
	return &largePools[size/pooledGrain]
}

// newBuffer returns an empty buffer of size bytes, which are not zeroed.
func newBuffer(size int) []byte {
	if pool := largePool(size); pool != nil {
		if first, ok := pool.Get().(*byte); ok {
			return unsafe.Slice(first, size)[:0]
		}
	}
	return bigcopy.Buffer(size)
}

// freeBuffer recycles b, to which no frame may refer.
func freeBuffer(b []byte) {
	if pool := largePool(cap(b)); pool != nil {
		pool.Put(unsafe.SliceData(b))
	} else {
		putBuffer(b)
	}
}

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
		if !r.abandoned {
			freeBuffer(r.buf)
		}
		r.buf = nil
	}
	r.abandoned = false
	r.pos -= r.start
	r.start, r.buf = 0, r.buf[:0]
	r.publishSize()
}

// grow makes space in the buffer for the next read and reports whether the budget allowed it. If
// the buffer was abandoned, existing bytes are not overwritten.
func (r *Reader) grow() bool {
	unread, keep := len(r.buf)-r.start, r.abandoned
	if r.buf != nil && len(r.buf) < cap(r.buf) && (r.start == 0 || keep) {
		r.growIfFilled(unread)
		return true
	}
	size := cap(r.buf)
	switch {
	case size == 0:
		size = minBufferSize
	case unread*2 > size:
		size = r.largerSize(unread)
	case r.isStreaming():
		size = r.streamingSize()
	case size > maxRetainedBuffer && unread < size/4: // a large command was consumed or discarded
		size = max(busyBufferSize, 2*unread)
	case r.filled && size < r.maxBusySize():
		size *= 2
	}
	if size > minBufferSize && r.scarce() {
		size = min(size, max(r.scarceSize(), r.neededSize(unread)))
	}
	if !r.reserve(size) {
		return false
	}
	if size == cap(r.buf) && !keep {
		copy(r.buf, r.buf[r.start:])
		r.buf = r.buf[:unread]
	} else {
		old := r.buf
		r.buf, r.abandoned = newBuffer(max(size, unread+minBufferSize))[:unread], false
		bigcopy.Copy(r.buf, old[r.start:])
		if !keep {
			freeBuffer(old)
		}
	}
	r.pos -= r.start
	r.start = 0
	r.publishSize()
	return true
}

// neededSize returns the smallest useful size of the next buffer, for use while memory is scarce. That size leaves
// little space for the following command, and shrinks the buffer after each pipeline. A client thus holds little memory
// while it waits for permission to enlarge its buffer again.
func (r *Reader) neededSize(unread int) int {
	switch {
	case r.start > 0, r.skipping:
		return unread + minBufferSize
	case r.left == 1:
		return max(int(r.declared), unread) + minBufferSize
	}
	return max(int(r.declared), unread+unread/4) + minBufferSize // more arguments of unknown length follow
}

// isStreaming reports whether the source makes good use of a buffer that only Limits.MaxPipeline allows.
func (r *Reader) isStreaming() bool {
	size := cap(r.buf)
	return size >= maxPipelineBytes && size <= r.maxPipeline && len(r.buf) > size/4 && !r.skipping
}

// streamingSize returns the next size of such a buffer, which doubles while reads fill it.
func (r *Reader) streamingSize() int {
	size := min(2*cap(r.buf), r.maxPipeline)
	if !r.filled || size == cap(r.buf) || !r.reservation.GrowIfSpare(r.client(), int64(size-maxRetainedBuffer)) {
		return cap(r.buf)
	}
	r.large = true
	return size
}

// largerSize returns the size of the next buffer for a command of which unread bytes have arrived.
// Before rounding, it is at most maxGrowth times the bytes of this command or the previous input,
// so a declared length alone allocates nothing.
func (r *Reader) largerSize(unread int) int {
	size := 2 * cap(r.buf)
	if size > maxRetainedBuffer {
		size = unread + minBufferSize
		if r.left != 1 { // more arguments of unknown length follow
			size = max(size, cap(r.buf)+cap(r.buf)/4)
		}
	}
	want := r.declared
	if r.left > 1 {
		want += minBufferSize // for trailing options, as in SET key value EX 10
	}
	// Work backward from the declared size, so that the last copy is as short as possible.
	limit := maxGrowth * int64(max(unread, min(r.lastUsed, maxPooledBuffer/maxGrowth)))
	for want > limit {
		want = (want + maxGrowth - 1) / maxGrowth
	}
	size = max(size, int(want))
	switch {
	case size <= maxRetainedBuffer:
		return 1 << bits.Len(uint(size-1))
	case size <= maxPooledBuffer:
		return (size + pooledGrain - 1) / pooledGrain * pooledGrain
	}
	return size
}

// maxBusySize returns the size up to which the buffer grows while reads fill it. A connection has
// one pipeline in flight, so this size limits how much a bulk load writes per commit.
func (r *Reader) maxBusySize() int {
	if r.scarce() {
		return r.scarceSize()
	}
	if r.skipping {
		return busyBufferSize
	}
	return maxPipelineBytes
}

// scarceSize is the result of maxBusySize while memory is scarce.
func (r *Reader) scarceSize() int {
	const bytesPerCommand = 256
	return min(max(r.maxCommands()*bytesPerCommand, minBufferSize), busyBufferSize)
}

// growIfFilled doubles the buffer if the last read filled it and all its data has been consumed.
func (r *Reader) growIfFilled(unread int) {
	if unread == 0 && r.start == 0 && r.filled && cap(r.buf) < r.maxBusySize() {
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
