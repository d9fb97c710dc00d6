package rdb

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"strconv"
)

// source gives the lengths and strings of a file. It looks into the buffer of in, and takes
// from it only what was used, so that the checksum is made of long runs and nothing behind the
// file is lost. After the first error, what it returns means nothing.
type source struct {
	in     *bufio.Reader
	window []byte // what in has buffered
	at     int    // how much of it was used
	before int64  // bytes before the window
	sum    uint64 // of those
	err    error

	// While keeping, what is used of the window from mark on is added to kept, unless that
	// makes more than most bytes.
	keeping bool
	mark    int
	kept    []byte
	most    int

	packed []byte // for a compressed string
}

func (s *source) offset() int64 { return s.before + int64(s.at) }

func (s *source) fail(err error) {
	if s.err == nil {
		s.err = err
	}
}

func (s *source) damaged(format string, args ...any) {
	s.fail(fmt.Errorf("%w: %s", ErrDamaged, fmt.Sprintf(format, args...)))
}

// settle takes what was used from in.
func (s *source) settle() {
	s.keepUsed()
	s.sum = checksumOn(s.sum, s.window[:s.at])
	_, _ = s.in.Discard(s.at) // it is in the buffer
	s.before += int64(s.at)
	s.window, s.at, s.mark = nil, 0, 0
}

// fill makes sure that the window has n more bytes, 16 at most. It waits for no others.
func (s *source) fill(n int) bool {
	if s.err != nil {
		return false
	}
	s.settle()
	if _, err := s.in.Peek(n); err != nil {
		if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
			err = ErrCutOff
		}
		s.before += int64(s.in.Buffered())
		s.err = err
		return false
	}
	s.window, _ = s.in.Peek(s.in.Buffered())
	return true
}

// keep begins to add all that is used to dst.
func (s *source) keep(dst []byte, most int) {
	s.keeping, s.mark, s.kept, s.most = true, s.at, dst, most
}

func (s *source) keepUsed() {
	if s.keeping = s.keeping && len(s.kept)+s.at-s.mark <= s.most; s.keeping {
		s.kept = appendUpTo(s.kept, s.window[s.mark:s.at], s.most+footer)
	}
}

// release ends what keep began.
func (s *source) release() (kept []byte) {
	s.keepUsed()
	kept, s.kept, s.keeping = s.kept, nil, false
	return kept
}

// appendUpTo is append for a slice that may get as long as most. It doubles, where append
// would copy a large value five times over.
func appendUpTo(dst, b []byte, most int) []byte {
	if n := len(dst) + len(b); n > cap(dst) {
		dst = append(make([]byte, 0, max(n, min(2*n, most))), dst...)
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

// fixed returns the next n bytes, 8 at most.
func (s *source) fixed(n int) []byte {
	if len(s.window)-s.at < n && !s.fill(n) {
		return make([]byte, n)
	}
	s.at += n
	return s.window[s.at-n : s.at]
}

// piece returns the next bytes: at least one and at most n, or none after an error.
func (s *source) piece(n uint64) []byte {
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
		n -= uint64(len(s.piece(n)))
	}
}

// append appends n bytes. It allocates as they come, because n may be a lie.
func (s *source) append(dst []byte, n uint64) []byte {
	for n > 0 && s.err == nil {
		b := s.piece(n)
		dst = appendUpTo(dst, b, len(dst)+int(n))
		n -= uint64(len(b))
	}
	return dst
}

// lengthOr reads a length, or the code of a string.
func (s *source) lengthOr() (n uint64, code bool) {
	switch first := s.byte(); {
	case first>>6 == len6:
		return uint64(first), false
	case first>>6 == len14:
		return uint64(first&0x3f)<<8 | uint64(s.byte()), false
	case first>>6 == number:
		return uint64(first & 0x3f), true
	case first == len32:
		return uint64(binary.BigEndian.Uint32(s.fixed(4))), false
	case first == len64:
		return binary.BigEndian.Uint64(s.fixed(8)), false
	default:
		s.damaged("no length begins with the byte %d", first)
		return 0, false
	}
}

func (s *source) length() uint64 {
	n, code := s.lengthOr()
	if code {
		s.damaged("a string stands where a length belongs")
	}
	return n
}

func (s *source) skipLengths(n int) {
	for range n {
		s.length()
	}
}

// repeat reads a count, and calls fn as often or until there is an error.
func (s *source) repeat(fn func()) (n uint64) {
	n = s.length()
	for i := uint64(0); i < n && s.err == nil; i++ {
		fn()
	}
	return n
}

// string reads a string's plain bytes into dst, which is empty, and returns how many it has. If
// they are more than most, it passes over them instead.
func (s *source) string(dst []byte, most int) (_ []byte, size uint64) {
	n, code := s.lengthOr()
	switch {
	case !code && n > uint64(most):
		s.skip(n)
		return dst, n
	case !code:
		return s.append(dst, n), n
	case n == codeLZF:
		return s.compressed(dst, most)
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
		s.damaged("no string has the code %d", n)
	}
	var buf [11]byte
	text := strconv.AppendInt(buf[:0], v, 10)
	if len(text) <= most {
		dst = append(dst, text...)
	}
	return dst, uint64(len(text))
}

func (s *source) compressed(dst []byte, most int) (_ []byte, size uint64) {
	packed, size := s.length(), s.length()
	if packed/2 > size {
		s.damaged("a compressed string is longer than the plain one")
	}
	if size > uint64(most) {
		s.skip(packed)
		return dst, size
	}
	if s.packed = s.append(s.packed[:0], packed); s.err != nil {
		return dst, size
	}
	plain := decompressInto(dst, s.packed, int(size))
	if plain == nil {
		s.damaged("a compressed string cannot be unpacked")
		return dst, size
	}
	return plain, size
}

// skipString passes over a string, and returns how many plain bytes it has.
func (s *source) skipString() uint64 {
	_, size := s.string(nil, 0)
	return size
}
