// Package bigcopy copies data of perhaps hundreds of megabytes in chunks.
//
// The Go runtime cannot preempt copy or append, nor the clearing of the memory that append
// allocates. If the garbage collector needs to stop the world meanwhile, every other goroutine waits
// until the copy ends, and a leader misses its heartbeats. Short data costs one comparison more here
// than with the built-in functions.
package bigcopy

import "strings"

// Chunk is how many bytes are copied without a chance for preemption.
const Chunk = 256 << 10

// Text is a string or its bytes.
type Text interface{ ~string | ~[]byte }

// Copy is copy. If the slices overlap, dst must not begin after src.
func Copy(dst, src []byte) int {
	if len(src) <= Chunk {
		return copy(dst, src)
	}
	return copyLong(dst, src)
}

func copyLong(dst, src []byte) int {
	n := min(len(dst), len(src))
	appendLong(dst[:0], src[:n])
	return n
}

// Append is append.
func Append[T Text](dst []byte, src T) []byte {
	if len(src)+len(dst) <= Chunk {
		return append(dst, src...)
	}
	return appendLong(dst, src)
}

func appendLong[T Text](dst []byte, src T) []byte {
	dst = Grow(dst, len(src))
	for len(src) > Chunk {
		dst, src = appendChunk(dst, src[:Chunk]), src[Chunk:]
	}
	return appendChunk(dst, src)
}

// appendChunk is not inlined because the runtime can preempt a loop of copies only at a call.
//
//go:noinline
func appendChunk[T Text](dst []byte, src T) []byte { return append(dst, src...) }

// Clone returns a copy of b, which is nil if b is empty.
func Clone(b []byte) []byte {
	if len(b) <= Chunk {
		return append([]byte(nil), b...)
	}
	return appendLong(make([]byte, 0, len(b)), b)
}

// Grow makes room for n more bytes, and some to spare, so that a short append does not copy it all again.
func Grow(b []byte, n int) []byte {
	if cap(b)-len(b) >= n {
		return b
	}
	size := max(len(b)+n+Chunk/16, cap(b)+cap(b)/4)
	return appendLong(make([]byte, 0, size), b) // unlike append and slices.Grow, make clears in chunks
}

// String is string(b).
func String(b []byte) string {
	if len(b) <= Chunk {
		return string(b)
	}
	return CloneString(b)
}

// CloneString returns a string in new memory.
func CloneString[T Text](b T) string {
	var s strings.Builder
	s.Grow(len(b))
	Write(&s, b)
	return s.String()
}

// Write adds text to a Builder that has room for it.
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
