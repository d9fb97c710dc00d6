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

// create creates the file with the given number.
func (s *Store) create(number uint32) (*os.File, error) {
	if s.scratch {
		return tempfile.Create(s.dir)
	}
	if err := os.MkdirAll(s.dir, 0o700); err != nil {
		return nil, err
	}
	return os.OpenFile(s.path(number), os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
}
