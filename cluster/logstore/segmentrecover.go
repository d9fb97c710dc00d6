package logstore

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/keyring"
)

// recovery scans the segments from oldest to newest to rebuild the index, find the end of the log
// and detect corruption. Only repair writes to disk.
type recovery struct {
	disk     fileSystem
	dir      string
	keys     *keyring.Keyring
	marker   *tailMarker
	writable bool // open files for writing

	segs        []*segment // contiguous, oldest first
	garbage     []string   // temporary files and obsolete segments to remove
	used        int        // segs[:used] contain records; the rest are spares
	bounds      bounds
	firstKnown  uint64     // lowest index whose offset is known
	at          position   // end of the last complete append
	batchOffset int64      // segment offset of the last complete append
	torn        []*segment // segments that end in a torn append
	sawMarker   bool       // an append matching the tail marker was found

	nonCommands map[uint64]bool // see Segments.NonCommands

	buf      []byte
	staged   []record // records of the append being read
	unsealer unsealer
}

// read reads and verifies the whole log.
func (r *recovery) read() error {
	ids, err := r.list()
	if err != nil {
		return err
	}
	for _, id := range ids {
		seg, err := r.openSegment(id)
		if err != nil {
			return err
		}
		r.segs = append(r.segs, seg)
		if err := r.scanSegment(seg); err != nil {
			return err
		}
	}
	return r.checkOldest()
}

// list returns the newest contiguous run of segment IDs. Segments before a gap are obsolete: a
// crash interrupted their deletion.
func (r *recovery) list() ([]uint64, error) {
	names, err := r.disk.list(r.dir)
	if err != nil {
		return nil, err
	}
	var ids []uint64
	for _, name := range names {
		if id, ok := segmentID(name); ok {
			ids = append(ids, id)
		} else if strings.HasSuffix(name, tmpSuffix) {
			r.garbage = append(r.garbage, filepath.Join(r.dir, name))
		}
	}
	slices.Sort(ids)
	if newest := r.marker.newest; len(ids) == 0 || ids[len(ids)-1] < newest {
		return nil, missing(filepath.Join(r.dir, segmentName(newest)))
	}
	from := len(ids) - 1
	for from > 0 && ids[from-1] == ids[from]-1 {
		from--
	}
	for _, id := range ids[:from] {
		r.garbage = append(r.garbage, filepath.Join(r.dir, segmentName(id)))
	}
	return ids[from:], nil
}

func (r *recovery) openSegment(id uint64) (*segment, error) {
	seg := &segment{id: id, path: filepath.Join(r.dir, segmentName(id)), end: segmentStart}
	if err := r.awaitWrites(seg.path); err != nil {
		return nil, err
	}
	f, err := r.disk.open(seg.path, r.writable)
	if err != nil {
		return nil, err
	}
	seg.file = f
	if err := r.loadHeader(seg); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return seg, nil
}

// awaitWrites waits for a previous process's in-flight writes to the segment, which could otherwise
// overwrite ours. It returns ErrInUse on timeout.
func (r *recovery) awaitWrites(path string) error {
	if !r.writable {
		return nil
	}
	f, err := r.disk.open(path, true)
	if err != nil {
		return err
	}
	return errors.Join(r.disk.lock(f, path, false), f.Close())
}

func (r *recovery) loadHeader(seg *segment) error {
	size, err := seg.file.Size()
	if err != nil {
		return err
	}
	if size < segmentStart {
		return damaged(seg.path, fmt.Sprintf("file truncated to %d bytes", size))
	}
	h, wrapped, err := readSegmentHeader(seg.file, seg.path)
	if err == nil {
		err = h.check(r.marker.owner, seg.id, seg.path)
	}
	if err != nil {
		return err
	}
	if size < h.size {
		return damaged(seg.path, fmt.Sprintf("file truncated: %d bytes, expected %d", size, h.size))
	}
	seg.size, seg.seed = h.size, h.sum
	seg.key, err = openDataKey(r.keys, wrapped, seg.path)
	return err
}

// load reads the whole segment into a reused buffer.
func (r *recovery) load(seg *segment) ([]byte, error) {
	if int64(cap(r.buf)) < seg.size {
		r.buf = make([]byte, seg.size)
	}
	b := r.buf[:seg.size]
	if _, err := io.ReadFull(io.NewSectionReader(seg.file, 0, seg.size), b); err != nil {
		return nil, fmt.Errorf("%s: %w", seg.path, stripPath(err))
	}
	return b, nil
}

