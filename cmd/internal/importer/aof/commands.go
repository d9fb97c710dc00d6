// Package aof reads what Redis and Valkey write with "appendonly yes": a directory with a
// manifest, or the single file of older servers. The commands in these files have the same form
// as those that a master sends to its replicas. The package does not know what a command does.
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

// The limits of a command. An argument may have resp.MaxBulk bytes.
const (
	// MaxArgs is how many arguments a command may have.
	MaxArgs = 1 << 26
	// MaxBytes is how many bytes they may have together: Redis's client-query-buffer-limit.
	MaxBytes = 1 << 30
)

// ErrSyntax says that something else stands where a command belongs, or one that is too large.
var ErrSyntax = errors.New("not a command")

// Commands reads commands that are arrays of bulk strings.
type Commands struct {
	in    *bufio.Reader
	notes bool // lines that begin with # are skipped
	taken int
	buf   []byte // all arguments
	ends  []int  // of each in buf
	args  [][]byte
}

// NewCommands returns a reader that takes no byte from in before Next needs it.
func NewCommands(in *bufio.Reader) *Commands { return &Commands{in: in} }

// Next returns the next command, which has a name at least and is valid until the next call.
// bytesTaken includes the empty lines before it, also with an error. The error is io.EOF between
// commands and io.ErrUnexpectedEOF within one; or it wraps ErrSyntax, or is that of the input.
// After an error, the reader is of no more use.
func (c *Commands) Next() (args [][]byte, bytesTaken int, err error) {
	const spare = 4 << 20 // larger buffers are not kept
	if cap(c.buf)+32*cap(c.ends) > spare {
		c.buf, c.ends, c.args = nil, nil, nil
	}
	c.taken, c.buf, c.ends, c.args = 0, c.buf[:0], c.ends[:0], c.args[:0]
	if err := c.skipBlank(); err != nil {
		return nil, c.taken, err
	}
	if err := c.command(); err != nil {
		if err == io.EOF {
			err = io.ErrUnexpectedEOF
		}
		return nil, c.taken, err
	}
	start := 0
	for _, end := range c.ends {
		c.args, start = append(c.args, c.buf[start:end:end]), end
	}
	return c.args, c.taken, nil
}

// skipBlank passes over the newlines with which a master shows that it lives, and over notes
// such as #TS:1700000000.
func (c *Commands) skipBlank() error {
	for inNote := false; ; c.taken++ {
		b, err := c.in.ReadByte()
		switch {
		case err != nil:
			return err
		case b == '\n':
			inNote = false
		case b == '#' && c.notes:
			inNote = true
		case b != '\r' && !inNote:
			return c.in.UnreadByte()
		}
	}
}

func (c *Commands) command() error {
	n, err := c.number('*', MaxArgs)
	if err == nil && n == 0 {
		return fmt.Errorf("%w: it has no name", ErrSyntax)
	}
	for ; n > 0 && err == nil; n-- {
		err = c.argument()
	}
	return err
}

// number reads a line with a mark and a number from 0 to most.
func (c *Commands) number(mark byte, most int) (int, error) {
	if b, err := c.in.Peek(1); err != nil {
		return 0, err
	} else if b[0] != mark {
		return 0, fmt.Errorf("%w: expected %q, got %q", ErrSyntax, mark, b)
	}
	line, err := c.in.ReadSlice('\n')
	if err != nil && err != bufio.ErrBufferFull {
		c.taken += len(line)
		return 0, err
	}
	n, ok := decimal.ParseInt(line[1:max(len(line)-2, 1)])
	switch {
	case err != nil || !ok || n < 0 || line[len(line)-2] != '\r':
		return 0, fmt.Errorf("%w: no length follows %q", ErrSyntax, mark)
	case n > int64(most):
		return 0, fmt.Errorf("%w: %c%d is above the limit of %d", ErrSyntax, mark, n, most)
	}
	c.taken += len(line)
	return int(n), nil
}

// argument adds a bulk string to buf. That grows as the bytes come, because the length may be a lie.
func (c *Commands) argument() error {
	const least = 4 << 10
	n, err := c.number('$', min(resp.MaxBulk, MaxBytes-len(c.buf)))
	if err != nil {
		return err
	}
	end := len(c.buf) + n
	for whole := end + len("\r\n"); len(c.buf) < whole; {
		if len(c.buf) == cap(c.buf) {
			c.buf = slices.Grow(c.buf, max(least, min(len(c.buf), whole-len(c.buf))))
		}
		got, err := io.ReadFull(c.in, c.buf[len(c.buf):min(cap(c.buf), whole)])
		c.buf, c.taken = c.buf[:len(c.buf)+got], c.taken+got
		if err != nil {
			return err
		}
	}
	if string(c.buf[end:]) != "\r\n" {
		return fmt.Errorf("%w: an argument is longer than its length says", ErrSyntax)
	}
	c.buf, c.ends = c.buf[:end], append(c.ends, end)
	return nil
}
