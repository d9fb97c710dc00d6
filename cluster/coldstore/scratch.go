package coldstore

import (
	"os"

	"github.com/raftkv/raftkv/cluster/sys/tempfile"
)

// NewScratch returns a Store for a tool, whose files have no names. It uses the file system of dir, but neither changes
// dir nor leaves anything behind.
func NewScratch(dir string) *Store {
	s := New(dir)
	s.scratch, s.prepare = true, func() error { return nil }
	return s
}

// create creates a file, which has that path unless the Store is for a tool.
func (s *Store) create(path string) (*os.File, error) {
	if s.scratch {
		return tempfile.Create(s.dir)
	}
	if err := s.makeDir(); err != nil {
		return nil, err
	}
	return os.OpenFile(path, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
}
