// Package aof reads the append-only files of Redis and Valkey: a directory with a manifest, or the
// single file of older versions. It also parses replication streams, which use the same command
// encoding. It does not interpret the commands.
package aof

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/decimal"
)

// Limits on a single command. Each argument is also limited to resp.MaxBulk bytes.
const (
	// MaxArgs is the maximum number of arguments.
	MaxArgs = 1 << 26
	// MaxBytes is the maximum total size of the arguments. It matches Redis's default
	// client-query-buffer-limit.
	MaxBytes = 1 << 30
)

// ErrSyntax indicates a malformed or oversized command.
var ErrSyntax = errors.New("not a command")

// CommandReader reads commands encoded as RESP arrays of bulk strings.
type CommandReader struct {
	in          *bufio.Reader
	annotations bool // skip annotation lines, which start with #
	consumed    int
	buf         []byte // all arguments, concatenated
	ends        []int  // end offset of each argument in buf
	args        [][]byte
}

// NewCommandReader returns a CommandReader that never consumes more of in than Next needs.
func NewCommandReader(in *bufio.Reader) *CommandReader { return &CommandReader{in: in} }

// Next returns the next command, which has at least one element and is valid until the next call.
// consumed counts the bytes read, including preceding blank lines, even on error.
//
// Next returns io.EOF between commands, io.ErrUnexpectedEOF inside a command, an error wrapping
// ErrSyntax, or the error of the underlying reader. The CommandReader must not be used after an
// error.
func (c *CommandReader) Next() (args [][]byte, consumed int, err error) {
	const maxRetained = 4 << 20 // larger buffers are released
	if cap(c.buf)+32*cap(c.ends) > maxRetained {
		c.buf, c.ends, c.args = nil, nil, nil
	}
	c.consumed, c.buf, c.ends, c.args = 0, c.buf[:0], c.ends[:0], c.args[:0]
	if err := c.skipBlank(); err != nil {
		return nil, c.consumed, err
	}
	if err := c.readCommand(); err != nil {
		if err == io.EOF {
			err = io.ErrUnexpectedEOF
		}
		return nil, c.consumed, err
	}
	start := 0
	for _, end := range c.ends {
		c.args, start = append(c.args, c.buf[start:end:end]), end
	}
	return c.args, c.consumed, nil
}

// skipBlank skips a master's keep-alive newlines, and AOF annotations such as #TS:1700000000.
func (c *CommandReader) skipBlank() error {
	for inAnnotation := false; ; c.consumed++ {
		b, err := c.in.ReadByte()
		switch {
		case err != nil:
			return err
		case b == '\n':
			inAnnotation = false
		case b == '#' && c.annotations:
			inAnnotation = true
		case b != '\r' && !inAnnotation:
			return c.in.UnreadByte()
		}
	}
}

func (c *CommandReader) readCommand() error {
	n, err := c.readLength('*', MaxArgs)
	if err == nil && n == 0 {
		return fmt.Errorf("%w: empty array", ErrSyntax)
	}
	for ; n > 0 && err == nil; n-- {
		err = c.readArg()
	}
	return err
}

// readLength reads a line consisting of the RESP type byte prefix and a number between 0 and limit.
func (c *CommandReader) readLength(prefix byte, limit int) (int, error) {
	if b, err := c.in.Peek(1); err != nil {
		return 0, err
	} else if b[0] != prefix {
		return 0, fmt.Errorf("%w: expected %q, got %q", ErrSyntax, prefix, b)
	}
	line, err := c.in.ReadSlice('\n')
	if err != nil && err != bufio.ErrBufferFull {
		c.consumed += len(line)
		return 0, err
	}
	n, ok := decimal.ParseInt(line[1:max(len(line)-2, 1)])
	switch {
	case err != nil || !ok || n < 0 || line[len(line)-2] != '\r':
		return 0, fmt.Errorf("%w: invalid length after %q", ErrSyntax, prefix)
	case n > int64(limit):
		return 0, fmt.Errorf("%w: length %c%d exceeds the limit of %d", ErrSyntax, prefix, n, limit)
	}
	c.consumed += len(line)
	return int(n), nil
}

// readArg appends a bulk string to buf. The declared length is untrusted, so buf grows only as data
// arrives.
func (c *CommandReader) readArg() error {
	const minGrow = 4 << 10
	n, err := c.readLength('$', min(resp.MaxBulk, MaxBytes-len(c.buf)))
	if err != nil {
		return err
	}
	end := len(c.buf) + n
	for whole := end + len("\r\n"); len(c.buf) < whole; {
		if len(c.buf) == cap(c.buf) {
			c.buf = slices.Grow(c.buf, max(minGrow, min(len(c.buf), whole-len(c.buf))))
		}
		got, err := io.ReadFull(c.in, c.buf[len(c.buf):min(cap(c.buf), whole)])
		c.buf, c.consumed = c.buf[:len(c.buf)+got], c.consumed+got
		if err != nil {
			return err
		}
	}
	if string(c.buf[end:]) != "\r\n" {
		return fmt.Errorf("%w: an argument is longer than its declared length", ErrSyntax)
	}
	c.buf, c.ends = c.buf[:end], append(c.ends, end)
	return nil
}
