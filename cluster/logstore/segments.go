package logstore

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/keyring"
)

const (
	// segmentSize is the segment size on a large volume. A larger append gets a larger segment.
	segmentSize = 16 << 20
	// boundsReserve is the number of bytes kept free for bounds records at the end of each segment,
	// so that entries can be deleted even when the disk has no space for a new segment.
	boundsReserve = 4096
	// maxAppendSize is the largest single write. StoreLogs splits larger batches.
	maxAppendSize = 1 << 30
)

// Segments is a Store backed by a directory of preallocated, append-only segment files. An append
// costs one synchronous write and no metadata update. Deleting entries appends a record with the
// new bounds; segments without live entries are then removed.
//
// Records are chained by checksums, which lets recovery tell a torn append from corruption. The
// newest entries are cached. Segments is safe for concurrent use.
type Segments struct {
	dir     string
	disk    fileSystem
	keys    *keyring.Keyring // nil for plaintext
	cache   *cache
	marker  *tailMarker
	spare   *preallocator
	deleter *deleter

	nonCommands map[uint64]bool // immutable; see NonCommands

	writeMu sync.Mutex // serializes appends
	enc     encoder    // guarded by writeMu
	offsets []uint32   // offsets of the entries being appended; guarded by writeMu
	at      position   // end of the last append; guarded by writeMu
	failed  error      // first write error; guarded by writeMu
	closed  bool       // guarded by writeMu

	mu     sync.RWMutex
	segs   []*segment // segments with records, oldest first; guarded by mu
	bounds bounds     // guarded by mu
}

// Close syncs the tail marker and closes all files.
func (s *Segments) Close() error {
	s.spare.stop()
	s.deleter.flush()
	s.writeMu.Lock()
	defer s.writeMu.Unlock()
	if s.closed {
		return nil
	}
	s.closed = true
	var err error
	if s.failed == nil {
		err = s.marker.sync()
		s.failed = fs.ErrClosed
	}
	for _, seg := range append(slices.Clone(s.segs), s.spare.ready...) {
		err = errors.Join(err, seg.file.Close())
	}
	if own, ok := s.disk.(osFS); ok {
		err = errors.Join(err, own.release())
	}
	return errors.Join(err, s.marker.file.Close())
}

// Bytes returns the log's size on disk, including spare segments but not files queued for deletion.
func (s *Segments) Bytes() (size int64, err error) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	for _, seg := range s.segs {
		size += seg.size
	}
	return size + markerSize + s.spare.bytes(), nil
}

// Unused implements Store. It omits the spare, whose lock is held during disk writes.
func (s *Segments) Unused() int64 {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if len(s.segs) == 0 || s.segs[len(s.segs)-1].isStale(s.keys) {
		return 0
	}
	active := s.segs[len(s.segs)-1]
	return max(0, active.size-active.end-boundsReserve)
}

// FinishDeletes implements Store.
func (s *Segments) FinishDeletes() { s.deleter.flush() }

// FirstIndex returns the first index, or 0 if the log is empty.
func (s *Segments) FirstIndex() (uint64, error) { return s.extent().first, nil }

// LastIndex returns the last index, or 0 if the log is empty.
func (s *Segments) LastIndex() (uint64, error) { return s.extent().last, nil }

func (s *Segments) extent() bounds {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.bounds
}

// StoreLog implements raft.LogStore.
func (s *Segments) StoreLog(log *raft.Log) error { return s.StoreLogs([]*raft.Log{log}) }

// StoreLogs durably appends consecutive entries that come after the last index. If there is a gap
// before them, as after InstallSnapshot, all older entries are deleted. If it returns ErrNoSpace,
// nothing was stored.
func (s *Segments) StoreLogs(logs []*raft.Log) error { return s.StoreLogsEarly(logs, nil) }

// StoresEarly implements EarlyStore. It is true because appends overwrite preallocated space.
func (s *Segments) StoresEarly() bool { return true }

