// Package jsonpath selects values in a document, with Redis's dialect of JSONPath or with its legacy paths. It does
// not change documents. tests/compat/documents/cts.go lists the differences from RFC 9535.
package jsonpath

import (
	"bytes"
	"slices"

	"github.com/raftkv/raftkv/fsm/document"
	"github.com/raftkv/raftkv/fsm/workmem"
)

// Limits on a path.
const (
	MaxLen     = 64 << 10
	MaxNesting = 64 // of filters and parentheses
)

// Path is a compiled path. It is immutable.
type Path struct {
	segments []segment
	legacy   bool
	unusual  bool // servers may disagree on the text, for example because it has a space
	extended bool // compiled in the Extended dialect

	projection *expression // if set, the path computes values
	computed   bool        // the projection is its only meaning, so segments is void
}

// segment maps a value to some of its children, or for descendants to itself and all its descendants.
type segment struct {
	kind   segmentKind
	name   []byte    // for oneName
	index  int       // for oneIndex
	union  []segment // of oneName or oneIndex
	slice  *slice
	filter filter
}

type segmentKind uint8

const (
	oneName segmentKind = iota
	oneIndex
	union
	sliced
	wildcard
	filtered
	descendants
)

type slice struct{ start, end, step int }

// IsLegacy reports whether text is a legacy path in the Basic dialect. Commands reply with one value for a legacy
// path, and with all matches for a JSONPath.
func IsLegacy(text []byte) bool {
	return len(text) == 0 || text[0] != '$' || len(text) > 1 && text[1] != '.' && text[1] != '['
}

// IsRoot reports whether text is the path of the root in either syntax.
func IsRoot(text []byte) bool { return len(text) == 1 && (text[0] == '$' || text[0] == '.') }

var (
	root       = &Path{}
	legacyRoot = &Path{legacy: true}
)

// Compile parses a JSONPath or legacy path in the Basic dialect. The result may alias text. The error is
// document.ErrNotUTF8, ErrTooComplex or a *SyntaxError.
func Compile(text []byte) (*Path, error) {
	legacy := IsLegacy(text)
	unusual := bytes.IndexByte(text, ' ') >= 0 || legacy && bytes.HasPrefix(text, []byte("$"))
	switch {
	case len(text) > MaxLen:
		return nil, ErrTooComplex
	case IsRoot(text) && legacy:
		return legacyRoot, nil
	case IsRoot(text):
		return root, nil
	case legacy:
		text = fromLegacy(text)
	}
	segments, err := parse(text)
	if err != nil {
		return nil, err
	}
	return &Path{segments: segments, legacy: legacy, unusual: unusual}, nil
}

// Memory estimates the bytes that compiling text takes, in any dialect.
func Memory[T string | []byte](text T) int {
	if len(text) > MaxLen {
		return 0
	}
	return workmem.TreeBytes(text)
}

// fromLegacy returns the JSONPath for a legacy path other than the root.
func fromLegacy(text []byte) []byte {
	if len(text) > 0 && text[0] == '.' {
		return slices.Concat([]byte("$"), text)
	}
	return slices.Concat([]byte("$."), text)
}

// Legacy reports whether p was compiled from a legacy path.
func (p *Path) Legacy() bool { return p.legacy }

// Definite reports whether p consists of single names and indexes, and so has at most one match.
func (p *Path) Definite() bool { return definite(p.segments) }

func definite(segments []segment) bool {
	for i := range segments {
		if segments[i].kind > oneIndex {
			return false
		}
	}
	return true
}

// Plain reports whether p means the same to every server: it is definite, is spelled in the usual way, and has no
// negative index, which might be out of range.
func (p *Path) Plain() bool {
	return !p.unusual && p.Definite() && !slices.ContainsFunc(p.segments, func(s segment) bool { return s.index < 0 })
}

// CutName splits a path that ends with a single name. ok is false for any other path.
func (p *Path) CutName() (parent *Path, name []byte, ok bool) {
	last := len(p.segments) - 1
	if last < 0 || p.segments[last].kind != oneName {
		return nil, nil, false
	}
	return &Path{segments: p.segments[:last], legacy: p.legacy, unusual: p.unusual, extended: p.extended}, p.segments[last].name, true
}

// Each calls yield with each match in doc, until it returns false or b runs out.
func (p *Path) Each(doc document.Value, b *document.WorkMeter, yield func(document.Value) bool) {
	w := walker{root: doc, extended: p.extended, meter: b}
	w.walk(p.segments, doc, yield)
}

// Locate is like Each, but also passes the location of each match, which is valid only during the call.
func (p *Path) Locate(doc document.Value, b *document.WorkMeter, yield func(at []document.PathElement, match document.Value) bool) {
	w := walker{root: doc, extended: p.extended, meter: b, tracking: true, at: make([]document.PathElement, 0, min(len(p.segments), 8))}
	w.walk(p.segments, doc, func(match document.Value) bool { return yield(w.at, match) })
}

// First returns the first match in doc. ok is false if there is none, or if b runs out.
func (p *Path) First(doc document.Value, b *document.WorkMeter) (match document.Value, ok bool) {
	p.Each(doc, b, func(v document.Value) bool {
		match, ok = v, true
		return false
	})
	return match, ok
}
