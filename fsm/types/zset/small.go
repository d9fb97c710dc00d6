package zset

import (
	"bytes"
	"encoding/binary"
	"math"
	"math/bits"

	"github.com/raftkv/raftkv/fsm/internal/base/pack"
)

// A small set stores a score as a little-endian float64 without its leading zero bytes, so an integer below 8,192
// takes at most three bytes. Snapshots hold all eight, and Set.bytes counts the omitted ones for Size and the limits.

// trimScore returns the stored bytes of a score in a small set. It turns -0 into 0, as Redis's listpack does,
// which stores whole numbers as integers.
func trimScore(score float64, buf *[scoreSize]byte) []byte {
	if score == 0 {
		return nil
	}
	*buf = encode(score)
	return buf[bits.TrailingZeros64(math.Float64bits(score))/8:]
}

// scoreAt returns the score at an offset of a small set, and the offset of the next member.
func (s *Set) scoreAt(at int) (score float64, next int) {
	n := int(s.small[at])
	next = at + 1 + n
	var word uint64
	if next >= scoreSize { // one load, of the bytes that end with the score
		word = binary.LittleEndian.Uint64(s.small[next-scoreSize:])
	} else {
		for _, b := range s.small[:next] {
			word = word>>8 | uint64(b)<<56
		}
	}
	return math.Float64frombits(word & scoreMasks[n&15]), next
}

// scoreMasks selects the stored bytes of a score, by their number.
var scoreMasks = func() (masks [16]uint64) {
	for n := range masks {
		masks[n] = ^(math.MaxUint64 >> (8 * n))
	}
	return masks
}()

// fullSize returns the size of a small set's members with untrimmed scores.
func (s *Set) fullSize() int { return len(s.small) + s.bytes }

// smallSize returns what a member of the given length adds to fullSize.
func smallSize(member int) int { return pack.Size(member) + pack.Size(scoreSize) }

// insert adds a new member to a small set.
func (s *Set) insert(member []byte, score float64) {
	at := 0
	for at < len(s.small) {
		m, next := s.small.Next(at)
		other, next := s.scoreAt(next)
		if other > score || other == score && bytes.Compare(m, member) > 0 {
			break
		}
		at = next
	}
	data := trimScore(score, new([scoreSize]byte))
	s.small = s.small.Splice(at, at, member, data)
	s.n, s.bytes = s.n+1, s.bytes+scoreSize-len(data)
}

// append adds a member that sorts after all others to a small set.
func (s *Set) append(member []byte, score float64) {
	data := trimScore(score, new([scoreSize]byte))
	s.small = s.small.Append(member, data)
	s.n, s.bytes = s.n+1, s.bytes+scoreSize-len(data)
}

// cut removes n members of a small set, starting at an offset.
func (s *Set) cut(from, n int) {
	to := from
	for range n {
		var data []byte
		_, to = s.small.Next(to)
		data, to = s.small.Next(to)
		s.bytes -= scoreSize - len(data)
	}
	s.small, s.n = s.small.Splice(from, to), s.n-n
}

// offset returns the byte offset in a small set that is reached by skipping rank members from the
// given offset.
func (s *Set) offset(at, rank int) int {
	for range 2 * rank {
		_, at = s.small.Next(at)
	}
	return at
}

// untrimmed returns the members of a small set as a snapshot holds them.
func (s *Set) untrimmed() pack.Seq {
	full := make(pack.Seq, 0, s.fullSize())
	for at := 0; at < len(s.small); {
		_, end := s.small.Next(at)
		score, next := s.scoreAt(end)
		full = append(append(full, s.small[at:end]...), scoreSize)
		full, at = binary.LittleEndian.AppendUint64(full, math.Float64bits(score)), next
	}
	return full
}

// loadSmall fills an empty small set from a valid result of untrimmed.
func (s *Set) loadSmall(full pack.Seq) {
	s.small = make(pack.Seq, 0, len(full))
	for at := 0; at < len(full); {
		member, score, next, _ := pair(full, at)
		s.append(member, score)
		at = next
	}
}
