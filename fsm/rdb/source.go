package rdb

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"strconv"
)

// source reads lengths and strings from a file. It peeks into in's buffer and discards only what it
// has parsed, so the checksum is computed over long runs and no bytes past the file are consumed.
// After the first error, results are meaningless.
type source struct {
	in     *bufio.Reader
	window []byte // bytes buffered by in
	at     int    // parse offset in window
	before int64  // file offset of window
	sum    uint64 // checksum of the bytes before window
	err    error

	// While capturing, parsed bytes from window[mark:] are appended to captured, up to limit bytes.
	capturing bool
	mark      int
	captured  []byte
	limit     int

	packed []byte // scratch space for compressed strings
}

func (s *source) offset() int64 { return s.before + int64(s.at) }

func (s *source) fail(err error) {
	if s.err == nil {
		s.err = err
	}
}

func (s *source) failCorrupt(format string, args ...any) {
	s.fail(fmt.Errorf("%w: %s", ErrDamaged, fmt.Sprintf(format, args...)))
}

// consume checksums the parsed bytes and discards them from in.
func (s *source) consume() {
	s.captureParsed()
	s.sum = updateChecksum(s.sum, s.window[:s.at])
	_, _ = s.in.Discard(s.at) // cannot fail: the bytes are buffered
	s.before += int64(s.at)
	s.window, s.at, s.mark = nil, 0, 0
}

// fill blocks until the window has n more bytes. n is at most 16.
func (s *source) fill(n int) bool {
	if s.err != nil {
		return false
	}
	s.consume()
	if _, err := s.in.Peek(n); err != nil {
		if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
			err = ErrTruncated
		}
		s.before += int64(s.in.Buffered())
		s.err = err
		return false
	}
	s.window, _ = s.in.Peek(s.in.Buffered())
	return true
}

// capture starts appending parsed bytes to dst.
func (s *source) capture(dst []byte, limit int) {
	s.capturing, s.mark, s.captured, s.limit = true, s.at, dst, limit
}

func (s *source) captureParsed() {
	if s.capturing = s.capturing && len(s.captured)+s.at-s.mark <= s.limit; s.capturing {
		s.captured = appendUpTo(s.captured, s.window[s.mark:s.at], s.limit+footerSize)
	}
}

// endCapture stops capturing and returns the captured bytes.
func (s *source) endCapture() (kept []byte) {
	s.captureParsed()
	kept, s.captured, s.capturing = s.captured, nil, false
	return kept
}

// appendUpTo is like append but doubles the capacity, up to limit. The slower growth of append
// would copy a large value five times over.
func appendUpTo(dst, b []byte, limit int) []byte {
	if n := len(dst) + len(b); n > cap(dst) {
		dst = append(make([]byte, 0, max(n, min(2*n, limit))), dst...)
	}
	return append(dst, b...)
}

func (s *source) byte() byte {
	if s.at == len(s.window) && !s.fill(1) {
		return 0
	}
	s.at++
	return s.window[s.at-1]
}

// fixed returns the next n bytes. n is at most 8.
func (s *source) fixed(n int) []byte {
	if len(s.window)-s.at < n && !s.fill(n) {
		return make([]byte, n)
	}
	s.at += n
	return s.window[s.at-n : s.at]
}

// chunk returns the next 1 to n bytes, or nil after an error.
func (s *source) chunk(n uint64) []byte {
	if s.at == len(s.window) && !s.fill(1) {
		return nil
	}
	b := s.window[s.at:]
	b = b[:min(n, uint64(len(b)))]
	s.at += len(b)
	return b
}

func (s *source) skip(n uint64) {
	for n > 0 && s.err == nil {
		n -= uint64(len(s.chunk(n)))
	}
}

// append appends n bytes to dst. n is untrusted, so it allocates only as data arrives.
func (s *source) append(dst []byte, n uint64) []byte {
	for n > 0 && s.err == nil {
		b := s.chunk(n)
		dst = appendUpTo(dst, b, len(dst)+int(n))
		n -= uint64(len(b))
	}
	return dst
}

// lengthOrEncoding reads a length. If code is true, n is instead the code of a special string
// encoding.
func (s *source) lengthOrEncoding() (n uint64, code bool) {
	switch first := s.byte(); {
	case first>>6 == len6:
		return uint64(first), false
	case first>>6 == len14:
		return uint64(first&0x3f)<<8 | uint64(s.byte()), false
	case first>>6 == lenEncoded:
		return uint64(first & 0x3f), true
	case first == len32:
		return uint64(binary.BigEndian.Uint32(s.fixed(4))), false
	case first == len64:
		return binary.BigEndian.Uint64(s.fixed(8)), false
	default:
		s.failCorrupt("invalid length prefix %d", first)
		return 0, false
	}
}

func (s *source) length() uint64 {
	n, code := s.lengthOrEncoding()
	if code {
		s.failCorrupt("expected a length, found an encoded string")
	}
	return n
}

func (s *source) skipLengths(n int) {
	for range n {
		s.length()
	}
}

// repeat reads a count and calls fn that many times, stopping at an error.
func (s *source) repeat(fn func()) (n uint64) {
	n = s.length()
	for i := uint64(0); i < n && s.err == nil; i++ {
		fn()
	}
	return n
}

// string decodes a string into the empty slice dst and returns its length. A string longer than
// limit is skipped.
func (s *source) string(dst []byte, limit int) (_ []byte, size uint64) {
	n, code := s.lengthOrEncoding()
	switch {
	case !code && n > uint64(limit):
		s.skip(n)
		return dst, n
	case !code:
		return s.append(dst, n), n
	case n == codeLZF:
		return s.compressed(dst, limit)
	}
	var v int64
	switch n {
	case codeInt8:
		v = int64(int8(s.byte()))
	case codeInt16:
		v = int64(int16(binary.LittleEndian.Uint16(s.fixed(2))))
	case codeInt32:
		v = int64(int32(binary.LittleEndian.Uint32(s.fixed(4))))
	default:
		s.failCorrupt("invalid string encoding %d", n)
	}
	var buf [11]byte
	text := strconv.AppendInt(buf[:0], v, 10)
	if len(text) <= limit {
		dst = append(dst, text...)
	}
	return dst, uint64(len(text))
}

func (s *source) compressed(dst []byte, limit int) (_ []byte, size uint64) {
	packed, size := s.length(), s.length()
	if packed/2 > size {
		s.failCorrupt("compressed string is longer than its uncompressed length")
	}
	if size > uint64(limit) {
		s.skip(packed)
		return dst, size
	}
	if s.packed = s.append(s.packed[:0], packed); s.err != nil {
		return dst, size
	}
	plain := decompressInto(dst, s.packed, int(size))
	if plain == nil {
		s.failCorrupt("cannot decompress string")
		return dst, size
	}
	return plain, size
}

// skipString skips a string and returns its decoded length.
func (s *source) skipString() uint64 {
	_, size := s.string(nil, 0)
	return size
}
