package searchmodel

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
)

// A Schema is one definition of an index for Documents.
type Schema struct {
	onJSON  bool
	options []string            // of the index
	fields  map[string][]string // the options of each field
	filter  filter
	vector  vectorField
	shapes  string // the coordinate system of the GEOSHAPE field, or "" without that field
	// wholeArrays lists the JSON fields whose path leads to the array instead of its elements.
	wholeArrays []string
}

// A filter is a FILTER of an index. The zero value is none.
type filter struct {
	text   string
	passes func(*Document) bool
}

var filters = []filter{
	{"@n>0 || exists(@tags)", func(d *Document) bool { return d.Numbers != nil && d.Numbers[0] > 0 || d.Tags != nil }},
	{"!(@n<0)", func(d *Document) bool { return d.Numbers == nil || d.Numbers[0] >= 0 }},
	{"@n!=1 && @n>-4 || !exists(@title)", func(d *Document) bool {
		return d.Numbers != nil && d.Numbers[0] != 1 && d.Numbers[0] > -4 || d.Title == nil
	}},
}

var (
	fieldNames = []string{"title", "body", "tags", "n", "place", "v"}
	fieldTypes = []string{"TEXT", "TEXT", "TAG", "NUMERIC", "GEO"}
)

// basic returns the schema of Create.
func basic(onJSON bool) *Schema {
	return &Schema{onJSON: onJSON, vector: basicVector, fields: map[string][]string{
		"title": {"WEIGHT 2"}, "body": {"NOSTEM", "INDEXMISSING"}, "tags": {"INDEXMISSING", "INDEXEMPTY"}, "n": {"INDEXMISSING"},
	}}
}

// NewSchema returns a schema with random options.
func NewSchema(r *rand.Rand, onJSON bool) *Schema {
	choose := func(oneIn int, options ...string) []string {
		return slices.DeleteFunc(slices.Clone(options), func(string) bool { return r.IntN(oneIn) > 0 })
	}
	s := &Schema{onJSON: onJSON, fields: map[string][]string{
		"title": choose(2, "WEIGHT 2", "NOSTEM", "PHONETIC dm:en", "WITHSUFFIXTRIE", "INDEXEMPTY", "INDEXMISSING"),
		"body":  choose(2, "WEIGHT 0.5", "NOSTEM", "PHONETIC dm:en", "WITHSUFFIXTRIE", "INDEXMISSING"),
		"tags":  choose(2, "SEPARATOR ;", "CASESENSITIVE", "WITHSUFFIXTRIE", "INDEXEMPTY", "INDEXMISSING"),
		"n":     choose(2, "INDEXMISSING"), "place": choose(2, "INDEXMISSING"), "v": choose(2, "INDEXMISSING"),
		"shape": choose(2, "INDEXMISSING"),
	}}
	s.vector, s.shapes = newVectorField(r), pick(r, []string{"FLAT", "SPHERICAL"})
	for _, name := range fieldNames[:len(fieldNames)-1] {
		s.fields[name] = append(s.fields[name], pick(r, []string{"", "SORTABLE", "SORTABLE UNF"}))
		if !s.has(name, "INDEXMISSING") {
			s.fields[name] = append(s.fields[name], choose(4, "NOINDEX")...)
		}
	}
	s.options = choose(4, "NOOFFSETS", "NOHL", "NOFREQS", "SKIPINITIALSCAN", pick(r, []string{"NOFIELDS", "MAXTEXTFIELDS"}), "SCORE 0.5", "SCORE_FIELD id",
		pick(r, []string{"STOPWORDS 0", "STOPWORDS 1 the"}), "LANGUAGE turkish LANGUAGE_FIELD language")
	if onJSON {
		s.wholeArrays = choose(3, fieldNames[:len(fieldNames)-1]...)
	}
	if r.IntN(3) == 0 {
		s.filter, s.wholeArrays = pick(r, filters), slices.DeleteFunc(s.wholeArrays, func(name string) bool { return name == "n" })
	}
	return s
}

// Vary returns another random schema that suits the documents written for s.
func (s *Schema) Vary(r *rand.Rand) *Schema {
	for {
		next := NewSchema(r, s.onJSON)
		if s.onJSON || next.has("tags", "SEPARATOR ;") == s.has("tags", "SEPARATOR ;") && next.vector.element == s.vector.element {
			return next
		}
	}
}