// isBlank reports whether only zeros follow a segment's header. It needs little memory, unlike load.
func isBlank(seg *segment) (bool, error) {
	buf := make([]byte, 64<<10)
	rest := io.NewSectionReader(seg.file, segmentStart, seg.size-segmentStart)
	for left := rest.Size(); left > 0; left -= int64(len(buf)) {
		part := buf[:min(left, int64(len(buf)))]
		if _, err := io.ReadFull(rest, part); err != nil {
			return false, fmt.Errorf("%s: %w", seg.path, stripPath(err))
		}
		if !allZero(part) {
			return false, nil
		}
	}
	return true, nil
}

func allZero(b []byte) bool { return bytes.Count(b, []byte{0}) == len(b) }

// scanSegment applies a segment's complete appends and checks the remainder.
func (r *recovery) scanSegment(seg *segment) error {
	if !r.awaitsMarker(seg) {
		if blank, err := isBlank(seg); blank || err != nil {
			return err
		}
	}
	b, err := r.load(seg)
	if err != nil {
		return err
	}
	r.staged = r.staged[:0]
	reason := errNoRecord
	for pos := seg.end; pos < seg.size; {
		h, ok := parseHeader(b[pos:], pos, seg.size, seg.seed)
		if !ok || int64(h.batchOffset) != seg.end {
			break
		}
		if err := r.checkChain(seg, &h); err != nil {
			return err
		}
		if !h.validBody(b[pos:]) {
			reason = errBodyChecksum
			break
		}
		if err := r.authenticate(seg, h, b[pos:]); err != nil {
			return err
		}
		r.staged = append(r.staged, h)
		pos += h.size()
		if h.flags&flagLast != 0 {
			if err := r.commitStaged(seg, pos); err != nil {
				return err
			}
		}
	}
	return r.checkRemainder(b, seg, reason)
}

var (
	errNoRecord     = errors.New("no valid record at the entry's offset")
	errBodyChecksum = errors.New("checksum mismatch")
)

// authenticate verifies that an encrypted entry, whose checksums match, can be decrypted.
func (r *recovery) authenticate(seg *segment, h record, b []byte) error {
	if h.kind != recordEntry || seg.key.aead == nil {
		return nil
	}
	if _, err := r.unsealer.entry(&seg.key, &h, b); err != nil {
		return &EntryError{seg.path, h.index, err.Error()}
	}
	return nil
}

// checkChain verifies that h links to the preceding record. An append starts only after the
// previous append is durable, so a mismatch is corruption and not a torn write.
func (r *recovery) checkChain(seg *segment, h *record) error {
	first := h.at == segmentStart
	prev := r.at.sum
	if n := len(r.staged); n > 0 {
		prev = r.staged[n-1].sum
	}
	switch {
	case (h.kind == recordLink) != first:
		return r.entryError(seg, errors.New("missing or misplaced segment link record"))
	case first && seg == r.segs[0]:
		return nil // earlier segments were compacted; see checkOldest
	case first:
		prevSeg, b := r.segs[len(r.segs)-2], bounds{h.index, h.term}
		if h.prev != prev || b != r.bounds || h.appended != prevSeg.end || r.used != len(r.segs)-1 {
			return damaged(prevSeg.path, fmt.Sprintf("segment ends with entry %d at byte %d, but the next segment expects entry %d at byte %d",
				r.bounds.last, prevSeg.end, b.last, h.appended))
		}
	case h.prev != prev:
		return r.entryError(seg, errors.New("checksum chain broken: the previous record was modified"))
	}
	return nil
}

// commitStaged applies the staged records, a complete append that ends at offset end.
func (r *recovery) commitStaged(seg *segment, end int64) error {
	for i := range r.staged {
		if err := r.apply(seg, &r.staged[i]); err != nil {
			return err
		}
	}
	r.batchOffset, seg.end = seg.end, end
	r.used = len(r.segs)
	r.at = position{seg.id, end, r.staged[len(r.staged)-1].sum, r.bounds.last}
	if marker := r.marker.at; marker.segment == seg.id && marker.end == end && marker.sum == r.at.sum {
		r.sawMarker = true
	}
	r.staged = r.staged[:0]
	return nil
}

func (r *recovery) apply(seg *segment, h *record) error {
	b := bounds{h.index, h.term}
	switch h.kind {
	case recordLink:
		if seg == r.segs[0] {
			r.bounds, r.firstKnown = b, b.last+1
		}
		return nil
	case recordBounds:
		if !b.within(r.bounds) {
			return damaged(seg.path, fmt.Sprintf("invalid bounds %d to %d at byte %d", b.first, b.last, h.at))
		}
		r.bounds = b
		r.firstKnown = min(r.firstKnown, b.last+1)
		for _, s := range r.segs {
			s.trim(b)
		}
		return nil
	}
	switch {
	case r.bounds.empty():
		r.bounds = bounds{h.index, h.index}
		r.firstKnown = h.index
	case h.index == r.bounds.last+1:
		r.bounds.last++
	default:
		return damaged(seg.path, fmt.Sprintf("non-consecutive entry %d after entry %d", h.index, r.bounds.last))
	}
	if raft.LogType(h.logType) != raft.LogCommand {
		r.nonCommands[h.index] = true
	}
	seg.addOffset(h.index, h.at)
	return nil
}

