// Package hll implements Redis's HyperLogLog, byte for byte: a header followed by 16384 six-bit
// registers, either packed (dense) or run-length encoded (sparse). It operates on untrusted strings
// and knows nothing about keys or commands.
//
// The header has a field for caching the cardinality. This package never fills it, because reads
// must not write. A cached value imported from Redis is used until the string changes. After
// PFCOUNT, Redis's string differs from ours in those eight bytes only.
//
// Source: redis/src/hyperloglog.c (7.0); Flajolet et al., 2007; Heule, Nunkesser and Hall, 2013;
// Ertl, 2017.
package hll

import (
	"encoding/binary"
	"errors"
	"math/bits"
)

const (
	indexBits = 14 // hash bits that select the register
	rankBits  = 50 // hash bits that determine the rank
	registers = 1 << indexBits

	header         = 16
	rowSize        = registers * 6 / 8 // bytes of the dense registers
	encodingOffset = 4                 // offset of the encoding byte
	cacheOffset    = 8                 // offset of the cached cardinality, little-endian
	stale          = 1 << 63

	dense  = 0
	sparse = 1

	magic = "HYLL"
)

// DenseSize is the length of a dense HyperLogLog.
const DenseSize = header + rowSize

// ErrCorrupt is returned when the runs of a sparse string do not add up to 16384 registers.
var ErrCorrupt = errors.New("corrupt HyperLogLog")

// New returns an empty sparse HyperLogLog.
func New() []byte {
	b := append(make([]byte, 0, header+2), magic...)
	b = append(b, sparse, 0, 0, 0)
	b = binary.LittleEndian.AppendUint64(b, stale)
	return appendZeros(b, registers)
}

// Valid reports whether a string of the given size has a HyperLogLog header. b may be a prefix of
// the string.
func Valid(b []byte, size int) bool {
	return len(b) >= header && string(b[:len(magic)]) == magic && b[encodingOffset] <= sparse &&
		(b[encodingOffset] != dense || size == DenseSize)
}

// Dense reports whether the valid HyperLogLog b is dense.
func Dense(b []byte) bool { return b[encodingOffset] == dense }

// Place returns an element's register and rank. The rank is the one-based index of the first set
// bit in the rest of its hash.
func Place(element []byte) (register int, rank uint8) {
	h := hash(element)
	return int(h % registers), uint8(bits.TrailingZeros64(h>>indexBits|1<<rankBits)) + 1
}

// MaxSparseRank is the highest rank that a sparse HyperLogLog can hold.
const MaxSparseRank = 32

// MaxSparseGrowth is the maximum number of bytes that one element adds to a sparse HyperLogLog.
const MaxSparseGrowth = 3

// Add adds an element and reports whether b changed, in which case the cached cardinality is marked
// stale. A sparse HyperLogLog is promoted to dense if it would exceed sparseMax bytes. Like append,
// Add may reuse b.
func Add(b []byte, element []byte, sparseMax int) (sum []byte, changed bool, err error) {
	register, rank := Place(element)
	if Dense(b) {
		changed = setDense(b[header:], register, rank)
	} else {
		b, changed, err = setSparse(b, register, rank, sparseMax)
	}
	if changed {
		Stale(b)
	}
	return b, changed, err
}

// Stale invalidates the cached cardinality.
func Stale(b []byte) { b[header-1] |= stale >> 56 }

// cached returns the cardinality from the header.
func cached(b []byte) (n uint64, ok bool) {
	n = binary.LittleEndian.Uint64(b[cacheOffset:])
	return n, n&stale == 0
}

// Count estimates the number of distinct elements added.
func Count(b []byte) (n uint64, err error) {
	if n, ok := cached(b); ok {
		return n, nil
	}
	if Dense(b) {
		return countDense(b[header:]), nil
	}
	var ranks [64]int
	err = eachRun(b, func(_ int, length int, rank uint8) { ranks[rank] += length })
	if err != nil {
		return 0, err
	}
	return estimate(&ranks), nil
}
