package backlog

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
)

// Form numbers the form of effects. Programs with the same Form make the same changes of the
// same log. So a place within an entry, or a count of bytes, only means something together with
// it. Raise it whenever an entry gives other changes than before.
const Form = 1

// Cursor is the position of a change. It means the same on all nodes.
type Cursor struct {
	Index uint64 // of the log entry
	Place uint32 // among the entry's changes, from 0
}

// After returns the cursor that follows all changes of the entries up to index.
func After(index uint64) Cursor { return Cursor{Index: index + 1} }

// Next returns the cursor from which to go on after the change at c.
func (c Cursor) Next() Cursor { return Cursor{c.Index, c.Place + 1} }

// Compare returns -1, 0 or 1 if c is before, at or after other.
func (c Cursor) Compare(other Cursor) int {
	return cmp.Or(cmp.Compare(c.Index, other.Index), cmp.Compare(c.Place, other.Place))
}

// Type is the type of a value.
type Type uint8

// The types. None is for changes without keys, such as FLUSHDB and FUNCTION LOAD.
const (
	None Type = iota
	String
	List
	Set
	ZSet
	Hash
	Stream
)

// String is the name that the command TYPE gives.
func (t Type) String() string {
	return [...]string{"none", "string", "list", "set", "zset", "hash", "stream"}[t]
}

// Cause says why something changed.
type Cause uint8

// The causes.
const (
	Command Cause = iota
	Expired       // the effect is DEL, or HDEL for fields
	Evicted       // the effect is DEL
)

// String is "command", "expired" or "evicted".
func (c Cause) String() string { return [...]string{"command", "expired", "evicted"}[c] }

// Subject says what a change is about.
type Subject struct {
	DB int // the database in which the effect runs
	// Keys are the keys that it changes, without those that it only reads. There are none if it
	// is about whole databases or about functions. MSET may have one twice.
	Keys  [][]byte
	Type  Type // of their values; for a key that is removed, of the value that it had
	Cause Cause
}

// Change is one effect: a command that does to a copy of the data what was done here.
type Change struct {
	Subject
	Cursor Cursor
	Time   int64 // of the entry, in Unix milliseconds of the wall clock
	// Begins and Ends mark the first and the last of several changes that happened in one step:
	// in a transaction, a script or a single command. They belong between MULTI and EXEC, and are
	// always in one entry. A change that happened alone has neither.
	Begins, Ends bool
	// RESP is the command as an array of bulk strings. Its name is in upper case.
	RESP []byte
	// Offset is the sum of len(RESP) over all earlier changes since this Journal was made. Other
	// nodes count from elsewhere: only differences are the same there, and none across a gap.
	Offset int64
}

// Args appends the words of the command to dst. They point into c.RESP.
func (c *Change) Args(dst [][]byte) [][]byte {
	rest := c.RESP[bytes.IndexByte(c.RESP, '\n')+1:]
	for len(rest) > 0 {
		n, i := 0, 1
		for ; rest[i] != '\r'; i++ {
			n = n*10 + int(rest[i]-'0')
		}
		rest = rest[i+2:]
		dst, rest = append(dst, rest[:n:n]), rest[n+2:]
	}
	return dst
}

// ErrOff says that this node keeps no journal.
var ErrOff = errors.New("this node keeps no journal of changes")

// ErrBehind ends a Reader that has left more unread than it may.
var ErrBehind = errors.New("the reader is too far behind the changes")

// ErrClosed is what a Reader returns after Close.
var ErrClosed = errors.New("the reader of changes is closed")

// GoneError says that changes are not in the journal: newer ones have taken their room, or a
// snapshot has replaced the state.
type GoneError struct {
	Oldest Cursor // from here on the journal is complete
}

func (e *GoneError) Error() string {
	return fmt.Sprintf("the changes before log index %d are no longer kept", e.Oldest.Index)
}

// A stored change is a head, its keys, each after four bytes of length, and its command. These
// are the places of the head's fields.
const (
	atBegins  = 0
	atEnds    = 1
	atDB      = 2
	atKind    = 3 // Type, and Cause in the upper half
	atPlace   = 4
	atIndex   = 8
	atTime    = 16
	atKeys    = 24 // how many bytes they take
	atCommand = 32 // and how many it takes
	headSize  = 40
)

var le = binary.LittleEndian

// sizeOf returns how many bytes a stored change has.
func sizeOf(head []byte) int {
	return headSize + int(le.Uint64(head[atKeys:])+le.Uint64(head[atCommand:]))
}

func cursorOf(head []byte) Cursor {
	return Cursor{le.Uint64(head[atIndex:]), le.Uint32(head[atPlace:])}
}

// decode makes c point into a stored change.
func (c *Change) decode(b []byte) {
	c.Begins, c.Ends, c.DB = b[atBegins] != 0, b[atEnds] != 0, int(b[atDB])
	c.Type, c.Cause = Type(b[atKind]&15), Cause(b[atKind]>>4)
	c.Cursor, c.Time = cursorOf(b), int64(le.Uint64(b[atTime:]))
	end := headSize + int(le.Uint64(b[atKeys:]))
	c.Keys, c.RESP = c.Keys[:0], b[end:len(b):len(b)]
	for keys := b[headSize:end]; len(keys) > 0; {
		n := 4 + int(le.Uint32(keys))
		c.Keys, keys = append(c.Keys, keys[4:n:n]), keys[n:]
	}
}
