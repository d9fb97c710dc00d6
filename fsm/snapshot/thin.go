package snapshot

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"

	"github.com/raftkv/raftkv/fsm/internal/base/cold"
	"github.com/raftkv/raftkv/fsm/keyspace"
)

// A thin snapshot refers to cold values instead of holding them. See "Thin snapshots" in DESIGN.md.

// HeadSize is the number of bytes that IsThin needs.
const HeadSize = len(magic) + 2

// IsThin reports whether a snapshot that starts with head is thin.
func IsThin(head [HeadSize]byte) bool {
	return string(head[:len(magic)]) == magic && binary.LittleEndian.Uint16(head[len(magic):]) == thinFormat
}

var errThin = fmt.Errorf("%w: it refers to the cold files of the node that wrote it", ErrCorrupt)

// ReadThin is like ReadInto for a thin snapshot whose checkpoint is in dir. It reads no cold value. t must have tiering.
func ReadThin(r io.Reader, types *keyspace.Types, t Target, dir string) (*Loaded, error) {
	return (&loader{types: types, target: t, thinState: thinState{acceptThin: true, coldDir: dir}}).read(r)
}

// ReadWithoutKeys is like ReadInto, but leaves the databases empty. It accepts a thin snapshot.
func ReadWithoutKeys(r io.Reader, types *keyspace.Types, t Target) (*Loaded, error) {
	return (&loader{types: types, target: t, thinState: thinState{acceptThin: true, omitKeys: true}}).read(r)
}

// thinState is what a loader needs for a thin snapshot.
type thinState struct {
	acceptThin   bool
	omitKeys     bool   // see ReadWithoutKeys
	coldDir      string // see ReadThin
	restoreFiles func(manifest []byte) error
	manifest     []byte
}

// coldFlags returns the flags that describe where the value of an item is.
func coldFlags(it *keyspace.Item) byte {
	if it.Stub != nil {
		return flagStub
	}
	if _, paged := it.Members.(keyspace.ColdParts); paged {
		return flagPaged
	}
	return 0
}

// ref writes a location, which may be zero.
func (c *chunkWriter) ref(ref cold.Ref) {
	if c.uvarint(uint64(ref.Len)); ref.Len != 0 {
		c.uvarint(uint64(ref.File))
		c.uvarint(uint64(ref.Offset))
	}
}

func (c *chunkReader) readRef() (ref cold.Ref) {
	if ref.Len = c.bounded(maxColdLen); ref.Len != 0 {
		ref.File, ref.Offset = c.bounded(math.MaxUint32), c.bounded(math.MaxUint32)
	}
	return ref
}

// maxColdLen is far above the length of any value or page that goes cold.
const maxColdLen = 64 * cold.MaxSize

func (c *chunkReader) bounded(limit uint64) uint32 {
	n := c.uvarint()
	if n > limit {
		c.corrupt("invalid reference to a cold value")
		return 0
	}
	return uint32(n)
}

// stubHasTimes is set in the scan steps of a stub that is followed by its keyspace.MemberTimes.
const stubHasTimes = 1 << 30

func (c *chunkWriter) stub(s *keyspace.Stub) {
	c.ref(s.Ref)
	c.uvarint(uint64(s.Size))
	c.uvarint(uint64(s.InlineLen))
	if s.Times == nil {
		c.uvarint(uint64(s.ScanSteps))
		return
	}
	c.uvarint(uint64(s.ScanSteps | stubHasTimes))
	c.uvarint(uint64(s.Times.First))
	c.uvarint(uint64(s.Times.Last))
	c.uvarint(uint64(s.Times.Removed))
}

func (c *chunkReader) readStub() keyspace.Stub {
	number := func() int { return int(c.bounded(math.MaxInt32)) }
	s := keyspace.Stub{Ref: c.readRef(), Size: number(), InlineLen: number(), ScanSteps: number()}
	if s.ScanSteps&stubHasTimes != 0 {
		s.ScanSteps &^= stubHasTimes
		s.Times = &keyspace.MemberTimes{First: int64(c.uvarint()), Last: int64(c.uvarint()), Removed: int64(c.uvarint())}
	}
	return s
}

// pagedCollection is like collection, but precedes each part by a location. Unless that is zero, the part is a summary.
func (c *chunkWriter) pagedCollection(members keyspace.ColdParts) {
	err := members.LocalParts(func(part []byte, ref cold.Ref) error {
		if ref.Len != 0 && !c.kept.Keep(ref.File) {
			part, ref = c.scan(ref), cold.Ref{}
		}
		c.ref(ref)
		put(c, part)
		return c.err
	})
	if c.err == nil {
		c.err = err
	}
	c.ref(cold.Ref{})
	c.uvarint(0)
}

func (d *keyDecoder) pagedCollection(it *keyspace.Item) error {
	load, err := d.run.Loader(keyspace.Type(it.Type))
	pages, _ := load.(keyspace.ColdPartLoader)
	for err == nil {
		ref, part := d.readRef(), d.bytes(&d.text)
		if len(part) == 0 { // also after an error
			break
		}
		switch {
		case ref.Len == 0:
			err = load.Add(part)
		case pages == nil:
			err = errors.New("a value of this type has no cold pages")
		default:
			err = pages.AddCold(part, ref)
		}
	}
	if err == nil && d.err == nil {
		it.Members, err = load.Done()
	}
	return err
}

// coldFiles makes the files of a thin snapshot durable, and writes their manifest.
func (c *chunkWriter) coldFiles() {
	if c.kept == nil || c.err != nil {
		return
	}
	var manifest []byte
	manifest, c.err = c.kept.Finish()
	c.begin(secColdFiles)
	put(c, manifest)
	c.end()
}
