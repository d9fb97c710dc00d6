// Package archive defines the files of the point-in-time recovery archive, and rebuilds a state from
// them. An archive holds snapshots of the state machine (bases) and the committed log entries that
// follow them (segments). Package shipper decides who writes what, and when. See DESIGN.md.
package archive

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"time"

	"github.com/raftkv/raftkv/server/backup/agefile"
	"github.com/raftkv/raftkv/server/backup/store"
)

// Subdirectory is where the archive lives within the --backup-to location.
const Subdirectory = "archive"

const (
	magic  = "RKVARCH\n"
	format = 1
	// maxHeader and maxFile bound what a reader allocates for a header, and for a head or segment.
	maxHeader = 16 << 20
	maxFile   = 128 << 20
)

var (
	// ErrDamaged means that a file is truncated, fails a checksum or authentication, or does not match its name.
	ErrDamaged = agefile.ErrDamaged
	// ErrNewer means that a file has a format that this binary does not know.
	ErrNewer = errors.New("a newer version of raftkv wrote the file")

	castagnoli = crc32.MakeTable(crc32.Castagnoli)
	le         = binary.LittleEndian
)

// Point is the state after a log entry.
type Point struct {
	Index uint64 `json:"index"`
	// ID is the random ID of the entry's batch, or 0 if it is unknown. It distinguishes the histories
	// of two copies of one cluster.
	ID uint64 `json:"id,omitempty"`
	// Time is the cluster's wall-clock time, in Unix milliseconds.
	Time int64 `json:"time_ms"`
}

// Conflicts reports whether p and other are different entries at the same index.
func (p Point) Conflicts(other Point) bool {
	return p.Index == other.Index && p.ID != other.ID && p.ID != 0 && other.ID != 0
}

// String returns the index and the time, in a form that raftkv restore accepts.
func (p Point) String() string { return fmt.Sprintf("index %d (%s)", p.Index, FormatTime(p.Time)) }

// FormatTime formats Unix milliseconds as RFC 3339 in UTC.
func FormatTime(ms int64) string { return time.UnixMilli(ms).UTC().Format("2006-01-02T15:04:05.000Z") }

// Entry is a committed log entry.
type Entry struct {
	Point
	Term uint64
	Data []byte // encoded by fsm/entry
}

// Mark locates a destructive command.
type Mark struct {
	Point
	Text     string `json:"text"`
	Position int    `json:"position"` // see fsm.Flush
}

// Segment holds every entry with commands after the index After.Index, up to its last entry.
type Segment struct {
	Cluster string  `json:"cluster"`
	After   Point   `json:"after"`
	Marks   []Mark  `json:"marks,omitempty"`
	Entries []Entry `json:"-"` // not empty
}

// File returns the segment's place in the archive.
func (s *Segment) File() File {
	last := s.Entries[len(s.Entries)-1]
	return File{Cluster: s.Cluster, After: s.After.Index, Last: Point{Index: last.Index, Time: last.Time}, Marked: len(s.Marks) > 0}
}

// Encode returns the content of the segment's file.
func (s *Segment) Encode() []byte {
	size := 4 << 10
	for i := range s.Entries {
		size += entryHeader + len(s.Entries[i].Data)
	}
	b := appendHeader(make([]byte, 0, size), s)
	for i := range s.Entries {
		e := &s.Entries[i]
		for _, n := range [...]uint64{e.Index, e.Term, e.ID, uint64(e.Time)} {
			b = le.AppendUint64(b, n)
		}
		b = append(le.AppendUint32(b, uint32(len(e.Data))), e.Data...)
	}
	return le.AppendUint32(b, crc32.Checksum(b, castagnoli))
}

// entryHeader is the size of an entry's index, term, ID, time and length.
const entryHeader = 4*8 + 4

