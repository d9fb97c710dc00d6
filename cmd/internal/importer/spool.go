package importer

import (
	"encoding/binary"
	"io"
	"iter"
	"os"
	"slices"

	"github.com/raftkv/raftkv/cluster/keyring"
	"github.com/raftkv/raftkv/cluster/sys/tempfile"
	"github.com/raftkv/raftkv/server/backup/agefile"
)

// spoolSync limits the written data that waits in the page cache, where it counts against a cgroup.
const spoolSync = 8 << 20

// spoolFile is a temporary file without a name, encrypted with a key that exists only in memory. It is first written and
// then read.
type spoolFile struct {
	file     *os.File
	keys     *keyring.Keyring
	plain    io.WriteCloser
	unsynced int
}

// newSpoolFile creates a spoolFile. preferredDir is as for tempfile.Dir.
func newSpoolFile(preferredDir string) (s *spoolFile, err error) {
	s = new(spoolFile)
	if s.keys, err = keyring.Ephemeral(); err != nil {
		return nil, err
	}
	if s.file, err = tempfile.Create(tempfile.Dir(preferredDir)); err != nil {
		return nil, err
	}
	if s.plain, err = s.keys.Encrypt(s.file); err != nil {
		s.close()
		return nil, err
	}
	return s, nil
}

// Write implements io.Writer.
func (s *spoolFile) Write(b []byte) (int, error) {
	n, err := s.plain.Write(b)
	if s.unsynced += n; err == nil && s.unsynced >= spoolSync {
		s.unsynced, err = 0, s.file.Sync()
	}
	return n, err
}

// content ends the writing, and returns what was written.
func (s *spoolFile) content() (io.ReadSeeker, error) {
	if err := s.plain.Close(); err != nil {
		return nil, err
	}
	if _, err := s.file.Seek(0, io.SeekStart); err != nil {
		return nil, err
	}
	return agefile.NewReader(s.file, s.keys)
}

// add writes a part after its length.
func (s *spoolFile) add(part []byte) error {
	err := binary.Write(s, binary.LittleEndian, int64(len(part)))
	if err == nil {
		_, err = s.Write(part)
	}
	return err
}

// parts is content for a file that add has written. Each part is valid until the next.
func (s *spoolFile) parts() iter.Seq2[[]byte, error] {
	return func(yield func([]byte, error) bool) {
		in, err := s.content()
		for part := []byte(nil); err == nil; {
			var size int64
			if err = binary.Read(in, binary.LittleEndian, &size); err == io.EOF {
				return
			} else if err != nil {
				break
			}
			part = slices.Grow(part[:0], int(size))[:size]
			if _, err = io.ReadFull(in, part); err == nil && !yield(part, nil) {
				return
			}
		}
		yield(nil, err)
	}
}

func (s *spoolFile) close() { s.file.Close() }

// spool copies in to a spoolFile, and returns its content and a function that releases it.
func spool(in io.Reader) (content io.ReadSeeker, done func(), err error) {
	s, err := newSpoolFile("")
	if err != nil {
		return nil, nil, err
	}
	if _, err = io.Copy(s, in); err == nil {
		content, err = s.content()
	}
	if err != nil {
		s.close()
		return nil, nil, err
	}
	return content, s.close, nil
}
