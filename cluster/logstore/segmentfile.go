package logstore

import (
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/raftkv/raftkv/cluster/keyring"
)

const (
	segmentMagic  = "raftkvLS"
	segmentFormat = 1
	// sealedFormat is the format of an encrypted segment. At segmentKeyOffset it has the length (4) of
	// its wrapped data key and that key. The header holds their checksum.
	sealedFormat     = 2
	segmentKeyOffset = 512
	// segmentStart is the offset of the first record. The header has the first page to itself.
	segmentStart      = 4096
	segmentHeaderSize = 256 // fits in one sector
	segmentUUIDOffset = 72  // offset of the cluster UUID in the header
	maxUUIDLen        = segmentHeaderSize - segmentUUIDOffset
	segmentAlign      = 64 << 10 // segment sizes are multiples of this
	segmentExt        = ".seg"
	zeroStep          = 1 << 20 // bytes zeroed between syncs
	// maxSegmentSize is the largest segment size. It keeps offsets well within 32 bits.
	maxSegmentSize = 3 << 30
)

// segment is one file of the log. It is created zero-filled at its full size and then written once,
// sequentially.
type segment struct {
	id   uint64 // consecutive; never reused
	path string
	file file
	size int64  // capacity, including the header
	seed uint32 // header checksum, which seeds record checksums; salted, so records from other files never validate
	key  dataKey

	// offsets[i] is the offset of entry base+i. Guarded by Segments.mu.
	base    uint64
	offsets []uint32
	end     int64 // offset just past the last record; guarded by Segments.mu
	// appends counts this process's appends to the segment. Guarded by Segments.writeMu.
	appends int64
}

// largeAppend is the append size above which new segments are not zero-filled. Zero-filling avoids
// a metadata update on each write to fallocated space, but for large appends it costs more than it
// saves.
const largeAppend = 256 << 10

// hadLargeAppends reports whether the segment's average append was large.
func (seg *segment) hadLargeAppends() bool {
	return seg.appends > 0 && seg.end/seg.appends >= largeAppend
}

// isStale reports whether the segment is not encrypted as a new one would be.
func (seg *segment) isStale(keys *keyring.Keyring) bool { return seg.key.under != keys.Primary() }

func segmentName(id uint64) string { return fmt.Sprintf("%016d%s", id, segmentExt) }

// segmentID parses a segment's file name.
func segmentID(name string) (uint64, bool) {
	digits, ok := strings.CutSuffix(name, segmentExt)
	if !ok || len(digits) != 16 {
		return 0, false
	}
	id, err := strconv.ParseUint(digits, 10, 64)
	return id, err == nil && id > 0
}

// identity names the cluster and the log that a file belongs to. It is recorded in every file of a
// log.
type identity struct {
	uuid string   // cluster UUID
	log  [16]byte // random log ID; detects files from another node of the same cluster
}

func encodeSegmentHeader(owner identity, id uint64, size int64, wrapped []byte) []byte {
	b := make([]byte, segmentHeaderSize)
	copy(b, segmentMagic)
	binary.LittleEndian.PutUint32(b[12:], segmentFormat)
	if wrapped != nil {
		binary.LittleEndian.PutUint32(b[12:], sealedFormat)
		binary.LittleEndian.PutUint32(b[68:], crc32.Checksum(encodeSegmentKey(wrapped), castagnoli))
	}
	binary.LittleEndian.PutUint64(b[16:], id)
	binary.LittleEndian.PutUint64(b[24:], uint64(size))
	copy(b[32:], owner.log[:])
	rand.Read(b[48:64])
	binary.LittleEndian.PutUint32(b[64:], uint32(len(owner.uuid)))
	copy(b[segmentUUIDOffset:], owner.uuid)
	binary.LittleEndian.PutUint32(b[8:], crc32.Checksum(b[12:], castagnoli))
	return b
}

func encodeSegmentKey(wrapped []byte) []byte {
	return append(binary.LittleEndian.AppendUint32(nil, uint32(len(wrapped))), wrapped...)
}

