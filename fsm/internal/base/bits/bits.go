// Package bits counts, finds and combines bits in byte slices, and reads and writes integers of any
// width at any bit offset. As in Redis, bit 0 is the most significant bit of the first byte.
package bits

import (
	"encoding/binary"
	"math/bits"
)

// Count returns the number of set bits in b.
func Count(b []byte) (n int) {
	for ; len(b) >= 32; b = b[32:] { // four independent words per iteration
		n += bits.OnesCount64(binary.LittleEndian.Uint64(b)) +
			bits.OnesCount64(binary.LittleEndian.Uint64(b[8:])) +
			bits.OnesCount64(binary.LittleEndian.Uint64(b[16:])) +
			bits.OnesCount64(binary.LittleEndian.Uint64(b[24:]))
	}
	for _, c := range b {
		n += bits.OnesCount8(c)
	}
	return n
}

// Find returns the index of the first bit that equals set, or -1.
func Find(b []byte, set bool) int {
	skip := uint64(0) // a word with no matching bit
	if !set {
		skip = ^skip
	}
	at := 0
	for len(b)-at >= 8 && binary.LittleEndian.Uint64(b[at:]) == skip {
		at += 8
	}
	for ; at < len(b); at++ {
		if c := b[at] ^ byte(skip); c != 0 {
			return at*8 + bits.LeadingZeros8(c)
		}
	}
	return -1
}

// Op is a bitwise operation.
type Op byte

// The operations from which BITOP's operators are built. Not is unary, and AndNot is a &^ b.
const (
	And Op = iota
	Or
	Xor
	Not
	AndNot
)

// Combine stores a op b in a. The slices must have equal length. Not stores the complement of b.
func Combine(op Op, a, b []byte) {
	b = b[:len(a)]
	at := 0
	for ; len(a)-at >= 8; at += 8 {
		x, y := binary.LittleEndian.Uint64(a[at:]), binary.LittleEndian.Uint64(b[at:])
		binary.LittleEndian.PutUint64(a[at:], op.apply(x, y))
	}
	for ; at < len(a); at++ {
		a[at] = byte(op.apply(uint64(a[at]), uint64(b[at])))
	}
}

func (op Op) apply(a, b uint64) uint64 {
	switch op {
	case And:
		return a & b
	case Or:
		return a | b
	case Xor:
		return a ^ b
	case AndNot:
		return a &^ b
	}
	return ^b
}
