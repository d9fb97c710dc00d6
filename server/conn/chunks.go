package conn

import (
	"math/bits"
	"sync"
)

const (
	minChunk = 512
	maxChunk = 64 << 10
	// maxPooledList is the largest list whose freed chunks return to chunkPools. The chunks of a larger list are left
	// to the garbage collector. Pooled chunks count as live memory for one more collection, so the heap would still
	// look full after a large backlog is gone.
	maxPooledList = 2 << 20
)

// chunkPools holds free chunks by capacity: minChunk, twice that, and so on up to maxChunk.
var chunkPools [8]sync.Pool

// A chunk is a part of a chunkList.
type chunk struct {
	next     *chunk
	b        []byte
	consumed int // b[:consumed] has been passed on
	messages int // the bytes of b that are push messages
}

// newChunk returns an empty chunk with capacity for n bytes, but at most maxChunk. It adds the capacity to the memory
// gauge before it allocates.
func newChunk(n int, memory *Gauge) *chunk {
	class := chunkClass(n)
	memory.Set(memory.Bytes() + minChunk<<class)
	if c, ok := chunkPools[class].Get().(*chunk); ok {
		return c
	}
	return &chunk{b: make([]byte, 0, minChunk<<class)}
}

func chunkClass(n int) int { return bits.Len(uint(min(max(n, 1), maxChunk)-1) / minChunk) }

func (c *chunk) rest() []byte { return c.b[c.consumed:] }

func (c *chunk) unused() []byte { return c.b[len(c.b):cap(c.b)] }

// free subtracts c from the memory gauge and may recycle it. c must not be in a list.
func (c *chunk) free(memory *Gauge) {
	held := memory.Bytes()
	memory.Set(held - cap(c.b))
	if held <= maxPooledList {
		*c = chunk{b: c.b[:0]}
		chunkPools[chunkClass(cap(c.b))].Put(c)
	}
}

// A chunkList is a first-in, first-out buffer. It never copies more than one chunk to grow, it frees memory as it is
// consumed, and it holds none while it is empty. The caller serializes the use of a list and of its Gauge.
type chunkList struct{ head, tail *chunk }

func (l *chunkList) empty() bool { return l.head == nil }

// append adds a copy of b. isMessage marks the bytes as push messages.
func (l *chunkList) append(b []byte, isMessage bool, memory *Gauge) {
	for len(b) > 0 {
		c := l.extend(len(b), memory)
		n := copy(c.unused(), b)
		c.b, b = c.b[:len(c.b)+n], b[n:]
		if isMessage {
			c.messages += n
		}
	}
}

// extend returns the last chunk, after making sure that it has space for at least one of n more bytes.
func (l *chunkList) extend(n int, memory *Gauge) *chunk {
	switch last := l.tail; {
	case last == nil:
		l.head = newChunk(n, memory)
		l.tail = l.head
	case len(last.unused()) >= n:
	case last == l.head && cap(last.b) < maxChunk: // keep a short list in one chunk, which takes one system call
		c := newChunk(len(last.b)+n, memory)
		c.b, c.consumed, c.messages = append(c.b, last.b...), last.consumed, last.messages
		l.head, l.tail = c, c
		last.free(memory)
	case len(last.unused()) == 0:
		l.tail = newChunk(max(n, 2*cap(last.b)), memory)
		last.next = l.tail
	}
	return l.tail
}

// pop removes the first chunk and returns it, or nil.
func (l *chunkList) pop() *chunk {
	c := l.head
	if c == nil {
		return nil
	}
	if l.head, c.next = c.next, nil; l.head == nil {
		l.tail = nil
	}
	return c
}

// clear frees all chunks.
func (l *chunkList) clear(memory *Gauge) {
	for c := l.pop(); c != nil; c = l.pop() {
		c.free(memory)
	}
}
