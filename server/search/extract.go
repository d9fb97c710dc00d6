package search

import (
	"bytes"
	"cmp"
	"errors"
	"math"
	"strconv"

	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/document"
	"github.com/raftkv/raftkv/fsm/document/jsonpath"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/search/schema"
	"github.com/raftkv/raftkv/fsm/search/schema/filter"
	"github.com/raftkv/raftkv/fsm/types/hash"
	"github.com/raftkv/raftkv/fsm/workmem"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/server/search/index"
	"github.com/raftkv/raftkv/server/search/vector"
)

// One path may take minPathSteps plus pathStepsPerByte for each byte of the document, which allows several passes.
const minPathSteps, pathStepsPerByte = 100_000, 16

var errPathTooCostly = errors.New("the path takes too much work on this document")

// openKeys returns the database that indexes cover, at v's log time.
func openKeys(v *fsm.PinnedState) *keyspace.View {
	view := v.Keys.View(0, keyspace.Instant{Logged: v.Now, Now: v.Now})
	view.ClusterVersion = v.System.Effective()
	return view
}

// A reader finds values in hashes and JSON documents. It is not safe for concurrent use.
type reader struct {
	def     *schema.Definition
	meter   *workmem.Meter            // is charged for all that a query loads; nil while indexing
	paths   map[string]*jsonpath.Path // nil for an invalid path
	key     []byte                    // scratch
	numbers []float64                 // scratch
}

// hash returns the hash at key, which is empty if there is none.
func (r *reader) hash(v *keyspace.View, key string) hash.View {
	r.key = append(r.key[:0], key...)
	h, _ := hash.Find(v, r.key) // an index has only keys of its own type
	return h
}

// root returns the JSON document at key.
func (r *reader) root(v *keyspace.View, key string) (root document.Value, ok bool) {
	r.key = append(r.key[:0], key...)
	if e, found := v.Peek(r.key); found {
		if h, is := e.Value().(document.Holder); is {
			return h.Root(), true
		}
	}
	return root, false
}

// eachMatch calls fn for the matches of a path until it returns false. An invalid path matches nothing.
func (r *reader) eachMatch(root document.Value, text string, fn func(document.Value) bool) error {
	path, known := r.paths[text]
	if !known {
		if r.paths == nil {
			r.paths = make(map[string]*jsonpath.Path)
		}
		if !r.meter.Reserve(jsonpath.Memory(text)) {
			return resp.ErrWorkingMemory
		}
		path, _ = jsonpath.Extended.Compile([]byte(text))
		r.paths[text] = path
	}
	if path == nil || !path.Selects() {
		return nil
	}
	budget := document.WorkMeter{MaxSteps: minPathSteps + pathStepsPerByte*root.Size(), Memory: r.meter}
	found := false
	path.Each(root, &budget, func(match document.Value) bool {
		found = true
		return budget.Spend(match.PrintSteps()) && fn(match)
	})
	if budget.Exhausted() {
		return errPathTooCostly
	}
	if fallback, ok := filter.Fallback(text); ok && !found {
		return r.eachMatch(root, fallback, fn)
	}
	return nil
}

// appendVector appends the blob of a JSON array of numbers.
func (r *reader) appendVector(dst []byte, f *schema.Field, array document.Value) (_ []byte, ok bool) {
	if array.Len() != f.Vector.Dim {
		return dst, false
	}
	r.numbers, ok = document.AppendFloats(r.numbers[:0], array)
	for _, n := range r.numbers {
		if ok = ok && vector.Config(f.Vector).Accepts(n); ok {
			dst = vector.Config(f.Vector).AppendElement(dst, n)
		}
	}
	return dst, ok
}

// An extractor copies the indexed values out of keys. It is not safe for concurrent use.
type extractor struct {
	reader
	filter *filter.Filter
	// maxBytes limits the memory of one document. Fields may share a value, so even its copies can exceed that.
	maxBytes int64
}

func newExtractor(def *schema.Definition) *extractor {
	return &extractor{reader: reader{def: def}, filter: filter.New(def, feature.Newest), maxBytes: math.MaxInt64}
}

// extract returns the state of a key, and about how many bytes it has copied.
func (x *extractor) extract(v *keyspace.View, key string) (c change, size int) {
	c.key, x.key = key, append(x.key[:0], key...)
	e, ok := v.PeekUndeclared(x.key)
	if !ok {
		return c, 0
	}
	if c.size = e.Size(); !x.filter.Accepts(v, e) {
		return c, 0
	}
	c.covered, c.doc = true, index.Document{Version: e.Version(), Values: make([]index.Value, len(x.def.Fields)), MaxBytes: x.maxBytes}
	if x.def.On == schema.Hash {
		c.err = x.fromHash(&c.doc, x.hash(v, key))
	} else if root, ok := x.root(v, key); ok {
		c.err = x.fromJSON(&c.doc, root)
	}
	for _, s := range x.def.Skips {
		if !v.WrittenSince(e, s.Version) && s.Version != 0 { // a definition that Admit estimates has no version yet
			clear(c.doc.Values[s.Field:])
		}
	}
	return c, documentSize(&c.doc)
}