// StoreLogsEarly implements EarlyStore. started may be nil.
func (s *Segments) StoreLogsEarly(logs []*raft.Log, started func()) error {
	if len(logs) == 0 {
		return nil
	}
	s.writeMu.Lock()
	defer s.writeMu.Unlock()
	if err := s.checkWritable(); err != nil {
		return err
	}
	if err := s.checkEntries(logs); err != nil {
		return err
	}
	for first := true; len(logs) > 0; first = false {
		n, size := 1, s.logSize(logs[0])
		for n < len(logs) && size+s.logSize(logs[n]) <= maxAppendSize {
			size += s.logSize(logs[n])
			n++
		}
		err := s.append(logs[:n], size, started)
		if err != nil {
			if !first && s.failed == nil { // the batch is partly stored
				s.failed = err
				return s.checkWritable()
			}
			return err
		}
		logs, started = logs[n:], nil
	}
	return nil
}

// logSize returns the size that an entry will have in the log.
func (s *Segments) logSize(log *raft.Log) int64 {
	if s.keys != nil {
		return sealedSize(log)
	}
	return logSize(log)
}

// checkWritable returns ErrWriteFailed after a failed write. The caller holds s.writeMu.
func (s *Segments) checkWritable() error {
	if s.failed != nil {
		return fmt.Errorf("%s: %w: %w", s.dir, ErrWriteFailed, s.failed)
	}
	return nil
}

// checkEntries verifies that the entries are consecutive, follow the log, and are not too large.
func (s *Segments) checkEntries(logs []*raft.Log) error {
	if first := logs[0].Index; first == 0 || first <= s.bounds.last {
		return fmt.Errorf("%s: cannot append entry %d after entry %d", s.dir, first, s.bounds.last)
	}
	for i, log := range logs {
		if log.Index != logs[0].Index+uint64(i) {
			return fmt.Errorf("%s: cannot append entry %d after entry %d", s.dir, log.Index, logs[0].Index+uint64(i)-1)
		}
		if s.logSize(log) > maxAppendSize {
			return fmt.Errorf("%s: entry %d is too large: %d bytes", s.dir, log.Index, s.logSize(log))
		}
	}
	return nil
}

// append writes entries of the given total size as one append. Unless they directly follow the log,
// they replace it. The caller holds s.writeMu.
func (s *Segments) append(logs []*raft.Log, size int64, started func()) error {
	gap := !s.bounds.empty() && logs[0].Index != s.bounds.last+1
	if gap {
		size += recordHeaderSize
	}
	seg, err := s.begin(size, boundsReserve)
	if err != nil {
		return err
	}
	if started != nil {
		started()
	}
	if gap {
		s.enc.addBounds(bounds{})
	}
	s.offsets = s.offsets[:0] // published to the segment once the entries are durable
	for _, log := range logs {
		s.offsets = append(s.offsets, s.enc.at())
		s.enc.addLog(log)
	}
	b := s.bounds
	if gap || b.empty() {
		b.first = logs[0].Index
	}
	b.last = logs[len(logs)-1].Index
	if err := s.commit(seg, b); err != nil {
		return err
	}
	s.mu.Lock()
	if gap {
		for _, old := range s.segs {
			old.trim(bounds{})
		}
	}
	for i, log := range logs {
		seg.addOffset(log.Index, s.offsets[i])
	}
	seg.end, s.bounds = s.at.end, b
	s.mu.Unlock()
	s.cache.add(logs)
	return nil
}

