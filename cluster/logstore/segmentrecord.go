package logstore

import (
	"crypto/cipher"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"time"

	"github.com/hashicorp/raft"
)

// A record is a header, the entry's data and extensions, and zero padding to a multiple of
// recordAlign. Integers are little-endian.
const (
	recordHeaderSize = 56
	recordAlign      = 8
)

// Record kinds. Zero is invalid because unwritten space reads as zeros.
const (
	// recordEntry holds a log entry.
	recordEntry = 1
	// recordBounds holds the log's new first and last index. It deletes all previously written
	// entries outside that range.
	recordBounds = 2
	// recordLink starts a segment. It holds the log's bounds and the end offset of the previous
	// segment.
	recordLink = 3
)

// flagLast marks the last record of an append. An append without it is incomplete.
const flagLast = 1

// record is a decoded record header. Its checksum is seeded with the segment header's checksum and
// covers the record's offset, so a record is valid only where it was written. It also covers the
// checksums of the body and of the previous record, so a chain of valid headers proves both content
// and order.
type record struct {
	sum         uint32
	bodySum     uint32 // covers data, extensions and padding
	prev        uint32 // sum of the previous record, across segments; 0 for the log's first record
	at          uint32 // offset of this record in the segment
	batchOffset uint32 // offset of the first record of the same append
	dataLen     uint32
	extLen      uint32
	kind        uint8
	logType     uint8
	flags       uint8
	index       uint64 // entry index; in a bounds or link record, the log's first index
	term        uint64 // entry term; in a bounds or link record, the log's last index
	appended    int64  // AppendedAt in Unix nanoseconds, or 0; for a link, the previous segment's end offset
}

// size returns the record's encoded size, including header and padding.
func (r *record) size() int64 { return recordSize(int64(r.dataLen), int64(r.extLen)) }

func recordSize(data, ext int64) int64 {
	return (recordHeaderSize + data + ext + recordAlign - 1) &^ (recordAlign - 1)
}

// logSize returns the encoded size of an entry.
func logSize(log *raft.Log) int64 {
	return recordSize(int64(len(log.Data)), int64(len(log.Extensions)))
}

// put encodes the header into b and sets r.sum. seed is the segment's checksum seed.
func (r *record) put(b []byte, seed uint32) {
	_ = b[recordHeaderSize-1]
	binary.LittleEndian.PutUint32(b[4:], r.bodySum)
	binary.LittleEndian.PutUint32(b[8:], r.prev)
	binary.LittleEndian.PutUint32(b[12:], r.at)
	binary.LittleEndian.PutUint32(b[16:], r.batchOffset)
	binary.LittleEndian.PutUint32(b[20:], r.dataLen)
	binary.LittleEndian.PutUint32(b[24:], r.extLen)
	b[28], b[29], b[30], b[31] = r.kind, r.logType, r.flags, 0
	binary.LittleEndian.PutUint64(b[32:], r.index)
	binary.LittleEndian.PutUint64(b[40:], r.term)
	binary.LittleEndian.PutUint64(b[48:], uint64(r.appended))
	r.sum = crc32.Update(seed, castagnoli, b[4:recordHeaderSize])
	binary.LittleEndian.PutUint32(b, r.sum)
}

// parseHeader decodes and validates the header of the record at offset at, which must end at or
// before limit.
func parseHeader(b []byte, at, limit int64, seed uint32) (r record, ok bool) {
	if len(b) < recordHeaderSize || int64(binary.LittleEndian.Uint32(b[12:])) != at {
		return r, false
	}
	r = record{
		sum:         binary.LittleEndian.Uint32(b),
		bodySum:     binary.LittleEndian.Uint32(b[4:]),
		prev:        binary.LittleEndian.Uint32(b[8:]),
		at:          binary.LittleEndian.Uint32(b[12:]),
		batchOffset: binary.LittleEndian.Uint32(b[16:]),
		dataLen:     binary.LittleEndian.Uint32(b[20:]),
		extLen:      binary.LittleEndian.Uint32(b[24:]),
		kind:        b[28],
		logType:     b[29],
		flags:       b[30],
		index:       binary.LittleEndian.Uint64(b[32:]),
		term:        binary.LittleEndian.Uint64(b[40:]),
		appended:    int64(binary.LittleEndian.Uint64(b[48:])),
	}
	ok = r.kind >= recordEntry && r.kind <= recordLink && b[31] == 0 && at+r.size() <= limit &&
		r.sum == crc32.Update(seed, castagnoli, b[4:recordHeaderSize])
	return r, ok
}

// validBody reports whether the body of the encoded record b matches its checksum.
func (r *record) validBody(b []byte) bool {
	return crc32.Checksum(b[recordHeaderSize:r.size()], castagnoli) == r.bodySum
}

