package backlog

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
)

// Form is the version of the effect encoding. Binaries with the same Form produce the same changes
// from the same log, so Cursor.Place and byte offsets are comparable only within one Form.
// Increment it whenever the same log entry would produce different changes.
const Form = 1

// Cursor identifies a change. It is valid on every node.
type Cursor struct {
	Index uint64 // log index
	Place uint32 // zero-based position among the entry's changes
}

// After returns the cursor that follows all changes of the entries up to index.
func After(index uint64) Cursor { return Cursor{Index: index + 1} }

// Next returns the cursor at which to resume after the change at c.
func (c Cursor) Next() Cursor { return Cursor{c.Index, c.Place + 1} }

// Compare returns -1, 0 or 1 if c is before, at or after other.
func (c Cursor) Compare(other Cursor) int {
	return cmp.Or(cmp.Compare(c.Index, other.Index), cmp.Compare(c.Place, other.Place))
}

// Type is the number of a value type, as in package keyspace.
type Type uint8

// MaxTypes bounds the numbers of value types.
const MaxTypes = 32

// Types is a set of value types.
type Types uint32

// With returns the set with t added.
func (s Types) With(t Type) Types { return s | 1<<t }

// Contains reports whether t is in the set.
func (s Types) Contains(t Type) bool { return s&(1<<t) != 0 }

// Cause is the reason for a change.
type Cause uint8

// Causes of a change.
const (
	Command Cause = iota
	Expired       // the effect is DEL, or HDEL for fields
	Evicted       // the effect is DEL
	Gave          // no effect; see Handover
	Took          // likewise
)

// String returns "command", "expired", "evicted", "gave" or "took".
func (c Cause) String() string {
	return [...]string{"command", "expired", "evicted", "gave", "took"}[c]
}

// Subject describes what a change affects.
type Subject struct {
	DB int
	// Keys lists the keys written, not those only read. It is empty for changes to whole databases
	// or to functions. MSET may repeat a key.
	Keys  [][]byte
	Type  Type // for a removed key, the type it had; meaningless without Keys
	Cause Cause
	// Affected holds the types of all values that the causing command changed, removed or
	// overwrote. It need not include Type.
	Affected Types
}

// Change is one effect: a command that reproduces a write on a copy of the data.
type Change struct {
	Subject
	Cursor Cursor
	Time   int64 // the entry's wall-clock time, in Unix milliseconds
	// Begins and Ends mark the first and last change of an atomic group: a transaction, a script,
	// or a command with several effects. A group belongs inside MULTI/EXEC and never spans entries.
	// A lone change has neither flag.
	Begins, Ends bool
	// RESP is the command as an array of bulk strings. Its name is in upper case.
	RESP []byte
	// Offset is the sum of len(RESP) over all earlier changes in this Backlog. Each node starts
	// counting at a different point, so only differences between offsets are meaningful, and only
	// if no changes were lost in between.
	Offset int64
}

// Args appends the command's arguments to dst. They alias c.RESP.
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

// ErrOff means that the backlog is disabled on this node.
var ErrOff = errors.New("replication backlog is disabled")

// ErrBehind means that a Reader's lag exceeded Options.MaxLag, or the node's free memory.
var ErrBehind = errors.New("backlog reader is too far behind")

// ErrClosed is returned by a Reader after Close.
var ErrClosed = errors.New("backlog reader is closed")

// GoneError means that the requested changes are no longer available: they were overwritten, or a
// snapshot replaced the state.
type GoneError struct {
	Oldest Cursor // oldest available cursor
}

func (e *GoneError) Error() string {
	return fmt.Sprintf("the changes before log index %d are no longer kept", e.Oldest.Index)
}

// A stored change is a header, its keys (each with a 4-byte length), and its command. These are the
// offsets of the header fields.
const (
	offBegins   = 0
	offEnds     = 1
	offDB       = 2
	offPlace    = 4
	offIndex    = 8
	offTime     = 16
	offKeys     = 24 // size of the keys
	offCommand  = 32 // size of the command
	offAffected = 40
	offKind     = 44 // Cause in the low three bits, Type in the others
	headerSize  = 45
)

var le = binary.LittleEndian

// sizeOf returns the total size of a stored change, given its header.
func sizeOf(head []byte) int {
	return headerSize + int(le.Uint64(head[offKeys:])+le.Uint64(head[offCommand:]))
}

func cursorOf(head []byte) Cursor {
	return Cursor{le.Uint64(head[offIndex:]), le.Uint32(head[offPlace:])}
}

// decode sets c to alias the stored change b.
func (c *Change) decode(b []byte) {
	c.Begins, c.Ends, c.DB = b[offBegins] != 0, b[offEnds] != 0, int(le.Uint16(b[offDB:]))
	c.Type, c.Cause, c.Affected = Type(b[offKind]>>3), Cause(b[offKind]&7), Types(le.Uint32(b[offAffected:]))
	c.Cursor, c.Time = cursorOf(b), int64(le.Uint64(b[offTime:]))
	end := headerSize + int(le.Uint64(b[offKeys:]))
	c.Keys, c.RESP = c.Keys[:0], b[end:len(b):len(b)]
	for keys := b[headerSize:end]; len(keys) > 0; {
		n := 4 + int(le.Uint32(keys))
		c.Keys, keys = append(c.Keys, keys[4:n:n]), keys[n:]
	}
}
