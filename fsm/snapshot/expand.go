package snapshot

import (
	"bytes"
	"io"

	"github.com/raftkv/raftkv/fsm/internal/base/cold"
	"github.com/raftkv/raftkv/fsm/keyspace"
)

// Expand writes the ordinary snapshot that the thin snapshot in r stands for. It needs no knowledge of value types, and
// memory only for the longest part of a collection. read returns a cold value, which is not retained.
func Expand(w io.Writer, r io.Reader, read func(cold.Ref) ([]byte, error)) error {
	return (&expander{out: newChunkWriter(w), read: read}).run(r)
}

// Measure returns the manifest of a thin snapshot, and the number of bytes that Expand writes for it.
func Measure(r io.Reader) (manifest []byte, size int64, err error) {
	var blank []byte
	x := &expander{out: newChunkWriter(io.Discard), read: func(ref cold.Ref) ([]byte, error) {
		if len(blank) < int(ref.Len) {
			blank = make([]byte, ref.Len)
		}
		return blank[:ref.Len], nil
	}}
	err = x.run(r)
	return x.manifest, x.out.written, err
}

// expander copies a snapshot key by key. It never looks at a cold value, so its chunks depend only on their lengths.
type expander struct {
	in       *chunkReader
	out      *chunkWriter
	read     func(cold.Ref) ([]byte, error)
	manifest []byte
	// replace, if set, is called before each key, and reports whether it has consumed that key.
	replace func(db int) bool
}

func (x *expander) run(r io.Reader) error {
	frames, err := readFrames(r)
	if err != nil {
		return err
	}
	x.in, x.out.blocks = &chunkReader{frames: frames, flags: flagLast}, true
	x.out.writeMagic()
	for more := true; more && x.ok(); {
		tag := x.in.next()
		more = tag != secEnd
		x.section(tag)
	}
	if x.in.err != nil {
		return x.in.err
	}
	return x.out.err
}

func (x *expander) ok() bool { return x.in.err == nil && x.out.err == nil }

func (x *expander) section(tag byte) {
	if tag == secColdFiles {
		x.manifest = bytes.Clone(x.in.bytes(new([]byte)))
		return
	}
	x.out.begin(tag)
	if tag == secDatabase {
		x.database()
	}
	for x.ok() && x.in.more() {
		x.copy(uint64(len(x.in.rest)))
	}
	if x.ok() { // a reader must not take the output for complete
		x.out.end()
	}
}

func (x *expander) database() {
	db := int(x.number())
	x.number() // the count of keys
	for x.ok() {
		switch {
		case x.in.more():
			x.out.beforeKey()
			if x.replace == nil || !x.replace(db) {
				x.key()
			}
		case x.in.flags&flagLast != 0:
			return
		default: // the next block
			x.in.flags = 0
		}
	}
}

func (x *expander) key() {
	kind, flags := x.in.byte(), x.in.byte()
	isString := keyspace.Type(kind) == keyspace.String
	x.out.byte(kind)
	x.out.byte(flags &^ (flagStub | flagPaged))
	x.number() // the version
	if flags&flagExpiry != 0 {
		x.number()
	}
	x.copy(x.number()) // the name
	switch {
	case flags&flagStub != 0 && isString:
		put(x.out, x.load(x.in.readStub().Ref))
	case flags&flagStub != 0: // the stored form is the parts with their lengths
		fill(x.out, x.load(x.in.readStub().Ref))
		x.out.uvarint(0)
	case isString:
		x.copy(x.number())
	default:
		for x.ok() && x.part(flags&flagPaged != 0) {
		}
	}
}

// part copies one part of a collection, and reports whether another follows.
func (x *expander) part(paged bool) bool {
	if paged {
		if ref := x.in.readRef(); ref.Len != 0 {
			x.in.skip(x.in.length()) // the summary
			put(x.out, x.load(ref))
			return true
		}
	}
	n := x.number()
	x.copy(n)
	return n != 0
}

func (x *expander) number() uint64 {
	n := x.in.uvarint()
	x.out.uvarint(n)
	return n
}

func (x *expander) copy(n uint64) { x.in.stream(n, func(data []byte) { fill(x.out, data) }) }

func (x *expander) load(ref cold.Ref) (stored []byte) {
	if x.ok() {
		stored, x.out.err = x.read(ref)
	}
	return stored
}