// checkRemainder examines the bytes after a segment's last complete append. Non-zero bytes are
// normally a torn, unacknowledged append. If a later append or the tail marker proves that the
// append was acknowledged, the log is corrupt, and reason becomes the cause in the returned error.
func (r *recovery) checkRemainder(b []byte, seg *segment, reason error) error {
	if r.awaitsMarker(seg) {
		return r.entryError(seg, reason)
	}
	if allZero(b[seg.end:]) {
		return nil
	}
	if r.hasLaterAppend(b, seg) {
		return r.entryError(seg, reason)
	}
	r.torn = append(r.torn, seg)
	return nil
}

// awaitsMarker reports whether the tail marker names an append in seg that has not been found.
func (r *recovery) awaitsMarker(seg *segment) bool {
	return r.marker.at.segment == seg.id && !r.sawMarker
}

// hasLaterAppend reports whether a valid record of another append follows the incomplete append.
func (r *recovery) hasLaterAppend(b []byte, seg *segment) bool {
	for pos := seg.end; pos+recordHeaderSize <= seg.size; pos += recordAlign {
		if int64(binary.LittleEndian.Uint32(b[pos+12:])) != pos {
			continue
		}
		if h, ok := parseHeader(b[pos:], pos, seg.size, seg.seed); ok && int64(h.batchOffset) != seg.end {
			return true
		}
	}
	return false
}

// entryError returns an error that blames the first entry after the last valid one.
func (r *recovery) entryError(seg *segment, reason error) error {
	return &EntryError{seg.path, r.bounds.last + 1, reason.Error()}
}

// checkOldest verifies that no segment is missing at the start of the log.
func (r *recovery) checkOldest() error {
	oldest := r.segs[0]
	switch {
	case r.used == 0 && oldest.id > 1:
		return missing(filepath.Join(r.dir, segmentName(oldest.id-1)))
	case !r.bounds.empty() && r.bounds.first < r.firstKnown:
		return missing(filepath.Join(r.dir, segmentName(oldest.id-1)))
	}
	return nil
}

// repair erases torn appends and makes everything that was read durable, since it may have come
// from the page cache.
func (r *recovery) repair() error {
	for _, seg := range r.torn {
		if seg.id < r.at.segment {
			continue // the log continues in a later segment, so this one is never written again
		}
		if err := r.zeroTail(seg); err != nil {
			return err
		}
	}
	if err := r.rewriteLastAppend(); err != nil {
		return err
	}
	// Sync the spare segments: an earlier recovery may have zeroed one of them and been killed
	// before syncing. The erased records must not reappear after more has been appended to the
	// previous segment.
	for _, seg := range r.segs[r.used:] {
		if err := seg.file.Sync(); err != nil {
			return err
		}
	}
	for _, path := range r.garbage {
		if err := ignoreNotExist(r.disk.remove(path)); err != nil {
			return err
		}
	}
	if err := r.disk.syncDir(r.dir); err != nil {
		return err
	}
	if r.at.after(r.marker.at) {
		if err := r.marker.set(r.at); err != nil {
			return err
		}
	}
	return r.marker.setNewest(r.segs[len(r.segs)-1].id)
}

// zeroTail zeros everything after the segment's end, so that a torn append can never be found
// again.
func (r *recovery) zeroTail(seg *segment) error {
	b, err := r.load(seg)
	if err != nil {
		return err
	}
	used := int64(len(bytes.TrimRight(b, "\x00")))
	return writeZeros(seg.file, seg.end, used)
}

// rewriteLastAppend writes the last append again and syncs it. After a failed fsync the kernel may
// hold the pages as clean, so a sync alone would write nothing.
func (r *recovery) rewriteLastAppend() error {
	if r.used == 0 {
		return nil
	}
	seg := r.segs[r.used-1]
	b := make([]byte, seg.end-r.batchOffset)
	if _, err := seg.file.ReadAt(b, r.batchOffset); err != nil {
		return err
	}
	if _, err := seg.file.WriteAt(b, r.batchOffset); err != nil {
		return err
	}
	return seg.file.Sync()
}

func (r *recovery) close() (err error) {
	for _, seg := range r.segs {
		err = errors.Join(err, seg.file.Close())
	}
	return errors.Join(err, r.marker.file.Close())
}