// begin prepares the encoder for an append of size bytes. It rolls over to a new segment if the
// append would leave fewer than reserve bytes free in the current one, or if that is stale. With no
// reserve, the append must be a bounds record, which a stale segment may take. The caller holds s.writeMu.
func (s *Segments) begin(size, reserve int64) (*segment, error) {
	prevEnd := int64(0)
	if n := len(s.segs); n > 0 {
		seg := s.segs[n-1]
		if seg.end+size+reserve <= seg.size && (reserve == 0 || !seg.isStale(s.keys)) {
			s.enc.reset(seg, s.at.sum, size)
			return seg, nil
		}
		prevEnd = seg.end
		s.spare.largeAppends.Store(seg.hadLargeAppends())
	}
	size += recordHeaderSize
	seg, err := s.spare.take(segmentStart + size + boundsReserve) // on error the current segment stays active
	if err != nil {
		if !errors.Is(err, ErrNoSpace) {
			s.failed = err
		}
		return nil, err
	}
	if n := len(s.segs); n > 0 {
		s.segs[n-1].file.finishAppends()
	}
	s.mu.Lock()
	s.segs = append(s.segs, seg)
	s.mu.Unlock()
	s.enc.reset(seg, s.at.sum, size)
	s.enc.addLink(s.bounds, prevEnd)
	return seg, nil
}

// commit durably writes the encoded records. b is the resulting bounds. The caller holds s.writeMu.
func (s *Segments) commit(seg *segment, b bounds) error {
	buf := s.enc.finish()
	err := seg.file.append(buf, seg.end)
	seg.appends++
	at := position{seg.id, seg.end + int64(len(buf)), s.enc.prev, b.last}
	if err == nil {
		err = s.marker.set(at)
	}
	s.enc.buf = nil
	if err != nil {
		s.failed = err
		return fmt.Errorf("%s: %w", seg.path, stripPath(err))
	}
	s.at = at
	return nil
}

// fail makes all further writes fail.
func (s *Segments) fail(err error) {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()
	if s.failed == nil {
		s.failed = err
	}
}

// DeleteRange durably deletes entries min through max, which must be a prefix or a suffix of the
// log. Obsolete segment files are removed in the background.
func (s *Segments) DeleteRange(min, max uint64) error {
	obsolete, err := s.writeBounds(min, max)
	if err != nil {
		return err
	}
	return s.discard(obsolete)
}

// writeBounds appends a bounds record and returns the segments that became obsolete.
func (s *Segments) writeBounds(min, max uint64) (obsolete []*segment, err error) {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()
	if err := s.checkWritable(); err != nil {
		return nil, err
	}
	b, err := s.bounds.without(min, max)
	if err != nil || b == s.bounds {
		return nil, err
	}
	s.cache.remove(min, max)
	return s.appendBounds(b, 0)
}

// appendBounds is writeBounds for a caller that holds s.writeMu. See begin for reserve.
func (s *Segments) appendBounds(b bounds, reserve int64) (obsolete []*segment, err error) {
	seg, err := s.begin(recordHeaderSize, reserve)
	if err != nil {
		return nil, err
	}
	s.enc.addBounds(b)
	if err := s.commit(seg, b); err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, old := range s.segs {
		old.trim(b)
	}
	seg.end, s.bounds = s.at.end, b
	return s.takeObsolete(), nil
}

// takeObsolete detaches and returns the leading segments without live entries. The newest segment
// always stays because it holds the bounds. The caller holds s.mu.
func (s *Segments) takeObsolete() []*segment {
	n := 0
	for n < len(s.segs)-1 && len(s.segs[n].offsets) == 0 {
		n++
	}
	obsolete := s.segs[:n:n]
	s.segs = slices.Clone(s.segs[n:])
	return obsolete
}

// discard queues obsolete segments for deletion. It durably renames them first, because a truncated
// segment would look corrupt.
func (s *Segments) discard(obsolete []*segment) (err error) {
	if len(obsolete) == 0 {
		return nil
	}
	var paths []string
	for _, seg := range obsolete {
		paths = append(paths, seg.path+tmpSuffix)
		err = errors.Join(err, seg.file.Close(), s.disk.rename(seg.path, seg.path+tmpSuffix))
	}
	if err == nil {
		err = s.disk.syncDir(s.dir)
	}
	if err != nil {
		s.fail(err)
		return fmt.Errorf("%s: %w", s.dir, stripPath(err))
	}
	s.deleter.enqueue(paths...)
	return nil
}

// idleSyncInterval is how often an idle log is checked for an unsynced tail marker.
const idleSyncInterval = time.Second
