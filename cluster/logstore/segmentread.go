package logstore

import (
	"errors"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/sys/maxprocs"
	"github.com/raftkv/raftkv/resp/bigcopy"
)

// readAhead is the buffer size for sequential reads.
const readAhead = 1 << 20

// location is the byte range that contains an entry's record.
type location struct {
	seg   *segment
	at    int64
	limit int64 // upper bound on the record's end
}

func (s *Segments) find(index uint64) (location, bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	for _, seg := range slices.Backward(s.segs) {
		if seg.holds(index) {
			i := index - seg.base
			p := location{seg, int64(seg.offsets[i]), seg.end}
			if i+1 < uint64(len(seg.offsets)) {
				p.limit = int64(seg.offsets[i+1])
			}
			return p, true
		}
	}
	return location{}, false
}

// GetLog implements raft.LogStore. It returns an *EntryError if the entry is corrupt.
func (s *Segments) GetLog(index uint64, log *raft.Log) error {
	if s.cache.get(index, log) {
		return nil
	}
	p, ok := s.find(index)
	if !ok {
		return raft.ErrLogNotFound
	}
	maxprocs.WillBlock() // Raft reads up to 64 entries in a row for a follower that lags
	got, err := p.read(index)
	if err != nil {
		if now, ok := s.find(index); !ok {
			return raft.ErrLogNotFound // deleted concurrently; its file was closed or truncated
		} else if now.seg != p.seg {
			return s.GetLog(index, log) // Rekey has moved it
		}
		return &EntryError{p.seg.path, index, stripPath(err).Error()}
	}
	*log = got
	return nil
}

// read reads and verifies the entry. The range may include records of deleted entries, so for a
// large range it reads the header first to learn the exact size.
func (p location) read(index uint64) (raft.Log, error) {
	size := p.limit - p.at
	if size > readAhead {
		head := make([]byte, recordHeaderSize)
		if _, err := p.seg.file.ReadAt(head, p.at); err != nil {
			return raft.Log{}, err
		}
		h, ok := parseHeader(head, p.at, p.limit, p.seg.seed)
		if !ok {
			return raft.Log{}, errors.New("header checksum mismatch")
		}
		size = h.size()
	}
	b := bigcopy.Buffer(int(size))[:size]
	if _, err := p.seg.file.ReadAt(b, p.at); err != nil {
		return raft.Log{}, err
	}
	return decodeRecord(b, uint64(p.at), index, p.seg)
}

// NonCommands returns the indexes of the entries of other types than raft.LogCommand, as of when the
// log was opened. It may include entries that were deleted. The caller must not change the map.
func (s *Segments) NonCommands() map[uint64]bool { return s.nonCommands }

// Verify implements Store. It only checks for a gap after the snapshot, because every entry was
// verified when the log was opened.
func (s *Segments) Verify(after uint64) error {
	b := s.extent()
	if !b.empty() && b.first > after+1 {
		return errGapAfterSnapshot(s.dir, after)
	}
	return nil
}

// Each implements Store.
func (s *Segments) Each(after uint64, fn func(*raft.Log) error) error {
	if err := s.Verify(after); err != nil {
		return err
	}
	s.mu.RLock()
	var all []segmentReader
	for _, seg := range s.segs {
		if len(seg.offsets) > 0 {
			all = append(all, segmentReader{seg: seg, base: seg.base, offsets: slices.Clone(seg.offsets), end: seg.end})
		}
	}
	s.mu.RUnlock()
	for i := range all {
		if err := all[i].each(fn); err != nil {
			return err
		}
	}
	return nil
}

// segmentReader reads a segment's entries sequentially.
type segmentReader struct {
	seg     *segment
	base    uint64
	offsets []uint32
	end     int64

	buf  []byte // never reused, because returned entries alias it
	from int64  // segment offset of buf
}

func (r *segmentReader) each(fn func(*raft.Log) error) error {
	for i, at := range r.offsets {
		index := r.base + uint64(i)
		limit := r.end
		if i+1 < len(r.offsets) {
			limit = int64(r.offsets[i+1])
		}
		log, err := r.read(location{r.seg, int64(at), limit}, index)
		if err != nil {
			return &EntryError{r.seg.path, index, stripPath(err).Error()}
		}
		if err := fn(&log); err != nil {
			return err
		}
	}
	return nil
}

func (r *segmentReader) read(p location, index uint64) (raft.Log, error) {
	if p.limit-p.at > readAhead {
		return p.read(index)
	}
	if p.at < r.from || p.limit > r.from+int64(len(r.buf)) {
		r.from = p.at
		r.buf = make([]byte, min(readAhead, r.end-p.at))
		if _, err := r.seg.file.ReadAt(r.buf, p.at); err != nil {
			return raft.Log{}, err
		}
	}
	return decodeRecord(r.buf[p.at-r.from:p.limit-r.from], uint64(p.at), index, r.seg)
}