// entry decodes the log entry in the encoded record b. The result aliases b.
func (r *record) entry(b []byte) raft.Log {
	log := raft.Log{Index: r.index, Term: r.term, Type: raft.LogType(r.logType)}
	at := int64(recordHeaderSize)
	if n := int64(r.dataLen); n > 0 {
		log.Data = b[at : at+n : at+n]
		at += n
	}
	if n := int64(r.extLen); n > 0 {
		log.Extensions = b[at : at+n : at+n]
	}
	if r.appended != 0 {
		log.AppendedAt = time.Unix(0, r.appended)
	}
	return log
}

// decodeRecord decodes and verifies the entry at the start of b.
func decodeRecord(b []byte, at, index uint64, seg *segment) (raft.Log, error) {
	r, ok := parseHeader(b, int64(at), int64(at)+int64(len(b)), seg.seed)
	switch {
	case !ok:
		return raft.Log{}, errors.New("header checksum mismatch")
	case r.kind != recordEntry || r.index != index:
		return raft.Log{}, errors.New("unexpected record at the entry's offset")
	case !r.validBody(b):
		return raft.Log{}, errors.New("checksum mismatch")
	case seg.key.aead != nil:
		return new(unsealer).entry(&seg.key, &r, b)
	}
	return r.entry(b), nil
}

// encoder builds the records of one append in memory.
type encoder struct {
	seed        uint32 // the segment's checksum seed
	batchOffset uint32 // segment offset of the append
	prev        uint32 // checksum of the last record
	buf         []byte
	last        int    // offset of the last record in buf
	head        record // header of the last record

	aead    cipher.AEAD // the segment's cipher; nil for plaintext
	binding binding     // a field, because a local variable would escape
}

// reset starts a new append of the given size.
func (e *encoder) reset(seg *segment, prev uint32, size int64) {
	e.seed, e.batchOffset, e.prev, e.buf = seg.seed, uint32(seg.end), prev, seg.file.buffer(seg.end, int(size))
	e.aead = seg.key.aead
}

// at returns the segment offset of the next record.
func (e *encoder) at() uint32 { return e.batchOffset + uint32(len(e.buf)) }

// add appends a record, filling in the header's lengths, offsets and checksums.
func (e *encoder) add(head record, data, ext []byte) {
	head.dataLen, head.extLen = uint32(len(data)), uint32(len(ext))
	e.startRecord(&head)
	head.bodySum = 0
	for len(data) > copyStep {
		head.bodySum = e.addSummed(head.bodySum, data[:copyStep])
		data = data[copyStep:]
	}
	rest := len(e.buf)
	e.buf = append(append(e.buf, data...), ext...)
	e.pad()
	head.bodySum = crc32.Update(head.bodySum, castagnoli, e.buf[rest:])
	e.endRecord(head)
}

// startRecord sets the header's position, reserves its space, and returns the body's offset in buf.
func (e *encoder) startRecord(head *record) int {
	head.at, head.batchOffset, head.prev = e.at(), e.batchOffset, e.prev
	e.last = len(e.buf)
	e.buf = append(e.buf, make([]byte, recordHeaderSize)...)
	return len(e.buf)
}

func (e *encoder) pad() {
	for len(e.buf)%recordAlign != 0 {
		e.buf = append(e.buf, 0)
	}
}

// endRecord encodes the header of the record that startRecord began.
func (e *encoder) endRecord(head record) {
	head.put(e.buf[e.last:], e.seed)
	e.head, e.prev = head, head.sum
}

// copyStep is how much of an entry is copied at a time, so that the checksum finds the bytes in the
// CPU cache and the goroutine stays preemptible.
const copyStep = 96 << 10

// addSummed appends b and returns sum updated with it.
func (e *encoder) addSummed(sum uint32, b []byte) uint32 {
	e.buf = append(e.buf, b...)
	return crc32.Update(sum, castagnoli, b)
}

func (e *encoder) addLog(log *raft.Log) {
	head := record{kind: recordEntry, logType: uint8(log.Type), index: log.Index, term: log.Term}
	if !log.AppendedAt.IsZero() {
		head.appended = log.AppendedAt.UnixNano()
	}
	if e.aead != nil {
		e.addSealed(head, log.Data, log.Extensions)
	} else {
		e.add(head, log.Data, log.Extensions)
	}
}

func (e *encoder) addBounds(b bounds) {
	e.add(record{kind: recordBounds, index: b.first, term: b.last}, nil, nil)
}

// addLink appends a segment's first record. prevEnd is the previous segment's end offset.
func (e *encoder) addLink(b bounds, prevEnd int64) {
	e.add(record{kind: recordLink, index: b.first, term: b.last, appended: prevEnd}, nil, nil)
}

// finish sets flagLast on the last record and returns the encoded append.
func (e *encoder) finish() []byte {
	e.head.flags |= flagLast
	e.head.put(e.buf[e.last:], e.seed)
	e.prev = e.head.sum
	return e.buf
}
