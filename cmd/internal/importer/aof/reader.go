package aof

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/raftkv/raftkv/fsm/rdb"
	"github.com/raftkv/raftkv/fsm/rdb/rdbfile"
)

// Reader reads append-only files in Redis's load order, up to the size they had when they were
// opened. Source: redis/src/aof.c:loadAppendOnlyFiles.
type Reader struct {
	// SplitAt is as in rdb.Reader.
	SplitAt int

	files         []file // remaining files; files[0] is the current file
	size          int64
	finishedBytes int64 // total size of the finished files
	dropped       *Tail
	err           error // sticky error returned by Next

	in       *bufio.Reader
	preamble *rdb.Reader    // non-nil while reading an RDB preamble
	commands *CommandReader // nil until the current file is started
	at       int64          // offset in the current file after the last command
	selected bool           // a SELECT has been returned

	// lookahead scans from a MULTI to its EXEC, so that transactions need not be buffered in
	// memory.
	lookahead   *CommandReader
	lookaheadAt int64
}

type file struct {
	*os.File
	size int64
}

// Item is either an RDB record or a command.
type Item struct {
	Record *rdb.Record
	// Args is a command name and its arguments. SELECT, MULTI and EXEC are returned like other
	// commands. Commands start in database 0, regardless of the preceding records.
	Args [][]byte
}

// Tail describes an incomplete write at the end of the last file, left by a crash or by copying a
// file in use.
type Tail struct {
	File          string
	Offset, Bytes int64
	InMulti       bool // an unterminated transaction rather than a partial command
}

// String describes the tail for the user.
func (t *Tail) String() string {
	return fmt.Sprintf("the file %q ends with an incomplete %s: ignoring its last %d bytes, from offset %d", t.File, t.unit(), t.Bytes, t.Offset)
}

func (t *Tail) unit() string {
	if t.InMulti {
		return "transaction"
	}
	return "command"
}

// ErrTruncated indicates that a file other than the last is truncated, so writes are missing.
var ErrTruncated = errors.New("file is truncated, which is allowed only for the last AOF file")

const bufferSize = 64 << 10

// Open opens a manifest, a single file, or a directory containing a manifest, appendonlydir or
// appendonly.aof. An RDB file is treated as an AOF without commands.
func Open(path string) (*Reader, error) {
	paths, err := locate(path)
	if err != nil {
		return nil, err
	}
	r := &Reader{in: bufio.NewReaderSize(nil, bufferSize), lookahead: &CommandReader{in: bufio.NewReader(nil), annotations: true}}
	for _, path := range paths { // open all files now, because a running server deletes them after a rewrite
		if err := r.add(path); err != nil {
			r.Close()
			return nil, err
		}
	}
	return r, nil
}

func (r *Reader) add(path string) error {
	info, err := os.Stat(path)
	if err == nil && !info.Mode().IsRegular() {
		return fmt.Errorf("the file %q is not a regular file", path)
	}
	var f *os.File
	if err == nil {
		f, err = os.Open(path)
	}
	if err != nil {
		return fmt.Errorf("the file %q: %w", path, errors.Unwrap(err)) // quote the path, which may contain any bytes
	}
	r.files, r.size = append(r.files, file{f, info.Size()}), r.size+info.Size()
	return nil
}

// Size returns the total size of the files.
func (r *Reader) Size() int64 { return r.size }

// Offset returns the number of bytes read so far, across all files.
func (r *Reader) Offset() int64 {
	if r.preamble != nil {
		return r.finishedBytes + r.preamble.Offset()
	}
	return r.finishedBytes + r.at
}

// Next returns the next item, which is valid until the next call, or io.EOF. Other errors include
// the file name and offset. All errors are permanent. Next returns a MULTI only if the file also
// contains its EXEC.
func (r *Reader) Next() (it Item, err error) {
	for r.err == nil && it.Record == nil && it.Args == nil {
		switch {
		case len(r.files) == 0:
			r.err = io.EOF
		case r.commands == nil:
			it.Args, err = r.begin()
		case r.preamble != nil:
			it.Record, err = r.record()
		default:
			it.Args, err = r.command()
		}
		if err != nil {
			r.err = fmt.Errorf("the file %q: %w", r.files[0].Name(), err)
		}
	}
	return it, r.err
}

// Dropped returns the incomplete tail that was skipped, as Redis does with aof-load-truncated, or
// nil if there was none. It is valid after Next returns io.EOF.
func (r *Reader) Dropped() *Tail { return r.dropped }

