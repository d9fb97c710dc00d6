package conn

import (
	"io"
	"net"
	"os"
	"syscall"

	"github.com/raftkv/raftkv/resp/rawconn"
	"github.com/raftkv/raftkv/resp/request"
)

// socketReader reads from a plaintext socket, taking a buffer only once data has arrived.
type socketReader struct {
	raw     syscall.RawConn
	try     func(fd uintptr) bool // tryRead, bound once to avoid an allocation per read
	peek    func(fd uintptr)      // sets pending; bound once to avoid an allocation per call
	pending bool
	checker firstBytesChecker // nil after the first read
	buffers request.BufferSource
	data    []byte
	err     error
}

// firstBytesChecker is implemented by connections that may reject a client based on its first
// bytes.
type firstBytesChecker interface{ Vet(first []byte) error }

// newSocketReader returns nil if nc is not a plaintext socket.
func newSocketReader(nc net.Conn) *socketReader {
	raw := plaintextSocket(nc)
	if raw == nil {
		return nil
	}
	s := &socketReader{raw: raw}
	s.try = s.tryRead
	s.peek = func(fd uintptr) { s.pending = readable(fd) }
	s.checker, _ = nc.(firstBytesChecker)
	return s
}

func (s *socketReader) read(buffers request.BufferSource) (int, error) {
	s.buffers, s.err = buffers, nil
	if err := s.raw.Read(s.try); err != nil {
		return 0, err
	}
	data := s.data
	s.data = nil
	if v := s.checker; v != nil && s.err == nil {
		s.checker = nil
		if err := v.Vet(data); err != nil {
			return 0, err
		}
	}
	return len(data), s.err
}

// tryRead reads once and returns false if the read would block.
func (s *socketReader) tryRead(fd uintptr) bool {
	b := s.buffers.Get()
	switch n, err := rawconn.Read(fd, b); {
	case err == syscall.EAGAIN:
		s.buffers.Put()
		return false
	case err != nil:
		s.err = os.NewSyscallError("read", err)
	case n == 0:
		s.err = io.EOF
	default:
		s.data = b[:n]
	}
	return true
}

// readArrived reads without waiting. It ignores errors, after which the next read fails too.
func (s *socketReader) readArrived(b []byte) (n int) {
	_ = s.raw.Control(func(fd uintptr) { n, _ = rawconn.Read(fd, b) })
	return n
}

func (s *socketReader) awaitReadable() error { return s.raw.Read(readable) }

// hasInput reports whether a read would return without waiting.
func (s *socketReader) hasInput() bool { return s.raw.Control(s.peek) == nil && s.pending }

func readable(fd uintptr) bool {
	var b [1]byte
	_, err := rawconn.Peek(fd, b[:])
	return err != syscall.EAGAIN
}

// socketWriter implements tryWriter for a plaintext socket that has no TryWrite method.
type socketWriter struct {
	raw   syscall.RawConn
	write func(fd uintptr) // bound once to avoid an allocation per write
	b     []byte
	n     int
}

// newTryWriter returns nil if nc cannot write without waiting.
func newTryWriter(nc net.Conn) tryWriter {
	if try, ok := nc.(tryWriter); ok {
		return try
	}
	raw := plaintextSocket(nc)
	if raw == nil {
		return nil
	}
	s := &socketWriter{raw: raw}
	s.write = func(fd uintptr) { s.n, _ = rawconn.Write(fd, s.b) }
	return s
}

func (s *socketWriter) TryWrite(b []byte) (n int, sent bool) {
	s.b, s.n = b, 0
	_ = s.raw.Control(s.write)
	s.b = nil
	return s.n, s.n == len(b)
}

// hasUnreadBytes reports whether nc has a socket with input. An end of file does not count.
func hasUnreadBytes(nc net.Conn) bool {
	n := 0
	_ = control(nc, func(fd uintptr) { n, _ = rawconn.Peek(fd, make([]byte, 1)) })
	return n > 0
}