// Create returns the FT.CREATE command of an index for the documents under prefix.
func (s *Schema) Create(index, prefix string) []string {
	args := []string{"FT.CREATE", index, "ON", "HASH", "PREFIX", "1", prefix}
	options := strings.Join(s.options, " ")
	if s.onJSON {
		args[3], options = "JSON", strings.ReplaceAll(options, "_FIELD ", "_FIELD $.")
	}
	if s.filter.text != "" {
		args = append(args, "FILTER", s.filter.text)
	}
	args = append(append(args, strings.Fields(options)...), "SCHEMA")
	types := append(slices.Clip(fieldTypes), s.vector.declaration())
	for i, name := range fieldNames {
		if slices.Contains(s.wholeArrays, name) {
			args = append(args, "$."+name, "AS")
		} else if s.onJSON {
			args = append(args, "$."+name+"[*]", "AS")
		}
		args = append(args, strings.Fields(name+" "+types[i]+" "+strings.Join(s.fields[name], " "))...)
	}
	if s.shapes == "" {
		return args
	}
	if s.onJSON {
		args = append(args, "$.shape", "AS")
	}
	return append(append(args, "shape", "GEOSHAPE", s.shapes), s.fields["shape"]...)
}

// NewDocument is like the function NewDocument, but most results also have a shape.
func (s *Schema) NewDocument(r *rand.Rand) Document {
	d := NewDocument(r, s.onJSON)
	if r.IntN(5) > 0 {
		d.Shape = newBox(r, 0)
	}
	return d
}

// Hash is like d.Hash, with the separator, the language and the type of vector that s needs.
func (s *Schema) Hash(d Document) []string {
	pairs := append(d.Hash(), "language", "english")
	if i := slices.Index(pairs, "tags"); i >= 0 {
		pairs[i+1] = s.joinTags(&d)
	}
	if i := slices.Index(pairs, "v"); i >= 0 {
		pairs[i+1] = s.vector.blob(d.Vectors[0])
	}
	return pairs
}

// JSON is like Hash for d.JSON.
func (s *Schema) JSON(d Document) string {
	return strings.Replace(`{"language":"english",`+d.JSON()[1:], ",}", "}", 1)
}

func (s *Schema) joinTags(d *Document) string {
	if s.has("tags", "SEPARATOR ;") {
		return strings.Join(d.Tags, " ; ")
	}
	return strings.Join(d.Tags, " , ")
}

// Covers reports whether d passes the FILTER of s.
func (s *Schema) Covers(d Document) bool { return s.filter.text == "" || s.filter.passes(&d) }

// SkipsScan reports whether the index omits the keys that have not been written since its creation.
func (s *Schema) SkipsScan() bool { return s.hasOption("SKIPINITIALSCAN") }

func (s *Schema) has(field, option string) bool { return slices.Contains(s.fields[field], option) }
func (s *Schema) hasOption(option string) bool  { return slices.Contains(s.options, option) }

// indexed returns what queries can match of d.
func (s *Schema) indexed(d Document) *Document {
	switch d.stopWords = stopWords; {
	case s.hasOption("STOPWORDS 0"):
		d.stopWords = nil
	case s.hasOption("STOPWORDS 1 the"):
		d.stopWords = []string{"the"}
	}
	dropIf(s.has("title", "NOINDEX"), &d.Title)
	dropIf(s.has("body", "NOINDEX"), &d.Body)
	dropIf(s.has("tags", "NOINDEX"), &d.Tags)
	dropIf(s.has("n", "NOINDEX"), &d.Numbers)
	dropIf(s.has("place", "NOINDEX"), &d.Places)
	return &d
}

func dropIf[T any](condition bool, values *[]T) {
	if condition {
		*values = nil
	}
}

// queryOptions returns the arguments that the clauses of g need.
func (g *generator) queryOptions() []string {
	args := []string{"DIALECT", strconv.Itoa(g.dialect)}
	if g.verbatim {
		args = append(args, "VERBATIM")
	}
	if g.schema.hasOption("LANGUAGE turkish LANGUAGE_FIELD language") {
		args = append(args, "LANGUAGE", "english")
	}
	if len(g.params) > 0 {
		args = append(append(args, "PARAMS", strconv.Itoa(len(g.params))), g.params...)
	}
	return args
}