// Close closes the files.
func (r *Reader) Close() {
	for _, f := range r.files {
		_ = f.Close() // read-only
	}
	r.files, r.err = nil, os.ErrClosed
}

// begin starts reading the next file. Each file starts in database 0, so begin returns SELECT 0 if
// an earlier file selected a database.
func (r *Reader) begin() (args [][]byte, err error) {
	f := r.files[0]
	r.in.Reset(io.NewSectionReader(f, 0, f.size))
	r.lookahead.in.Reset(io.NewSectionReader(f, 0, f.size))
	r.commands, r.lookaheadAt = &CommandReader{in: r.in, annotations: true}, 0
	if first, _ := r.in.Peek(1); len(first) > 0 && !bytes.ContainsAny(first, "*#\r\n") {
		if r.preamble, err = rdbfile.NewReader(r.in); errors.Is(err, rdb.ErrNotRDB) {
			err = fmt.Errorf("not an AOF, and %w", err)
		}
	}
	if r.selected && err == nil {
		args = [][]byte{[]byte("SELECT"), []byte("0")}
	}
	return args, err
}

func (r *Reader) record() (*rdb.Record, error) {
	r.preamble.SplitAt = r.SplitAt
	record, err := r.preamble.Next()
	if err == io.EOF {
		r.at, r.preamble = r.preamble.Offset(), nil
		return nil, nil
	}
	return record, err
}

// command returns the next command, or nil at the end of the file.
func (r *Reader) command() ([][]byte, error) {
	args, n, err := r.commands.Next()
	switch {
	case err == io.EOF:
		r.nextFile()
		return nil, nil
	case err == io.ErrUnexpectedEOF:
		return nil, r.handleTruncation(false)
	case err != nil:
		return nil, corruptAt(r.at+int64(n), err)
	case is(args[0], "MULTI"):
		if whole, err := r.findExec(r.at + int64(n)); err != nil {
			return nil, err
		} else if !whole {
			return nil, r.handleTruncation(true)
		}
	case is(args[0], "SELECT"):
		r.selected = true
	}
	r.at += int64(n)
	return args, nil
}

func is(name []byte, upper string) bool {
	return len(name) == len(upper) && bytes.EqualFold(name, []byte(upper))
}

func corruptAt(at int64, err error) error {
	if errors.Is(err, ErrSyntax) {
		return fmt.Errorf("at byte %d: %w (redis-check-aof --fix truncates the file at the corruption)", at, err)
	}
	return fmt.Errorf("at byte %d: %w", at, err)
}

// findExec reports whether the transaction whose first command is at the given offset has an EXEC.
func (r *Reader) findExec(from int64) (bool, error) {
	if gap := from - r.lookaheadAt; 0 <= gap && gap <= int64(r.lookahead.in.Buffered()) {
		_, _ = r.lookahead.in.Discard(int(gap)) // cannot fail: the bytes are buffered
	} else {
		r.lookahead.in.Reset(io.NewSectionReader(r.files[0], from, r.files[0].size-from))
	}
	for r.lookaheadAt = from; ; {
		args, n, err := r.lookahead.Next()
		switch {
		case err == io.EOF || err == io.ErrUnexpectedEOF:
			return false, nil
		case err != nil:
			return false, corruptAt(r.lookaheadAt+int64(n), err)
		case is(args[0], "MULTI"):
			return false, corruptAt(r.lookaheadAt, fmt.Errorf("%w: nested MULTI", ErrSyntax))
		}
		if r.lookaheadAt += int64(n); is(args[0], "EXEC") {
			return true, nil
		}
	}
}

// handleTruncation drops an incomplete command or transaction at the end of the last file. In any
// other file it is an error.
func (r *Reader) handleTruncation(inMulti bool) error {
	f := r.files[0]
	tail := &Tail{File: f.Name(), Offset: r.at, Bytes: f.size - r.at, InMulti: inMulti}
	if len(r.files) > 1 {
		return fmt.Errorf("in the %s at byte %d: %w", tail.unit(), r.at, ErrTruncated)
	}
	r.dropped = tail
	r.nextFile()
	return nil
}

func (r *Reader) nextFile() {
	_ = r.files[0].Close() // read-only
	r.finishedBytes += r.files[0].size
	r.files, r.commands, r.at = r.files[1:], nil, 0
}
