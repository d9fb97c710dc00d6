package rdb

import (
	"encoding/binary"
	"slices"
)

// StreamModulePayload is like ModulePayload, but passes the payload to emit in chunks instead of holding it.
func StreamModulePayload(t ModuleType, write func(ModuleWriter), emit func(chunk []byte)) {
	f := &File{out: emitter(emit)}
	f.w = writer{b: []byte{formModule}, file: f}
	f.w.module(t, write)
	f.w.b = binary.LittleEndian.AppendUint16(f.w.b, Version)
	f.w.b = binary.LittleEndian.AppendUint64(f.w.b, updateChecksum(f.sum, f.w.b))
	f.flush()
}

type emitter func(chunk []byte)

func (emit emitter) Write(b []byte) (int, error) {
	emit(b)
	return len(b), nil
}

// Parts writes the concatenation of parts as one string. A long string is neither joined nor compressed.
func (m ModuleWriter) Parts(parts [][]byte) {
	size := totalLen(parts)
	if size <= longString {
		m.Bytes(slices.Concat(parts...))
		return
	}
	m.Chunks(size, func(write func([]byte)) {
		for _, part := range parts {
			write(part)
		}
	})
}

// Chunks writes the chunks that each yields, which must total size bytes, as one uncompressed string.
func (m ModuleWriter) Chunks(size int, each func(func(chunk []byte))) {
	if !m.begin(moduleString) || m.w.file == nil && !m.w.reserve(size) {
		return
	}
	m.w.length(uint64(size))
	each(func(chunk []byte) {
		if m.w.file != nil {
			m.w.file.raw(chunk)
		} else {
			m.w.append(chunk)
		}
	})
}

// UnpackedLen returns the total length that the value's strings claim to have, and the number of its fields, without
// decompressing anything. It stops at the first invalid field.
func (v *ModuleValue) UnpackedLen() (bytes, fields int) {
	r := reader{rest: v.fields}
	for ; !r.bad && bytes <= partBudget; fields++ {
		switch r.length() {
		case moduleSigned, moduleUnsigned:
			r.length()
		case moduleFloat:
			r.take(4)
		case moduleDouble:
			r.take(8)
		case moduleString:
			bytes += r.skipString()
		default:
			return bytes, fields
		}
	}
	return bytes, fields
}

// skipString skips a string, and returns an upper bound on its length.
func (r *reader) skipString() int {
	n, encoded := r.lengthOrEncoding()
	switch {
	case !encoded:
		return len(r.take(n))
	case n == codeLZF:
		packed, size := r.length(), r.length()
		return int(min(size, uint64(len(r.take(packed)))*lzfMaxRatio))
	case n <= codeInt32:
		r.take(1 << n)
		return len("-2147483648")
	}
	r.bad = true
	return 0
}