// documentSize weighs d by the time that indexing takes, in which text dominates.
func documentSize(d *index.Document) (size int) {
	const textWeight = 16
	for i := range d.Values {
		size += valueSize(&d.Values[i], textWeight)
	}
	return size
}

// valueSize returns the bytes of v, with all but its vectors multiplied by weight.
func valueSize(v *index.Value, weight int) int {
	size := 8 * weight * len(v.Numbers)
	for _, s := range v.Strings {
		size += weight * len(s)
	}
	for _, blob := range v.Vectors {
		size += len(blob)
	}
	return size
}

func (x *extractor) fromHash(d *index.Document, h hash.View) error {
	text := func(name string) string {
		if name == "" {
			return ""
		}
		f, _ := h.Get([]byte(name))
		return string(f.Value)
	}
	d.Language, d.Score = text(x.def.LanguageField), text(x.def.ScoreField)
	for i := range x.def.Fields {
		field := &x.def.Fields[i]
		f, ok := h.Get([]byte(field.Identifier))
		switch d.MaxBytes -= int64(len(f.Value)); {
		case d.MaxBytes <= 0:
			return index.ErrTooLarge
		case !ok:
		case field.Type == schema.Vector:
			d.Values[i] = index.Value{Present: true, Vectors: [][]byte{bytes.Clone(f.Value)}}
		default:
			d.Values[i] = index.Value{Present: true, Strings: []string{string(f.Value)}}
		}
	}
	return nil
}

func (x *extractor) fromJSON(d *index.Document, root document.Value) error {
	text := func(path string) (s string) {
		if path != "" {
			s, _, _ = x.firstText(root, path) // the index's default replaces a value that cannot be read
		}
		return s
	}
	d.Language, d.Score = text(x.def.LanguageField), text(x.def.ScoreField)
	for i := range x.def.Fields {
		f, v := &x.def.Fields[i], &d.Values[i]
		var misfit error
		err := x.eachMatch(root, f.Identifier, func(match document.Value) bool {
			if v.Present = true; !x.addMatch(v, f, match) {
				misfit = describeMisfit(f, match)
			}
			return misfit == nil
		})
		if err = cmp.Or(err, misfit); err != nil {
			return &index.FieldError{Field: i, Err: err}
		}
		const stringHeader = 16
		if d.MaxBytes -= int64(valueSize(v, 1) + stringHeader*len(v.Strings)); d.MaxBytes <= 0 {
			return index.ErrTooLarge
		}
	}
	return nil
}

// addMatch adds one match of a field's path to v, and reports whether it fits the field.
func (x *extractor) addMatch(v *index.Value, f *schema.Field, match document.Value) bool {
	if match.Kind() != document.Array {
		return addScalar(v, f.Type, match)
	}
	if f.Type == schema.Vector {
		blob, ok := x.appendVector(make([]byte, 0, f.Vector.BlobSize()), f, match)
		v.Vectors = append(v.Vectors, blob)
		return ok
	}
	for element := range match.Elements() {
		if !addScalar(v, f.Type, element) {
			return false
		}
	}
	return true
}

// describeMisfit returns why a match does not fit its field, in Redis's words.
func describeMisfit(f *schema.Field, match document.Value) error {
	const format = "Invalid JSON type: %s type can represent only %s field"
	switch kind := match.Kind(); {
	case kind == document.String:
		return resp.Errorf(format, "String", "TEXT, TAG, GEO or GEOMETRY")
	case match.IsNumber():
		return resp.Errorf(format, "Numeric", "NUMERIC")
	case kind == document.Bool:
		return resp.Errorf(format, "Boolean", "TAG")
	case kind == document.Array && f.Type == schema.Vector && match.Len() != f.Vector.Dim:
		return resp.Errorf("Invalid vector length. Expected %d, got %d", f.Vector.Dim, match.Len())
	}
	return resp.Errorf("Invalid JSON type: the value does not fit a %v field", f.Type)
}

func addScalar(v *index.Value, t schema.FieldType, value document.Value) bool {
	switch kind := value.Kind(); {
	case kind == document.Null:
	case kind == document.String && t != schema.Numeric && t != schema.Vector:
		v.Strings = append(v.Strings, string(value.Text()))
	case kind == document.Bool && t == schema.Tag:
		v.Strings = append(v.Strings, strconv.FormatBool(value.Bool()))
	case value.IsNumber() && t == schema.Numeric:
		v.Numbers = append(v.Numbers, value.Float())
	default:
		return false
	}
	return true
}

// firstText returns the first match of a path as replies show it. ok is false if there is none, or it is null.
func (r *reader) firstText(root document.Value, path string) (text string, ok bool, err error) {
	err = r.eachMatch(root, path, func(match document.Value) bool {
		switch ok = match.Kind() != document.Null; {
		case match.Kind() == document.String:
			text = string(match.Text())
		case match.Bool():
			text = "1"
		case match.Kind() == document.Bool:
			text = "0"
		case ok:
			text = string(match.AppendJSON(nil))
		}
		return false
	})
	return text, ok, err
}