// decodeSegment parses a segment's file. The entries alias b.
func decodeSegment(b []byte) (*Segment, error) {
	s, in := new(Segment), bytes.NewReader(b)
	if err := readHeader(in, s); err != nil {
		return nil, err
	}
	end := len(b) - crc32.Size
	if in.Len() <= crc32.Size || le.Uint32(b[end:]) != crc32.Checksum(b[:end], castagnoli) {
		return nil, fmt.Errorf("%w: truncated data or checksum mismatch", ErrDamaged)
	}
	for rest, last := b[len(b)-in.Len():end], s.After.Index; len(rest) > 0; {
		if len(rest) < entryHeader || le.Uint64(rest) <= last || int64(le.Uint32(rest[32:])) > int64(len(rest)-entryHeader) {
			return nil, fmt.Errorf("%w: invalid entry after index %d", ErrDamaged, last)
		}
		size := entryHeader + int(le.Uint32(rest[32:]))
		at := Point{Index: le.Uint64(rest), ID: le.Uint64(rest[16:]), Time: int64(le.Uint64(rest[24:]))}
		s.Entries = append(s.Entries, Entry{at, le.Uint64(rest[8:]), rest[entryHeader:size:size]})
		rest, last = rest[size:], at.Index
	}
	return s, nil
}

// BaseHeader describes a base, which is a snapshot of the state machine.
type BaseHeader struct {
	Cluster string `json:"cluster"`
	At      Point  `json:"at"`
	// Group names a group of a sharded cluster. It is empty for the home group, which stands for the cluster.
	Group string `json:"group,omitempty"`
	// LocalLogin is backup.Source.LocalLogin of the writer.
	LocalLogin bool `json:"local_login,omitempty"`
}

// File returns the base's place in the archive.
func (b BaseHeader) File() File {
	return File{Cluster: b.Cluster, Base: true, Last: Point{Index: b.At.Index, Time: b.At.Time}}
}

// Encode returns the start of the base's file. The snapshot, which has its own checksums, follows.
func (b BaseHeader) Encode() []byte { return appendHeader(nil, b) }

var errMisnamed = fmt.Errorf("%w: content does not match the file name", ErrDamaged)

// readSegment reads and verifies a segment.
func readSegment(ctx context.Context, s store.Store, f File) (*Segment, error) {
	b, err := readFile(ctx, s, f.Name())
	if err != nil {
		return nil, err
	}
	seg, err := decodeSegment(b)
	if err == nil && seg.File() != f {
		err = errMisnamed
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", s.Location(f.Name()), err)
	}
	return seg, nil
}

func readFile(ctx context.Context, s store.Store, name string) ([]byte, error) {
	in, size, err := s.Open(ctx, name)
	if err != nil {
		return nil, err
	}
	defer in.Close()
	if size < 0 || size > maxFile {
		return nil, fmt.Errorf("%s: %w: invalid size of %d bytes", s.Location(name), ErrDamaged, size)
	}
	// The plaintext of an encrypted file is shorter than size, and complete only at EOF.
	b := bytes.NewBuffer(make([]byte, 0, size+bytes.MinRead))
	if _, err := b.ReadFrom(io.LimitReader(in, size)); err != nil {
		return nil, fmt.Errorf("%s: %w", s.Location(name), err)
	}
	return b.Bytes(), nil
}

// appendHeader appends the header that starts every file. b must be empty.
func appendHeader(b []byte, fields any) []byte {
	text, _ := json.Marshal(fields) // only numbers and strings, so it cannot fail
	b = le.AppendUint32(le.AppendUint32(append(b, magic...), format), uint32(len(text)))
	b = append(b, text...)
	return le.AppendUint32(b, crc32.Checksum(b, castagnoli))
}

// readHeader reads exactly a header from in. It checks the checksum before the format number, so
// that damage is not mistaken for a newer format.
func readHeader(in io.Reader, fields any) error {
	const fixed = len(magic) + 8
	var read bytes.Buffer // grows with the input, rather than with the claimed length
	_, err := io.CopyN(&read, in, int64(fixed))
	if err == nil {
		size := le.Uint32(read.Bytes()[fixed-4:])
		if !bytes.HasPrefix(read.Bytes(), []byte(magic)) || size > maxHeader {
			return fmt.Errorf("%w: invalid header", ErrDamaged)
		}
		_, err = io.CopyN(&read, in, int64(size)+crc32.Size)
	}
	b, end := read.Bytes(), read.Len()-crc32.Size
	switch {
	case err == io.EOF:
		return fmt.Errorf("%w: truncated header", ErrDamaged)
	case err != nil:
		return err
	case le.Uint32(b[end:]) != crc32.Checksum(b[:end], castagnoli):
		return fmt.Errorf("%w: header checksum mismatch", ErrDamaged)
	case le.Uint32(b[len(magic):]) != format:
		return ErrNewer
	case json.Unmarshal(b[fixed:end], fields) != nil:
		return fmt.Errorf("%w: invalid header", ErrDamaged)
	}
	return nil
}
