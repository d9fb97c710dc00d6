package client

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/raftkv/raftkv/resp"
)

// markSize is the length of the random delimiter that ends a diskless RDB transfer.
const markSize = 40

// Line reads a line of the replication protocol, skipping empty keep-alive lines. An error reply is
// returned as a resp.Error.
func (c *Conn) Line() (string, error) {
	for {
		raw, err := c.In.ReadSlice('\n')
		if err != nil {
			return "", fmt.Errorf("no reply from %s: %w", c.Address, err)
		}
		switch line := strings.TrimRight(string(raw), "\r\n"); {
		case line == "":
		case line[0] == '-':
			return "", resp.Error(line[1:])
		default:
			return line, nil
		}
	}
}

// File returns the RDB file that follows SYNC or a full PSYNC, and its size, or 0 if the size is
// unknown. The reader returns io.EOF only for a complete file and never consumes data beyond it.
// Source: valkey/src/replication.c:readSyncBulkPayload.
func (c *Conn) File() (file io.Reader, size int64, err error) {
	line, err := c.Line()
	if err != nil {
		return nil, 0, err
	}
	if mark, is := strings.CutPrefix(line, "$EOF:"); is && len(mark) == markSize {
		return &markedReader{in: c.In, mark: []byte(mark)}, 0, nil
	}
	if size, err = strconv.ParseInt(line[1:], 10, 64); line[0] != '$' || err != nil || size < 0 {
		return nil, 0, fmt.Errorf("%s sent %.60q instead of an RDB file", c.Address, line)
	}
	return &sizedReader{in: c.In, left: size}, size, nil
}

type sizedReader struct {
	in   io.Reader
	left int64
}

func (s *sizedReader) Read(b []byte) (int, error) {
	if s.left == 0 {
		return 0, io.EOF
	}
	n, err := s.in.Read(b[:min(int64(len(b)), s.left)])
	s.left -= int64(n)
	return n, noEOF(err)
}

type markedReader struct {
	in    *bufio.Reader
	mark  []byte
	safe  int // buffered bytes known to precede the mark
	ended bool
}

func (m *markedReader) Read(b []byte) (int, error) {
	if m.ended {
		return 0, io.EOF
	}
	if m.safe == 0 {
		if _, err := m.in.Peek(markSize); err != nil {
			return 0, noEOF(err)
		}
		seen, _ := m.in.Peek(m.in.Buffered())
		switch m.safe = bytes.Index(seen, m.mark); m.safe {
		case 0:
			_, _ = m.in.Discard(markSize)
			m.ended = true
			return 0, io.EOF
		case -1:
			m.safe = len(seen) - markSize + 1
		}
	}
	n, err := m.in.Read(b[:min(len(b), m.safe)])
	m.safe -= n
	return n, err
}

func noEOF(err error) error {
	if err == io.EOF {
		return io.ErrUnexpectedEOF
	}
	return err
}
