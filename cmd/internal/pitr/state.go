package pitr

import (
	"errors"
	"io"

	"github.com/raftkv/raftkv/fsm/system"
)

// State is a restored state as an RDB file, which is produced while it is read. It can be rewound.
type State struct {
	// LocalLogin is as in archive.BaseHeader. OldUsers is set if users were changed or deleted later.
	LocalLogin, OldUsers bool
	// Branches is the timeline of the restored history.
	Branches []system.Branch

	write  func(io.Writer) (int64, error)
	in     *io.PipeReader // nil before the first Read
	offset int64
}

// Read implements io.Reader.
func (s *State) Read(b []byte) (int, error) {
	if s.in == nil {
		in, out := io.Pipe()
		s.in = in
		go func() {
			_, err := s.write(out)
			out.CloseWithError(err)
		}()
	}
	n, err := s.in.Read(b)
	s.offset += int64(n)
	return n, err
}

// Seek returns the position, or rewinds a file that has been read to its end.
func (s *State) Seek(offset int64, whence int) (int64, error) {
	if offset != 0 || whence == io.SeekEnd {
		return 0, errors.ErrUnsupported
	}
	if whence == io.SeekStart {
		s.Close()
		s.in, s.offset = nil, 0
	}
	return s.offset, nil
}

// Close implements io.Closer.
func (s *State) Close() error {
	if s.in == nil {
		return nil
	}
	return s.in.Close()
}
