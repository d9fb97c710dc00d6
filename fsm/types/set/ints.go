package set

import (
	"encoding/binary"
	"math"
)

// ints is a sorted array of distinct little-endian integers, like Redis's intset. The width is the
// largest that any member has needed so far.
type ints struct {
	data  []byte
	width uint8 // 2, 4 or 8 bytes
}

func (s ints) len() int { return len(s.data) / int(s.width) }

func (s ints) at(i int) int64 {
	b := s.data[i*int(s.width):]
	switch s.width {
	case 2:
		return int64(int16(binary.LittleEndian.Uint16(b)))
	case 4:
		return int64(int32(binary.LittleEndian.Uint32(b)))
	}
	return int64(binary.LittleEndian.Uint64(b))
}

func (s ints) put(i int, n int64) {
	b := s.data[i*int(s.width):]
	switch s.width {
	case 2:
		binary.LittleEndian.PutUint16(b, uint16(n))
	case 4:
		binary.LittleEndian.PutUint32(b, uint32(n))
	default:
		binary.LittleEndian.PutUint64(b, uint64(n))
	}
}

// search returns the index of n, or its insertion point.
func (s ints) search(n int64) (i int, ok bool) {
	lo, hi := 0, s.len()
	for lo < hi {
		mid := (lo + hi) / 2
		if s.at(mid) < n {
			lo = mid + 1
		} else {
			hi = mid
		}
	}
	return lo, lo < s.len() && s.at(lo) == n
}

// add inserts n and reports whether it is new. Like append, it may reuse the receiver's array.
func (s ints) add(n int64) (ints, bool) {
	i, ok := s.search(n)
	if ok {
		return s, false
	}
	if w := widthOf(n); w > s.width {
		s = s.widen(w)
	}
	from, w := i*int(s.width), int(s.width)
	s.data = append(s.data, make([]byte, w)...)
	copy(s.data[from+w:], s.data[from:len(s.data)-w])
	s.put(i, n)
	return s, true
}

// remove deletes n and reports whether it was present.
func (s ints) remove(n int64) (ints, bool) {
	i, ok := s.search(n)
	if ok {
		from, w := i*int(s.width), int(s.width)
		s.data = append(s.data[:from], s.data[from+w:]...)
	}
	return s, ok
}

// widen re-encodes the integers with a larger width.
func (s ints) widen(width uint8) ints {
	wide := ints{data: make([]byte, s.len()*int(width), (s.len()+1)*int(width)), width: width}
	for i := range s.len() {
		wide.put(i, s.at(i))
	}
	return wide
}

// valid reports whether an untrusted array is well formed.
func (s ints) valid() bool {
	if s.width != 2 && s.width != 4 && s.width != 8 || len(s.data)%int(s.width) != 0 {
		return false
	}
	for i := 1; i < s.len(); i++ {
		if s.at(i-1) >= s.at(i) {
			return false
		}
	}
	return true
}

func widthOf(n int64) uint8 {
	switch {
	case n >= math.MinInt16 && n <= math.MaxInt16:
		return 2
	case n >= math.MinInt32 && n <= math.MaxInt32:
		return 4
	}
	return 8
}

// maxIntLen is the length of the longest formatted int64.
const maxIntLen = 20
