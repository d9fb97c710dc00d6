package snapshot

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"

	"github.com/klauspost/compress/s2"
)

// frame is a chunk as stored, with a verified checksum.
type frame struct {
	tag, flags byte
	payload    []byte // may be compressed
	end        int64  // offset of the next chunk
}

// frameReader splits a stream into chunks. It must not be used after an error.
type frameReader struct {
	r      *bufio.Reader // small, so that long payloads are read without an extra copy
	head   [chunkHeaderSize]byte
	crc    uint32
	offset int64
	thin   bool // see thin.go
	open   bool // the previous chunk was not the last of its section

	plain   int64               // the size of all payloads so far, after decompression
	reserve func(n int64) error // see loader.reserve; may be nil
}

// readFrames reads the magic and the format number.
func readFrames(r io.Reader) (*frameReader, error) {
	f := &frameReader{r: bufio.NewReader(r)}
	var head [len(magic) + 2]byte
	if err := f.read(head[:]); err != nil {
		return nil, err
	}
	if string(head[:len(magic)]) != magic {
		return nil, corruptAt(f.offset, "not a RaftKV snapshot")
	}
	format := binary.LittleEndian.Uint16(head[len(magic):])
	if f.thin = format == thinFormat; format != Format && !f.thin {
		return nil, fmt.Errorf("%w: format %d, but this binary supports %d", ErrVersion, format, Format)
	}
	f.crc = crc32.Update(0, castagnoli, head[:])
	return f, nil
}

// next reads a chunk into to, reusing its payload buffer.
func (f *frameReader) next(to *frame) error {
	section := f.head[0]
	if err := f.read(f.head[:]); err != nil {
		return err
	}
	size := binary.LittleEndian.Uint32(f.head[2:])
	if size > maxPayload {
		return corruptAt(f.offset, "chunk too large")
	}
	if cap(to.payload) < int(size)+4 {
		to.payload = make([]byte, max(size, min(2*size, chunkPayload))+4)
	}
	body := to.payload[:size+4]
	if err := f.read(body); err != nil {
		return err
	}
	f.crc = crc32.Update(crc32.Update(f.crc, castagnoli, f.head[:]), castagnoli, body[:size])
	*to = frame{tag: f.head[0], flags: f.head[1], payload: body[:size], end: f.offset}
	switch {
	case binary.LittleEndian.Uint32(body[size:]) != f.crc:
		return corruptAt(f.offset, "checksum mismatch")
	case to.flags&^knownFlags != 0:
		return fmt.Errorf("%w: unknown flags %#x", ErrVersion, to.flags&^knownFlags)
	case f.open && to.tag != section:
		return corruptAt(f.offset, "truncated section")
	}
	f.open = to.flags&flagLast == 0
	return f.count(to)
}

// count adds a chunk to f.plain, and reserves memory each time f.plain crosses a multiple of stepBytes. The chunks of
// all sections pass through here.
func (f *frameReader) count(chunk *frame) error {
	before, size := f.plain, len(chunk.payload)
	if chunk.flags&flagCompressed != 0 {
		size, _ = s2.DecodedLen(chunk.payload) // decompress reports the error
	}
	if f.plain += int64(size); f.reserve == nil || f.plain/stepBytes == before/stepBytes {
		return nil
	}
	return f.reserve(0)
}

// skipAll discards the remaining chunks, and returns the final value of f.plain.
func (f *frameReader) skipAll() int64 {
	f.reserve = nil
	for chunk := new(frame); f.next(chunk) == nil; {
	}
	return f.plain
}

// expectEOF returns an error if data follows.
func (f *frameReader) expectEOF() error {
	switch _, err := f.r.ReadByte(); {
	case err == nil:
		return corruptAt(f.offset, "trailing data after the end marker")
	case !errors.Is(err, io.EOF):
		return fmt.Errorf("read snapshot: %w", err)
	}
	return nil
}

// read fills b.
func (f *frameReader) read(b []byte) error {
	n, err := io.ReadFull(f.r, b)
	f.offset += int64(n)
	switch {
	case err == nil:
		return nil
	case errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF):
		return corruptAt(f.offset, "unexpected end of data")
	}
	return fmt.Errorf("read snapshot: %w", err)
}