// readSegmentHeader reads and verifies a segment's first page. wrapped is nil unless the segment is
// encrypted.
func readSegmentHeader(f io.ReaderAt, path string) (h segmentHeader, wrapped []byte, err error) {
	page := make([]byte, segmentStart)
	if _, err := f.ReadAt(page, 0); err != nil {
		return h, nil, err
	}
	if h, err = parseSegmentHeader(page, path); err != nil || binary.LittleEndian.Uint32(page[12:]) != sealedFormat {
		return h, nil, err
	}
	key := page[segmentKeyOffset:]
	end := 4 + int64(binary.LittleEndian.Uint32(key))
	if end > int64(len(key)) || crc32.Checksum(key[:end], castagnoli) != binary.LittleEndian.Uint32(page[68:]) {
		return h, nil, damaged(path, "data key checksum mismatch")
	}
	return h, key[4:end], nil
}

type segmentHeader struct {
	id    uint64
	size  int64
	owner identity
	sum   uint32
}

// parseSegmentHeader decodes a header. path is only used in errors.
func parseSegmentHeader(b []byte, path string) (h segmentHeader, err error) {
	if len(b) < segmentHeaderSize || string(b[:8]) != segmentMagic {
		return h, damaged(path, "invalid magic number in header")
	}
	if f := binary.LittleEndian.Uint32(b[12:]); f != segmentFormat && f != sealedFormat && binary.LittleEndian.Uint32(b[8:]) == crc32.Checksum(b[12:segmentHeaderSize], castagnoli) {
		return h, unknownFormat(path, f, "1 or 2")
	}
	h.sum = binary.LittleEndian.Uint32(b[8:])
	n := binary.LittleEndian.Uint32(b[64:])
	if h.sum != crc32.Checksum(b[12:segmentHeaderSize], castagnoli) || n > maxUUIDLen {
		return h, damaged(path, "header checksum mismatch")
	}
	h.id = binary.LittleEndian.Uint64(b[16:])
	h.size = int64(binary.LittleEndian.Uint64(b[24:]))
	copy(h.owner.log[:], b[32:])
	h.owner.uuid = string(b[segmentUUIDOffset : segmentUUIDOffset+n])
	return h, nil
}

// check verifies that the header belongs to segment id of the given log.
func (h *segmentHeader) check(owner identity, id uint64, path string) error {
	switch {
	case h.owner.uuid != owner.uuid:
		return wrongCluster(path, h.owner.uuid, owner.uuid)
	case h.owner.log != owner.log:
		return misplaced(path, "was copied from the log of another node")
	case h.id != id:
		return damaged(path, fmt.Sprintf("header says segment %d, but file name says segment %d", h.id, id))
	case h.size < segmentStart || h.size > maxSegmentSize:
		return damaged(path, "invalid segment size in header")
	}
	return nil
}

// segmentSpec describes a segment to create.
type segmentSpec struct {
	id    uint64
	size  int64
	owner identity
	keys  *keyring.Keyring // nil for plaintext
	large bool             // only preallocate the space, without writing zeros
}

// createSegment atomically and durably creates a zero-filled segment, replacing any file of that name.
func createSegment(disk fileSystem, dir string, h segmentSpec) (_ *segment, err error) {
	seg := &segment{id: h.id, path: filepath.Join(dir, segmentName(h.id)), size: h.size, end: segmentStart}
	if seg.key, err = newDataKey(h.keys); err != nil {
		return nil, err
	}
	tmp := seg.path + tmpSuffix
	if seg.file, err = disk.create(tmp); err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, seg.file.Close(), ignoreNotExist(disk.remove(tmp)))
		}
	}()
	if err := seg.file.reserve(h.size); err != nil {
		return nil, err
	}
	if reserved, err := seg.file.Size(); err != nil || reserved < h.size || !h.large {
		if err := seg.file.fill(h.size); err != nil {
			return nil, err
		}
	}
	if h.keys != nil {
		if _, err := seg.file.WriteAt(encodeSegmentKey(seg.key.wrapped), segmentKeyOffset); err != nil {
			return nil, err
		}
	}
	if err := seg.writeHeader(h.owner); err != nil {
		return nil, err
	}
	if err := disk.rename(tmp, seg.path); err != nil {
		return nil, err
	}
	return seg, disk.syncDir(dir)
}

