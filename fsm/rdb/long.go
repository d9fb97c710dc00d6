package rdb

import (
	"encoding/binary"
	"slices"

	"github.com/raftkv/raftkv/fsm/workmem"
)

// LongStringPayload returns the payload of a chunked string as parts to concatenate. The parts may
// alias the chunks.
//
// It is much faster than StringPayload but may not match Redis byte for byte. It compresses each
// chunk separately, and only if samples shrink to a quarter, because LZF is slow on less
// compressible data.
func LongStringPayload(m *workmem.Meter, chunks [][]byte) (parts [][]byte) {
	size := totalLen(chunks)
	head, body := appendLength([]byte{formString}, uint64(size)), chunks
	const maxOverhead = 1 + 9 + footerSize
	if size+maxOverhead > MaxValue || shrinksWell(chunks) { // a payload above MaxValue must be compressed, or RESTORE would reject it
		if packed := compressChunks(m, chunks); totalLen(packed) < size {
			head = appendLength([]byte{formString, lenEncoded<<6 | codeLZF}, uint64(totalLen(packed)))
			head, body = appendLength(head, uint64(size)), packed
		}
	}
	version := binary.LittleEndian.AppendUint16(nil, Version)
	parts = slices.Concat([][]byte{head}, body, [][]byte{version})
	sum := uint64(0)
	for _, part := range parts {
		sum = updateChecksum(sum, part)
	}
	return append(parts, binary.LittleEndian.AppendUint64(nil, sum))
}

func totalLen(parts [][]byte) (n int) {
	for _, part := range parts {
		n += len(part)
	}
	return n
}

// shrinksWell reports whether evenly spaced samples compress to at most a quarter of their size.
func shrinksWell(chunks [][]byte) bool {
	const samples, sampleSize = 16, 16 << 10
	var picked [][]byte
	for i := range samples {
		chunk := chunks[i*len(chunks)/samples]
		picked = append(picked, chunk[:min(len(chunk), sampleSize)])
	}
	return totalLen(compressChunks(nil, picked)) <= totalLen(picked)/4
}

// compressChunks compresses each chunk separately. No back-reference crosses a chunk, so the
// concatenated results are valid LZF for the whole string.
func compressChunks(m *workmem.Meter, chunks [][]byte) (packed [][]byte) {
	var c compressor
	for _, chunk := range chunks {
		out := slices.Clone(c.compress(chunk))
		if out == nil {
			for run := range slices.Chunk(chunk, lzfLiteral) {
				out = append(append(out, byte(len(run)-1)), run...)
			}
		}
		if !m.Reserve(len(out)) {
			return nil
		}
		packed = append(packed, out)
	}
	return packed
}
