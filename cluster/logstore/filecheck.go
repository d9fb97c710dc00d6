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

// CheckSameFile verifies that path still refers to an open file, whose Stat method is held. It
// returns ErrMissing if the file was removed or moved and ErrReplaced if it was replaced; in both
// cases further writes would be lost on exit. Inconclusive errors, such as an NFS outage, yield
// nil.
func CheckSameFile(path string, held func() (os.FileInfo, error)) error {
	now, err := os.Stat(path)
	was, closed := held() // must come second: we close a file before removing it
	switch {
	case closed != nil, err == nil && os.SameFile(now, was):
		return nil
	case err == nil:
		return &FileError{path, ErrReplaced, "was replaced while this node ran"}
	case errors.Is(err, os.ErrNotExist), errors.Is(err, syscall.ENOTDIR):
		return &FileError{path, ErrMissing, "was removed or moved while this node ran"}
	}
	return nil
}

// CheckFiles implements Store.
func (l *BoltLog) CheckFiles() error { return CheckSameFile(l.file.path, l.file.held.Stat) }

// CheckFiles returns an error if the vote file was removed or replaced.
func (v *VoteStore) CheckFiles() error { return CheckSameFile(v.file.path, v.file.held.Stat) }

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
	if held, ok := f.(*osFile); ok {
		return CheckSameFile(path, held.Stat)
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
	err := errors.Join(seg.file.Close(), p.marker.setNewest(p.newest)) // or the next start would report it as missing
	if err == nil {
		err = p.createSized(p.size)
	}
	if err == nil || errors.Is(err, ErrNoSpace) { // the next append that needs a segment retries
		return nil
	}
	return fmt.Errorf("%s was removed while this node ran, and cannot be recreated: %w", seg.path, err)
}

// CheckFiles returns an error if the snapshot directory was removed or replaced. CheckNewest checks
// for the snapshot itself.
func (s *Snapshots) CheckFiles() error {
	return CheckSameFile(s.dir, func() (os.FileInfo, error) { return s.disk.root.Stat(".") })
}
