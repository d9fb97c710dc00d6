package logstore

import (
	"errors"
	"io"
	"math"
	"slices"

	"github.com/hashicorp/raft"
)

// A file is stale if it is not encrypted with the primary key. New data never goes into a stale file.

// maxRewrite limits the bytes that Segments.Rekey copies while appends wait, apart from the first entry.
const maxRewrite = 4 << 20

// Stale reports whether any segment with records is stale. through is the last entry in such a
// segment or before it, or 0.
func (s *Segments) Stale() (through uint64, stale bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	for _, seg := range slices.Backward(s.segs) {
		if stale = stale || seg.isStale(s.keys); stale && len(seg.offsets) > 0 {
			return seg.base + uint64(len(seg.offsets)) - 1, true
		}
	}
	return 0, stale
}

// Rekey removes stale segments. It deletes their entries before the given one, which must be the last
// of a durable snapshot or 0. If the remaining log is short, it then copies that to a new segment.
// Otherwise stale segments remain until the caller has a newer snapshot.
//
// The snapshot's last entry, or else the log's, always stays. Rekey therefore never hides a conflict
// from a ReconciledLog.
func (s *Segments) Rekey(snapshot uint64) error {
	s.spare.wakeUp() // an earlier attempt to replace a stale spare may have failed
	through, stale := s.Stale()
	if !stale {
		return nil
	}
	if keep := min(through+1, snapshot, s.extent().last); keep > 1 {
		if err := s.DeleteRange(0, keep-1); err != nil {
			return err
		}
	}
	obsolete, err := s.rewrite()
	if err != nil {
		return err
	}
	return s.discard(obsolete)
}

// rewrite replaces a short, stale log with a copy of itself, in one atomic append. It returns the
// segments that became obsolete.
func (s *Segments) rewrite() (obsolete []*segment, err error) {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()
	if _, stale := s.Stale(); !stale || s.bytesAfterFirst() > maxRewrite {
		return nil, nil
	}
	if err := s.checkWritable(); err != nil {
		return nil, err
	}
	if s.bounds.empty() {
		return s.appendBounds(s.bounds, boundsReserve)
	}
	var logs []*raft.Log
	var size int64
	for index := s.bounds.first; index <= s.bounds.last; index++ {
		log := new(raft.Log)
		if err := s.GetLog(index, log); err != nil {
			return nil, err
		}
		logs, size = append(logs, log), size+s.logSize(log)
	}
	if err := s.append(logs, size, nil); err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.takeObsolete(), nil
}

// bytesAfterFirst returns an upper bound on the size of all entries but the first. The caller holds
// s.writeMu.
func (s *Segments) bytesAfterFirst() (size int64) {
	for _, seg := range s.segs {
		offsets := seg.offsets
		if seg.holds(s.bounds.first) {
			offsets = offsets[1:]
		}
		if len(offsets) > 0 {
			size += seg.end - int64(offsets[0])
		}
	}
	return size
}

// Rekey removes stale snapshots. If the newest is stale, Rekey first copies it, through the writer
// that pace returns.
func (s *Snapshots) Rekey(pace func(io.Writer) io.Writer) error {
	newest, others, err := s.stale()
	if err == nil && newest != "" {
		err = s.duplicate(newest, pace)
	}
	if err == nil && (newest != "" || others) {
		s.Prune(math.MaxUint64)
	}
	return err
}

// stale returns the ID of the newest snapshot if it is stale, and reports whether any other is stale
// or unreadable.
func (s *Snapshots) stale() (newest string, others bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	ids, err := s.ids()
	for i, id := range ids {
		_, r, err := s.open(id.String())
		if err != nil {
			if i == 0 {
				return "", false, err
			}
			others = true
			continue
		}
		r.Close()
		switch {
		case r.key.under == s.keys.Primary():
		case i == 0:
			newest = id.String()
		default:
			others = true
		}
	}
	return newest, others, err
}

// duplicate writes a snapshot with the same position and content as the given one. hashicorp/raft
// takes no snapshot unless it has applied an entry since it started.
func (s *Snapshots) duplicate(id string, pace func(io.Writer) io.Writer) error {
	meta, in, err := s.Open(id)
	if err != nil {
		return err
	}
	defer in.Close()
	out, err := s.Create(meta.Version, meta.Index, meta.Term, meta.Configuration, meta.ConfigurationIndex, nil)
	if err != nil {
		return err
	}
	if _, err = io.Copy(pace(out), in); err == nil {
		err = s.copyLinks(id, out.ID())
	}
	if err != nil {
		return errors.Join(err, out.Cancel())
	}
	return out.Close()
}
