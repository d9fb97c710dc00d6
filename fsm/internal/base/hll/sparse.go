package hll

import (
	"slices"
	"strconv"
)

// A sparse HyperLogLog is a sequence of runs of equal registers:
//
//	00xxxxxx           x+1 zeros
//	01xxxxxx xxxxxxxx  x+1 zeros
//	1vvvvvxx           x+1 registers of rank v+1
const (
	longZeros    = 0x40
	value        = 0x80
	maxZeros     = 64 // in the one-byte form
	maxValues    = 4
	maxMergeRuns = 5 // runs examined for merging after a change
)

type run struct {
	size   int // in bytes
	length int // in registers
	rank   uint8
}

// runAt decodes the run at offset at. ok is false if it is truncated.
func runAt(b []byte, at int) (r run, ok bool) {
	switch c := b[at]; {
	case c&value != 0:
		return run{1, int(c&3) + 1, c>>2&31 + 1}, true
	case c&longZeros == 0:
		return run{1, int(c) + 1, 0}, true
	case at+1 < len(b):
		return run{2, int(c&63)<<8 + int(b[at+1]) + 1, 0}, true
	}
	return run{}, false
}

// append writes the run in its shortest form.
func (r run) append(b []byte) []byte {
	switch {
	case r.length == 0:
		return b
	case r.rank > 0:
		return append(b, value|(r.rank-1)<<2|uint8(r.length-1))
	}
	return appendZeros(b, r.length)
}

func appendZeros(b []byte, length int) []byte {
	if length <= maxZeros {
		return append(b, uint8(length-1))
	}
	return append(b, longZeros|uint8((length-1)>>8), uint8(length-1))
}

// eachRun calls fn for each run. It returns ErrCorrupt if the runs are malformed.
func eachRun(b []byte, fn func(first, length int, rank uint8)) error {
	first := 0
	for at := header; at < len(b); {
		r, ok := runAt(b, at)
		if !ok || first+r.length > registers {
			return ErrCorrupt
		}
		fn(first, r.length, r.rank)
		at, first = at+r.size, first+r.length
	}
	if first != registers {
		return ErrCorrupt
	}
	return nil
}

// Decode formats the runs for PFDEBUG DECODE.
func Decode(b []byte) (string, error) {
	var text []byte
	at := header
	err := eachRun(b, func(_ int, length int, rank uint8) {
		r, _ := runAt(b, at)
		switch {
		case rank > 0:
			text = append(text, "v:"...)
			text = append(strconv.AppendInt(text, int64(rank), 10), ',')
		case r.size == 2:
			text = append(text, "Z:"...)
		default:
			text = append(text, "z:"...)
		}
		text = append(strconv.AppendInt(text, int64(length), 10), ' ')
		at += r.size
	})
	return string(text[:max(len(text)-1, 0)]), err
}

// runPos locates a run by its offset (0 for the first run) and first register. Resuming from the
// previous runPos speeds up setting registers in order.
type runPos struct{ at, first int }

// setSparse raises a register to rank and reports whether it changed.
func setSparse(b []byte, register int, rank uint8, sparseMax int) ([]byte, bool, error) {
	var from runPos
	return from.setSparse(b, register, rank, sparseMax)
}

// setSparse is like the package-level setSparse, but starts its search at the receiver's position
// and advances that position. register must not precede it.
func (from *runPos) setSparse(b []byte, register int, rank uint8, sparseMax int) ([]byte, bool, error) {
	if rank > MaxSparseRank {
		return promote(b, register, rank)
	}
	here, before, ok := from.seek(b, register)
	if !ok {
		return nil, false, ErrCorrupt
	}
	r, _ := runAt(b, here.at)
	if r.rank >= rank {
		return b, false, nil
	}
	var buf [8]byte
	split := run{length: register - here.first, rank: r.rank}.append(buf[:0])
	split = run{length: 1, rank: rank}.append(split)
	split = run{length: here.first + r.length - 1 - register, rank: r.rank}.append(split)
	if longer := len(split) - r.size; longer > 0 && len(b)+longer > sparseMax {
		return promote(b, register, rank)
	}
	b = slices.Replace(b, here.at, here.at+r.size, split...)
	return mergeRuns(b, before.at), true, nil
}

// seek returns the run that holds register and the run before it, searching forward from the
// receiver's position. It leaves the receiver two runs before the result. ok is false if no run
// holds the register.
func (from *runPos) seek(b []byte, register int) (here, before runPos, ok bool) {
	here = runPos{max(from.at, header), from.first}
	before = here
	for here.at < len(b) {
		next := runPos{here.at + 1, here.first + 1}
		switch c := b[here.at]; {
		case c&value != 0:
			next.first += int(c & 3)
		case c&longZeros == 0:
			next.first += int(c)
		case next.at < len(b):
			next.first += int(c&63)<<8 + int(b[next.at])
			next.at++
		default:
			return here, before, false
		}
		if register < next.first {
			return here, before, true
		}
		*from, before, here = before, here, next
	}
	return here, before, false
}

// mergeRuns merges adjacent runs of equal rank. Like Redis, it examines at most maxMergeRuns runs,
// starting at the given offset.
func mergeRuns(b []byte, at int) []byte {
	for left := maxMergeRuns; at < len(b) && left > 0; left-- {
		r, _ := runAt(b, at)
		if r.rank > 0 && at+1 < len(b) {
			next, _ := runAt(b, at+1)
			if next.rank == r.rank && r.length+next.length <= maxValues {
				b[at+1] = value | (r.rank-1)<<2 | uint8(r.length+next.length-1)
				b = slices.Delete(b, at, at+1)
				continue // the merged run may merge again
			}
		}
		at += r.size
	}
	return b
}

// promote converts b to dense and raises a register.
func promote(b []byte, register int, rank uint8) ([]byte, bool, error) {
	b, err := ToDense(b)
	if err != nil {
		return nil, false, err
	}
	return b, setDense(b[header:], register, rank), nil
}
