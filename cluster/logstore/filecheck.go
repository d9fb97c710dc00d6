package logstore

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"syscall"
)

// ErrReplaced means that the path of an open file now refers to a different file.
var ErrReplaced = errors.New("replaced")

// CheckSameFile verifies that path still refers to an open file; statOpen is that file's Stat
// method. It returns ErrMissing if the file was removed or moved and ErrReplaced if it was
// replaced; in both cases further writes would be lost on exit. It returns nil after an
// inconclusive error, such as an NFS outage.
func CheckSameFile(path string, statOpen func() (os.FileInfo, error)) error {
	atPath, err := os.Stat(path)
	opened, statErr := statOpen() // must follow os.Stat, because we close our files before removing them
	switch {
	case statErr != nil, err == nil && os.SameFile(atPath, opened):
		return nil
	case err == nil:
		return &FileError{path, ErrReplaced, "was replaced while the node was running"}
	case errors.Is(err, os.ErrNotExist), errors.Is(err, syscall.ENOTDIR):
		return &FileError{path, ErrMissing, "was removed or moved while the node was running"}
	}
	return nil
}

// CheckFiles implements Store.
func (l *BoltLog) CheckFiles() error { return CheckSameFile(l.file.path, l.file.handle.Stat) }

// CheckFiles returns an error if the vote file was removed or replaced.
func (v *VoteStore) CheckFiles() error { return CheckSameFile(v.file.path, v.file.handle.Stat) }

// CheckFiles implements Store. A missing spare segment holds no data and is recreated.
func (s *Segments) CheckFiles() error {
	s.mu.RLock()
	segs := slices.Clone(s.segs)
	s.mu.RUnlock()
	err := checkFile(s.marker.path, s.marker.file)
	for i := len(segs) - 1; i >= 0 && err == nil; i-- {
		err = checkFile(segs[i].path, segs[i].file)
	}
	if err == nil {
		err = s.spare.recreateIfMissing()
	}
	return err
}

// checkFile calls CheckSameFile, except for the in-memory files of tests.
func checkFile(path string, f file) error {
	if statOpen, ok := f.(*osFile); ok {
		return CheckSameFile(path, statOpen.Stat)
	}
	return nil
}

// recreateIfMissing replaces the spare segment if its file was removed. It does nothing while a
// segment is being created.
func (p *preallocator) recreateIfMissing() error {
	if !p.mu.TryLock() {
		return nil
	}
	defer p.mu.Unlock()
	if len(p.ready) != 1 {
		return nil
	}
	seg := p.ready[0]
	if err := checkFile(seg.path, seg.file); !errors.Is(err, ErrMissing) {
		return err
	}
	p.ready, p.newest = nil, seg.id-1
	err := errors.Join(seg.file.Close(), p.marker.setNewest(p.newest)) // update the marker, or the next startup would report the segment as missing
	if err == nil {
		err = p.createSized(nextSegmentSize(p.size, p.dir))
	}
	if err == nil || errors.Is(err, ErrNoSpace) { // the next append that needs a segment retries
		return nil
	}
	return fmt.Errorf("%s was removed while the node was running, and cannot be recreated: %w", seg.path, err)
}

// CheckFiles returns an error if the snapshot directory was removed or replaced. Use CheckNewest to
// check that the newest snapshot file still exists.
func (s *Snapshots) CheckFiles() error {
	return CheckSameFile(s.dir, func() (os.FileInfo, error) { return s.disk.root.Stat(".") })
}