func (seg *segment) writeHeader(owner identity) error {
	head := encodeSegmentHeader(owner, seg.id, seg.size, seg.key.wrapped)
	seg.seed = binary.LittleEndian.Uint32(head[8:])
	if _, err := seg.file.WriteAt(head, 0); err != nil {
		return err
	}
	return seg.file.Sync()
}

// writeZeros overwrites the byte range [from, to) with zeros. It syncs after each step, because a backlog
// of dirty pages would delay the log's own syncs.
func writeZeros(f file, from, to int64) error {
	zeros := make([]byte, min(zeroStep, max(0, to-from)))
	for from < to {
		n := min(int64(len(zeros)), to-from)
		if _, err := f.WriteAt(zeros[:n], from); err != nil {
			return err
		}
		if err := f.Sync(); err != nil {
			return err
		}
		from += n
	}
	return nil
}

// grow enlarges an unused segment, updating the single-sector header last. indeterminate reports
// that the header write failed, leaving the file in an unknown state.
func (seg *segment) grow(owner identity, size int64) (err error, indeterminate bool) {
	if err := seg.file.reserve(size); err != nil {
		return err, false
	}
	if err := writeZeros(seg.file, seg.size, size); err != nil {
		return err, false
	}
	seg.size = size
	err = seg.writeHeader(owner)
	return err, err != nil
}

// trim drops the offsets of entries outside b.
func (seg *segment) trim(b bounds) {
	if len(seg.offsets) == 0 {
		return
	}
	if b.empty() || seg.base > b.last || seg.base+uint64(len(seg.offsets)) <= b.first {
		seg.offsets = nil
		return
	}
	if last := seg.base + uint64(len(seg.offsets)) - 1; last > b.last {
		seg.offsets = seg.offsets[:b.last-seg.base+1]
	}
	if seg.base < b.first {
		seg.offsets = seg.offsets[b.first-seg.base:]
		seg.base = b.first
	}
}

// addOffset records the offset of the segment's next entry.
func (seg *segment) addOffset(index uint64, at uint32) {
	if len(seg.offsets) == 0 {
		seg.base = index
	}
	seg.offsets = append(seg.offsets, at)
}

// holds reports whether the segment contains the given entry.
func (seg *segment) holds(index uint64) bool {
	return index >= seg.base && index-seg.base < uint64(len(seg.offsets))
}

// bounds holds the first and last index of a log. Both are 0 if it is empty.
type bounds struct{ first, last uint64 }

func (b bounds) empty() bool { return b.last == 0 }

// without returns the bounds that remain after deleting entries min through max.
func (b bounds) without(min, max uint64) (bounds, error) {
	switch {
	case b.empty() || min > max || max < b.first || min > b.last:
		return b, nil
	case min <= b.first && max >= b.last:
		return bounds{}, nil
	case min <= b.first:
		return bounds{max + 1, b.last}, nil
	case max >= b.last:
		return bounds{b.first, min - 1}, nil
	}
	return b, fmt.Errorf("cannot delete entries %d to %d from the middle of the log (entries %d to %d)", min, max, b.first, b.last)
}

// within reports whether b is a valid result of deleting entries from a log whose bounds were
// before.
func (b bounds) within(before bounds) bool {
	return b.empty() && b.first == 0 || !b.empty() && b.first >= before.first && b.last <= before.last && b.first <= b.last && b.first > 0
}

func ignoreNotExist(err error) error {
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	return err
}

func newIdentity(uuid string) identity {
	owner := identity{uuid: uuid}
	rand.Read(owner.log[:])
	return owner
}
