// Package bigcopy copies and compares large data, up to hundreds of megabytes, in preemptible
// chunks.
//
// The Go runtime cannot preempt copy, append, a comparison, or the zeroing of memory that append
// allocates. If the garbage collector stops the world meanwhile, every other goroutine waits for
// the copy, and a leader misses its heartbeats. For short data these functions cost one more
// comparison than the builtins.
package bigcopy

import (
	"bytes"
	"strings"
	"unsafe"
)

// Chunk is the number of bytes copied between preemption points.
const Chunk = 256 << 10

// Text is a string or byte slice.
type Text interface{ ~string | ~[]byte }

// Buffer is like make([]byte, 0, n), but does not zero the memory, which takes about as long as
// filling it. The spare capacity holds stale data: the caller must overwrite whatever it reslices.
func Buffer(n int) []byte {
	if n == 0 {
		return nil
	}
	var s strings.Builder // Grow is the only exported allocator that does not zero
	s.Grow(n)
	s.WriteByte(0) // an empty string need not point to the allocation
	return unsafe.Slice(unsafe.StringData(s.String()), n)[:0]
}

// Copy is like the builtin copy. If the slices overlap, dst must not start after src.
func Copy(dst, src []byte) int {
	if len(src) <= Chunk {
		return copy(dst, src)
	}
	return copyBytes(dst, src)
}

// copyBytes is not generic and not inlined, so that Copy can be inlined.
//
//go:noinline
func copyBytes(dst, src []byte) int { return copyLong(dst, src) }

func copyLong[T Text](dst []byte, src T) (n int) {
	for len(src) > 0 && len(dst) > 0 {
		copied := copyChunk(dst, src[:min(len(src), Chunk)])
		dst, src, n = dst[copied:], src[copied:], n+copied
	}
	return n
}

// copyChunk is not inlined because the runtime can preempt a loop of copies only at a call.
//
//go:noinline
func copyChunk[T Text](dst []byte, src T) int { return copy(dst, src) }

// Append is like the builtin append.
func Append[T Text](dst []byte, src T) []byte {
	if len(src)+len(dst) <= Chunk {
		return append(dst, src...)
	}
	n := len(dst)
	dst = Grow(dst, len(src))[:n+len(src)]
	copyLong(dst[n:], src)
	return dst
}

// Clone returns a copy of b, or nil if b is empty.
func Clone(b []byte) []byte {
	if len(b) <= Chunk {
		return append([]byte(nil), b...)
	}
	clone := Buffer(len(b))[:len(b)]
	copyLong(clone, b)
	return clone
}

// Grow ensures capacity for n more bytes. It over-allocates so that a subsequent short append does
// not copy b again.
func Grow(b []byte, n int) []byte {
	if cap(b)-len(b) >= n {
		return b
	}
	grown := make([]byte, len(b), GrownSize(b, n)) // unlike append and slices.Grow, make zeroes memory in preemptible chunks
	copyLong(grown, b)
	return grown
}

// GrownSize returns the capacity that Grow allocates if b has none for n more bytes.
func GrownSize(b []byte, n int) int { return max(len(b)+n+Chunk/16, cap(b)+cap(b)/4) }

// Equal is like bytes.Equal.
func Equal(a, b []byte) bool {
	if len(a) <= Chunk {
		return string(a) == string(b)
	}
	return equalLong(a, b)
}

//go:noinline
func equalLong(a, b []byte) bool { return len(a) == len(b) && Compare(a, b) == 0 }

// Compare is like bytes.Compare.
func Compare(a, b []byte) int {
	for len(a) > Chunk && len(b) > Chunk {
		if c := compareChunk(a[:Chunk], b[:Chunk]); c != 0 {
			return c
		}
		a, b = a[Chunk:], b[Chunk:]
	}
	return bytes.Compare(a, b)
}

//go:noinline
func compareChunk(a, b []byte) int { return bytes.Compare(a, b) }

// String returns string(b). It must not be inlined, or the generic call would move the caller's b
// to the heap.
//
//go:noinline
func String(b []byte) string {
	if len(b) <= Chunk {
		return string(b)
	}
	return CloneString(b)
}

// CloneString returns a newly allocated string with the contents of b.
func CloneString[T Text](b T) string {
	var s strings.Builder
	s.Grow(len(b))
	Write(&s, b)
	return s.String()
}

// Repeat is like strings.Repeat.
func Repeat(text string, n int) string {
	size := len(text) * n
	if size <= Chunk {
		return strings.Repeat(text, n)
	}
	block := strings.Repeat(text, max(Chunk/len(text), 1))
	var s strings.Builder
	s.Grow(size)
	for s.Len() < size {
		Write(&s, block[:min(len(block), size-s.Len())])
	}
	return s.String()
}

// Write appends text to s, which must have enough capacity.
func Write[T Text](s *strings.Builder, text T) {
	for len(text) > Chunk {
		writeChunk(s, text[:Chunk])
		text = text[Chunk:]
	}
	writeChunk(s, text)
}

//go:noinline
func writeChunk[T Text](s *strings.Builder, text T) {
	if b, ok := any(text).([]byte); ok {
		s.Write(b)
	} else {
		s.WriteString(string(text))
	}
}
