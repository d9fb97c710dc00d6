package hll

import (
	"encoding/binary"
	"math/bits"
)

// Union accumulates the per-register maximum of several HyperLogLogs. The zero value is empty.
type Union struct {
	row   [rowSize + 2]byte // the dense registers, padded so that an 8-byte load may read past the end
	dense bool              // an input was dense
	added [64]int           // the change in the number of registers of each rank; valid unless dense is set
}

// Add adds one element to the union.
func (u *Union) Add(element []byte) {
	register, rank := Place(element)
	u.raise(uint(register), uint(rank))
}

// Merge adds a HyperLogLog to the union.
func (u *Union) Merge(b []byte) error {
	switch {
	case !Dense(b):
		return u.mergeSparse(b[header:])
	case !u.dense && u.added[0] == 0:
		copy(u.row[:], b[header:])
	default:
		mergeDense((*[rowSize]byte)(u.row[:]), (*[rowSize]byte)(b[header:]))
	}
	u.dense = true
	return nil
}

// mergeSparse decodes the runs itself, to avoid the call that eachRun makes for each of them.
func (u *Union) mergeSparse(runs []byte) error {
	next := uint(0) // the first register of the run
	for at := 0; at < len(runs); at++ {
		switch c := uint(runs[at]); {
		case c < longZeros:
			next += c + 1
		case c < value:
			if at++; at == len(runs) {
				return ErrCorrupt
			}
			next += c&63<<8 + uint(runs[at]) + 1
		default:
			end := next + c&3 + 1
			if end > registers {
				return ErrCorrupt
			}
			for ; next < end; next++ {
				u.raise(next, c>>2&31+1)
			}
		}
	}
	if next != registers {
		return ErrCorrupt
	}
	return nil
}

func (u *Union) raise(register, rank uint) {
	pair, shift := u.row[register*6/8:][:2], register*6%8
	v := uint(binary.LittleEndian.Uint16(pair))
	if old := v >> shift & 63; old < rank {
		binary.LittleEndian.PutUint16(pair, uint16(v+(rank-old)<<shift))
		u.added[old]--
		u.added[rank]++
	}
}

// Count estimates the cardinality of the union.
func (u *Union) Count() uint64 {
	if u.dense {
		return countDense(u.row[:rowSize])
	}
	ranks := u.added
	ranks[0] += registers
	return estimate(&ranks)
}

// Into merges the union into b, which must be empty or one of the union's inputs. The result is dense if
// any input was dense or if it would exceed sparseMax bytes. Like append, Into may reuse b.
func (u *Union) Into(b []byte, sparseMax int) (sum []byte, err error) {
	if !u.dense {
		if b, err = u.intoSparse(b, sparseMax); err != nil {
			return nil, err
		}
	}
	if u.dense || Dense(b) {
		b = append(b[:header], u.row[:rowSize]...)
		b[encodingOffset] = dense
	}
	Stale(b)
	return b, nil
}

// intoSparse raises the registers of b one by one, which gives the same runs as in Redis. It stops once b is dense.
func (u *Union) intoSparse(b []byte, sparseMax int) (sum []byte, err error) {
	var from runPos
	for first := 0; first < registers; first += wordBits / 6 {
		for word := binary.LittleEndian.Uint64(u.row[first*6/8:]) & wordMask; word != 0; {
			i := bits.TrailingZeros64(word) / 6
			if b, _, err = from.setSparse(b, first+i, uint8(word>>(6*i)&63), sparseMax); err != nil || Dense(b) {
				return b, err
			}
			word &^= 63 << (6 * i)
		}
	}
	return b, nil
}

// Registers returns the ranks of all registers.
func Registers(b []byte) ([]uint8, error) {
	b, err := ToDense(b)
	ranks := make([]uint8, registers)
	for i := range ranks {
		ranks[i] = getDense(b[header:], i)
	}
	return ranks, err
}
