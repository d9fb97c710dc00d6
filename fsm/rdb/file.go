package rdb

import (
	"encoding/binary"
	"io"
)

// File writes an RDB file as its content comes, in a fixed amount of memory. The order is:
// auxiliary fields, libraries, each database followed by its keys, and Close. Collections
// have the plain forms, one item after the other: Redis packs the small ones when it loads
// them. After the first error nothing more is written. Source: redis/src/rdb.c:rdbSaveRio.
type File struct {
	w       writer
	out     io.Writer
	target  Target
	sum     uint64 // of all that out has got
	written int64
	err     error
	joined  []byte // for a string that comes in pieces
}

// Key is a key in a File.
type Key struct {
	Name    []byte
	Expires int64 // Unix milliseconds, 0 for never
}

const (
	// filePiece is how much gathers before it is written.
	filePiece = 64 << 10
	// longString is the length above which a file's string is not compressed, because that
	// needs a copy of it.
	longString = 1 << 20
)

// NewFile begins a file for a target. timedHashes says whether it will have hashes with fields
// that expire.
func NewFile(out io.Writer, t Target, timedHashes bool) *File {
	f := &File{out: out, target: t}
	f.w = writer{b: appendHeader(nil, t.version(timedHashes)), file: f}
	f.w.lzf.begin(lzfHashes) // the largest table needs no search, which pays for many strings
	return f
}

// Aux writes an auxiliary field. Redis skips those that it does not know.
func (f *File) Aux(name, value string) {
	f.w.b = append(f.w.b, codeAux)
	f.w.string([]byte(name))
	f.w.string([]byte(value))
}

// Library writes the code of a library of functions.
func (f *File) Library(code []byte) {
	f.spill()
	f.w.b = append(f.w.b, codeFunction)
	f.w.string(code)
}

// Database begins a database with this many keys, of which so many expire.
func (f *File) Database(db, keys, expiring int) {
	f.w.b = append(f.w.b, codeDatabase)
	f.w.length(uint64(db))
	f.w.b = append(f.w.b, codeSizes)
	f.w.length(uint64(keys))
	f.w.length(uint64(expiring))
}

// String writes a string.
func (f *File) String(k Key, s []byte) {
	f.key(k, formString)
	f.w.string(s)
}

// Pieces writes a string of n bytes. each calls fn with its pieces in order.
func (f *File) Pieces(k Key, n int, each func(fn func(piece []byte))) {
	if n > longString {
		f.key(k, formString)
		f.w.length(uint64(n))
		each(f.raw)
		return
	}
	f.joined = f.joined[:0]
	each(func(piece []byte) { f.joined = append(f.joined, piece...) })
	f.String(k, f.joined)
}

// List writes a list of n elements. each calls fn with them in order, until fn returns false.
func (f *File) List(k Key, n int, each func(fn func(element []byte) bool)) {
	f.key(k, formList)
	f.w.strings(n, each)
}

// Set writes a set of n members.
func (f *File) Set(k Key, n int, each func(fn func(member []byte) bool)) {
	f.key(k, formSet)
	f.w.strings(n, each)
}

// ZSet writes a sorted set of n members. Redis loads it fastest in descending order.
func (f *File) ZSet(k Key, n int, each Scored) {
	f.key(k, formZSet2)
	f.w.scored(n, each)
}

// Hash writes a hash of n fields.
func (f *File) Hash(k Key, n int, each Pairs) {
	f.key(k, formHash)
	f.w.pairs(n, each)
}

// TimedHash writes a hash of n fields, some of which expire. The target must hold those.
func (f *File) TimedHash(k Key, n int, each Timed) {
	f.key(k, f.target.plainForm(Hash, true))
	f.w.timedFor(f.target, n, each)
}

// Stream begins a stream with this many nodes that have entries. It leaves out the others.
func (f *File) Stream(k Key, nodes int) *StreamWriter {
	f.key(k, f.target.streamForm())
	f.w.length(uint64(nodes))
	return f.target.streamWriter(&f.w)
}

// Err returns the first error of writing.
func (f *File) Err() error { return f.err }

// Close ends the file with its checksum, and returns how many bytes were written.
func (f *File) Close() (int64, error) {
	f.w.b = append(f.w.b, codeEnd)
	f.w.b = binary.LittleEndian.AppendUint64(f.w.b, checksumOn(f.sum, f.w.b))
	f.flush()
	return f.written, f.err
}

// key writes what comes before a value.
func (f *File) key(k Key, form byte) {
	f.spill()
	if k.Expires != 0 {
		f.w.b = binary.LittleEndian.AppendUint64(append(f.w.b, codeExpires), uint64(k.Expires))
	}
	f.w.b = append(f.w.b, form)
	f.w.string(k.Name)
}

// raw writes bytes as they are, however many.
func (f *File) raw(b []byte) {
	for len(b) > 0 && f.spill() {
		n := min(len(b), filePiece)
		f.w.b, b = append(f.w.b, b[:n]...), b[n:]
	}
}

// spill writes what has gathered, if that is enough. It returns false after an error.
func (f *File) spill() bool {
	if len(f.w.b) >= filePiece {
		f.flush()
	}
	return f.err == nil
}

func (f *File) flush() {
	if f.err == nil {
		var n int
		n, f.err = f.out.Write(f.w.b)
		f.sum, f.written = checksumOn(f.sum, f.w.b), f.written+int64(n)
	}
	f.w.b = f.w.b[:0]
}
