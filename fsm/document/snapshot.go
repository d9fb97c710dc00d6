package document

import (
	"bytes"
	"encoding/binary"
	"errors"

	"github.com/raftkv/raftkv/fsm/wire"
	"github.com/raftkv/raftkv/resp/bigcopy"
)

// The snapshot form of a value is its packed form, or for a tree:
//
//	tagArrayTree   (value)...               tagEndTree
//	tagObjectTree  (name ordinal value)...  tagEndTree
//
// Members are sorted by name, so loading needs no sort. A part may end after any tree's start, entry or end.

const minPartSize = 16 << 10

var errInvalid = errors.New("invalid JSON document")

// Parts calls fn with each part of the snapshot form of v, and stops at the first error.
func (v Value) Parts(fn func(part []byte) error) error {
	if v.tree == nil {
		return fn(v.data)
	}
	w := partWriter{fn: fn}
	if w.value(v); w.err == nil && len(w.buf) > 0 {
		return fn(w.buf)
	}
	return w.err
}

type partWriter struct {
	fn  func([]byte) error
	buf []byte
	err error
}

func (w *partWriter) value(v Value) {
	w.buf = appendStart(w.buf, v)
	if t := v.tree; t != nil {
		w.flushIfFull()
		t.root.eachLeaf(0, func(leaf *node, _ int) bool {
			for r := leaf.run; len(r.data) > 0 && w.err == nil; {
				e := r.takeEntry(t.layout)
				w.buf = appendKey(w.buf, t.layout, e)
				w.value(e.value)
			}
			return w.err == nil
		})
		w.buf = append(w.buf, tagEndTree)
	}
	w.flushIfFull()
}

func (w *partWriter) flushIfFull() {
	if len(w.buf) >= minPartSize && w.err == nil {
		w.err, w.buf = w.fn(w.buf), w.buf[:0]
	}
}

// appendKey appends what precedes the value of an entry.
func appendKey(b []byte, l layout, e entry) []byte {
	if l == elements {
		return b
	}
	return binary.AppendUvarint(bigcopy.Append(b, e.name.data), e.ordinal)
}

// appendStart appends a packed value, or the start of a tree.
func appendStart(b []byte, v Value) []byte {
	switch {
	case v.tree == nil:
		return bigcopy.Append(b, v.data)
	case v.tree.layout == elements:
		return append(b, tagArrayTree)
	}
	return append(b, tagObjectTree)
}

// readEntry is the inverse of appendKey and appendStart, for untrusted input. The entry is inside depth
// containers. It aliases the input, and a tree in it is empty. The entry is invalid if c fails.
func readEntry(c *wire.Cursor, l layout, depth int) (e entry) {
	if l == indexedMembers {
		e.name, e.ordinal = readPacked(c, depth), c.Uvarint()
		c.Require(c.Err() == nil && e.name.Kind() == String)
	}
	if c.Len() == 0 || c.Rest()[0] != tagArrayTree && c.Rest()[0] != tagObjectTree {
		e.value = readPacked(c, depth)
		return e
	}
	t := emptyTree(elements)
	if c.Byte() == tagObjectTree {
		t.layout = indexedMembers
	}
	c.Require(depth < MaxDepth)
	e.value.tree = t
	return e
}

func readPacked(c *wire.Cursor, depth int) Value {
	n := checkedWidth(c.Rest(), depth)
	c.Require(n > 0)
	return Value{data: c.Take(uint64(n))}
}

// checkedWidth is like width for untrusted data inside depth containers. It returns 0 if the value is invalid.
func checkedWidth(data []byte, depth int) int {
	if len(data) == 0 {
		return 0
	}
	switch tag, n := data[0], int(tags[data[0]].width); {
	case n > len(data), (tag == tagFloat32 || tag == tagFloat64) && !isFinite(Value{data: data}.Float()):
		return 0
	case n > 0:
		return n
	case tag == tagArray || tag == tagObject:
		return checkedContainer(data, depth)
	case tag == tagInt || tag == tagString:
		length, n := binary.Uvarint(data[1:])
		if tag == tagInt {
			length = 0
		}
		if n > 0 && length <= uint64(len(data)-1-n) {
			return 1 + n + int(length)
		}
	}
	return 0
}

func checkedContainer(data []byte, depth int) int {
	if len(data) < headerSize || depth >= MaxDepth || width(data) > min(len(data), maxPacked) {
		return 0
	}
	isObject, values := data[0] == tagObject, Value{data: data}.Len()
	if isObject {
		values *= 2
	}
	body := data[headerSize:width(data)]
	for i := range values {
		n := checkedWidth(body, depth+1)
		if n == 0 || isObject && i%2 == 0 && tags[body[0]].kind != String {
			return 0
		}
		body = body[n:]
	}
	if len(body) > 0 {
		return 0
	}
	return width(data)
}

// detached returns v without an alias to the input that it was read from, if a container would retain that.
func (v Value) detached() Value {
	if len(v.data) > maxPacked {
		v.data = bigcopy.Clone(v.data)
	}
	return v
}

// Loader is the inverse of Value.Parts, for untrusted input. The zero Loader is ready to use.
type Loader struct {
	// Discard makes the Loader only validate. Done then returns an invalid Value.
	Discard bool

	open []openTree
	root Value
	done bool
}

// openTree is a tree whose end has not been read.
type openTree struct {
	leafWriter
	// last is the latest entry, if started. Its name is a copy, and its value is not set.
	last    entry
	started bool
}

// Add consumes a part without retaining it.
func (l *Loader) Add(part []byte) error {
	c := wire.NewCursor(part)
	for c.Len() > 0 {
		if last := len(l.open) - 1; last >= 0 && c.Rest()[0] == tagEndTree {
			c.Byte()
			v := l.open[last].finish()
			l.open[last], l.open = openTree{}, l.open[:last]
			l.store(v)
		} else if l.done || !l.addEntry(&c) {
			return errInvalid
		}
	}
	return nil
}

func (l *Loader) addEntry(c *wire.Cursor) bool {
	parent := &openTree{}
	if len(l.open) > 0 {
		parent = &l.open[len(l.open)-1]
	}
	e := readEntry(c, parent.layout, len(l.open))
	if c.Err() != nil {
		return false
	}
	if parent.layout == indexedMembers {
		if parent.started && compareNames(parent.last, e) >= 0 {
			return false
		}
		parent.last.ordinal, parent.started = e.ordinal, true
		parent.last.name.data = bigcopy.Append(parent.last.name.data[:0], e.name.data)
	}
	if t := e.value.tree; t != nil {
		l.open = append(l.open, openTree{leafWriter: newLeafWriter(t.layout)})
	} else {
		l.store(e.value)
	}
	return true
}

// store adds a complete value to the innermost open tree.
func (l *Loader) store(v Value) {
	switch l.done = len(l.open) == 0; {
	case l.Discard:
	case !l.done:
		parent := &l.open[len(l.open)-1]
		parent.add(entry{parent.last.ordinal, parent.last.name.detached(), v.detached()})
	case v.external():
		l.root = v.detached()
	default:
		l.root = Value{data: bytes.Clone(v.data)}
	}
}

// Done returns the value, and prepares l for the next.
func (l *Loader) Done() (Value, error) {
	root, done := l.root, l.done
	if *l = (Loader{Discard: l.Discard}); !done {
		return Value{}, errInvalid
	}
	return root, nil
}
