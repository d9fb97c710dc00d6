package aof

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/raftkv/raftkv/fsm/rdb"
)

// Reader reads append-only files in the order in which Redis loads them, as far as they went
// when they were opened. Source: redis/src/aof.c:loadAppendOnlyFiles.
type Reader struct {
	files   []file // the first is being read
	size    int64
	before  int64 // bytes of the files that are done
	dropped *Tail
	err     error // what Next returns from now on

	in       *bufio.Reader
	preamble *rdb.Reader // while the file's RDB part is being read
	commands *Commands   // nil before a file is begun
	at       int64       // in the file, behind the last command
	selected bool        // a SELECT has been returned

	// scout reads ahead to the EXEC of a MULTI, so that no transaction is held in memory.
	scout   *Commands
	scoutAt int64
}

type file struct {
	*os.File
	size int64
}

// Item is a record of an RDB part or a command, never both.
type Item struct {
	Record *rdb.Record
	// Args begin with the command's name. SELECT, MULTI and EXEC are among the commands. They
	// begin in database 0, whatever the records before them had.
	Args [][]byte
}

// Tail is the end of the last file, which a server was writing when it ended or was copied.
type Tail struct {
	File          string
	Offset, Bytes int64
	InMulti       bool // it begins with a MULTI that has no EXEC; otherwise it is a part of a command
}

// String is a line for the user.
func (t *Tail) String() string {
	return fmt.Sprintf("%q ends within a %s: its last %d bytes, from byte %d on, are left out", t.File, t.unit(), t.Bytes, t.Offset)
}

func (t *Tail) unit() string {
	if t.InMulti {
		return "transaction"
	}
	return "command"
}

// ErrCutOff says that a file before the last one ends too early, so that writes are missing.
var ErrCutOff = errors.New("the file is cut off, and is not the last one")

const bufferSize = 64 << 10

// Open opens a manifest, a single file, or a directory that has a manifest, appendonlydir or
// appendonly.aof. An RDB file passes for a single file without commands.
func Open(path string) (*Reader, error) {
	paths, err := locate(path)
	if err != nil {
		return nil, err
	}
	r := &Reader{in: bufio.NewReaderSize(nil, bufferSize), scout: &Commands{in: bufio.NewReader(nil), notes: true}}
	for _, path := range paths { // all now, because a running server deletes them after a rewrite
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
		return fmt.Errorf("%q is not a regular file", path)
	}
	var f *os.File
	if err == nil {
		f, err = os.Open(path)
	}
	if err != nil {
		return fmt.Errorf("%q: %w", path, errors.Unwrap(err)) // a manifest may name any bytes
	}
	r.files, r.size = append(r.files, file{f, info.Size()}), r.size+info.Size()
	return nil
}

// Size is how many bytes the files have together.
func (r *Reader) Size() int64 { return r.size }

// Offset is how many of them have been read.
func (r *Reader) Offset() int64 {
	if r.preamble != nil {
		return r.before + r.preamble.Offset()
	}
	return r.before + r.at
}

// Next returns the next item, which is valid until the next call, or io.EOF. Any other error
// names the file and the place in it, and is final too. A MULTI is only returned if its EXEC
// follows.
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
			r.err = fmt.Errorf("%q: %w", r.files[0].Name(), err)
		}
	}
	return it, r.err
}

// Dropped returns, after io.EOF, what was left out as Redis does with aof-load-truncated. It is
// nil if the last file was whole.
func (r *Reader) Dropped() *Tail { return r.dropped }

// Close closes the files.
func (r *Reader) Close() {
	for _, f := range r.files {
		_ = f.Close() // it was only read
	}
	r.files, r.err = nil, os.ErrClosed
}

// begin begins a file. Each begins in database 0, which may take a SELECT.
func (r *Reader) begin() (args [][]byte, err error) {
	f := r.files[0]
	r.in.Reset(io.NewSectionReader(f, 0, f.size))
	r.scout.in.Reset(io.NewSectionReader(f, 0, f.size))
	r.commands, r.scoutAt = &Commands{in: r.in, notes: true}, 0
	if first, _ := r.in.Peek(1); len(first) > 0 && !bytes.ContainsAny(first, "*#\r\n") {
		if r.preamble, err = rdb.NewReader(r.in); errors.Is(err, rdb.ErrNotRDB) {
			err = fmt.Errorf("it has no commands, and is %w", err)
		}
	}
	if r.selected && err == nil {
		args = [][]byte{[]byte("SELECT"), []byte("0")}
	}
	return args, err
}

func (r *Reader) record() (*rdb.Record, error) {
	record, err := r.preamble.Next()
	if err == io.EOF {
		r.at, r.preamble = r.preamble.Offset(), nil
		return nil, nil
	}
	return record, err
}

// command returns the next command, or none at the end of the file.
func (r *Reader) command() ([][]byte, error) {
	args, n, err := r.commands.Next()
	switch {
	case err == io.EOF:
		r.nextFile()
		return nil, nil
	case err == io.ErrUnexpectedEOF:
		return nil, r.cutOff(false)
	case err != nil:
		return nil, damaged(r.at+int64(n), err)
	case is(args[0], "MULTI"):
		if whole, err := r.findExec(r.at + int64(n)); err != nil {
			return nil, err
		} else if !whole {
			return nil, r.cutOff(true)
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

func damaged(at int64, err error) error {
	if errors.Is(err, ErrSyntax) {
		return fmt.Errorf("at byte %d: %w (redis-check-aof --fix cuts a file off where it is damaged)", at, err)
	}
	return fmt.Errorf("at byte %d: %w", at, err)
}

// findExec says whether the transaction whose first command is at an offset has an end.
func (r *Reader) findExec(from int64) (bool, error) {
	if gap := from - r.scoutAt; 0 <= gap && gap <= int64(r.scout.in.Buffered()) {
		_, _ = r.scout.in.Discard(int(gap)) // it is in the buffer
	} else {
		r.scout.in.Reset(io.NewSectionReader(r.files[0], from, r.files[0].size-from))
	}
	for r.scoutAt = from; ; {
		args, n, err := r.scout.Next()
		switch {
		case err == io.EOF || err == io.ErrUnexpectedEOF:
			return false, nil
		case err != nil:
			return false, damaged(r.scoutAt+int64(n), err)
		case is(args[0], "MULTI"):
			return false, damaged(r.scoutAt, fmt.Errorf("%w: a MULTI within a transaction", ErrSyntax))
		}
		if r.scoutAt += int64(n); is(args[0], "EXEC") {
			return true, nil
		}
	}
}

// cutOff ends a file that has no more whole commands or transactions.
func (r *Reader) cutOff(inMulti bool) error {
	f := r.files[0]
	tail := &Tail{File: f.Name(), Offset: r.at, Bytes: f.size - r.at, InMulti: inMulti}
	if len(r.files) > 1 {
		return fmt.Errorf("in the %s at byte %d: %w", tail.unit(), r.at, ErrCutOff)
	}
	r.dropped = tail
	r.nextFile()
	return nil
}

func (r *Reader) nextFile() {
	_ = r.files[0].Close() // it was only read
	r.before += r.files[0].size
	r.files, r.commands, r.at = r.files[1:], nil, 0
}
