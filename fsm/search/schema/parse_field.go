package schema

import (
	"math"
	"slices"

	"github.com/raftkv/raftkv/fsm/search/schema/expr"
)

// The defaults of HNSW, as in Redis.
const (
	defaultM              = 16
	defaultEFConstruction = 200
	defaultEFRuntime      = 10
	defaultEpsilon        = 0.01
)

// parseFields appends the fields that the remaining arguments declare.
func (d *Definition) parseFields(w *Words) {
	for w.Len() > 0 {
		f := Field{Identifier: w.name("field")}
		if f.Name = f.Identifier; w.Accept("AS") {
			f.Name = w.limited(w.valueOf("AS"))
		}
		switch {
		case len(d.Fields) == MaxFields:
			w.Failf("Schema is limited to %d fields", MaxFields)
		case d.Field(f.Name) >= 0:
			w.Failf("Duplicate field in schema - %s", f.Name)
		case w.Len() == 0:
			w.Failf("Field `%s` does not have a type", f.Name)
		}
		f.parse(w, d.On)
		d.Fields = append(d.Fields, f)
	}
	if d.textFields() > MaxTextFields {
		w.Failf("Schema is limited to %d TEXT fields", MaxTextFields)
	}
}

func (w *Words) valueOf(option string) string {
	if w.Len() == 0 {
		w.Failf("%s requires an argument", option)
	}
	return w.Text(option)
}

// parse parses the type and the options of f.
func (f *Field) parse(w *Words, on KeyType) {
	switch {
	case w.Accept("TEXT"):
		f.Type, f.Weight = Text, 1
	case w.Accept("TAG"):
		if f.Type = Tag; on == Hash {
			f.Separator = ','
		}
	case w.Accept("NUMERIC"):
		f.Type = Numeric
	case w.Accept("GEO"):
		f.Type = Geo
	case w.acceptNew("GEOSHAPE"):
		if f.Type = GeoShape; !w.Accept("SPHERICAL") && w.Accept("FLAT") {
			f.Coordinates = Planar
		}
	case w.Accept("VECTOR"):
		f.Type = Vector
		f.Vector.parse(w)
	default:
		w.Failf("Invalid field type for field `%s`", f.Name)
	}
	for f.parseOption(w) {
	}
	for f.Type != Vector && f.parseStorage(w, on) {
	}
	if f.NoIndex && f.IndexMissing {
		w.Failf("'Field cannot be defined with both `NOINDEX` and `INDEXMISSING` `%s` '", f.Name)
	}
}

// parseOption parses an option of f's type, and reports whether there was one.
func (f *Field) parseOption(w *Words) bool {
	switch text, tag := f.Type == Text, f.Type == Tag; {
	case !f.IndexMissing && w.Accept("INDEXMISSING"):
		f.IndexMissing = true
	case (text || tag) && w.Accept("INDEXEMPTY"):
		f.IndexEmpty = true
	case (text || tag) && w.Accept("WITHSUFFIXTRIE"):
		f.SuffixTrie = true
	case text && w.Accept("NOSTEM"):
		f.NoStem = true
	case text && w.Accept("WEIGHT"):
		f.Weight = w.Float("weight")
	case text && w.acceptNew("PHONETIC"):
		if f.Phonetic = true; !slices.Contains([]string{"dm:en", "dm:fr", "dm:pt", "dm:es"}, w.valueOf("PHONETIC")) {
			w.Failf("Matcher Format: <2 chars algorithm>:<2 chars language>. Support algorithms: double metaphone (dm). " +
				"Supported languages: English (en), French (fr), Portuguese (pt) and Spanish (es)")
		}
	case tag && w.Accept("CASESENSITIVE"):
		f.CaseSensitive = true
	case tag && w.Accept("SEPARATOR"):
		if s := w.valueOf("SEPARATOR"); len(s) == 1 && s[0] != 0 {
			f.Separator = s[0]
		} else {
			w.Failf("Tag separator must be a single character. Got `%s`", expr.Clip(s))
		}
	default:
		return false
	}
	return true
}

// parseStorage is like parseOption, for the options that come last.
func (f *Field) parseStorage(w *Words, on KeyType) bool {
	switch {
	case w.Accept("SORTABLE"):
		f.Sortable = true
		f.Unnormalized = w.Accept("UNF") || f.Unnormalized || f.Type == Numeric || f.CaseSensitive || on == JSON
	case w.Accept("NOINDEX"):
		f.NoIndex = true
	default:
		return false
	}
	return true
}

func (v *VectorOptions) parse(w *Words) {
	if v.Algorithm = Algorithm(w.choice("vector similarity algorithm", algorithmNames)); v.Algorithm.HasGraph() {
		v.M, v.EFConstruction, v.EFRuntime, v.Epsilon = defaultM, defaultEFConstruction, defaultEFRuntime, defaultEpsilon
	}
	want, got := w.Int("vector similarity number of parameters", 0, math.MaxInt), 0
	if want > w.Len() && v.Algorithm == HNSW && !w.basic {
		w.Failf("Bad arguments for vector similarity: not enough arguments")
	}
	if want%2 != 0 {
		w.Failf("Bad number of arguments for vector similarity index: got %d but expected even number "+
			"(as algorithm parameters should be submitted as named arguments)", want)
	}
	hasType, hasMetric := false, false
	for ; got < want && w.Len() > 0; got += 2 {
		switch {
		case w.Accept("TYPE"):
			v.Type, hasType = ElementType(w.choice(v.describe("TYPE"), elementTypeNames)), true
		case w.Accept("DISTANCE_METRIC"):
			v.Metric, hasMetric = Metric(w.choice(v.describe("DISTANCE_METRIC"), metricNames)), true
		default:
			v.parseNumber(w)
		}
	}
	const missing = "Missing mandatory parameter: cannot create %s index without specifying %s argument"
	switch {
	case got < want:
		w.Failf("Expected %d parameters but got %d", want, got)
	case !hasType:
		w.Failf(missing, v.Algorithm, "TYPE")
	case v.Dim == 0:
		w.Failf(missing, v.Algorithm, "DIM")
	case !hasMetric:
		w.Failf(missing, v.Algorithm, "DISTANCE_METRIC")
	case v.Algorithm == Vamana:
		v.completeVamana(w)
	}
}

func (v *VectorOptions) parseLimited(w *Words, name string, lo, hi int) int {
	n := w.Int(v.describe(name), 1, math.MaxInt)
	if n < lo || n > hi {
		w.Failf("ERR %s must be between %d and %d", name, lo, hi)
	}
	return n
}

func (v *VectorOptions) parseNumber(w *Words) {
	switch hnsw := v.Algorithm == HNSW; {
	case v.Algorithm == Vamana && v.parseVamana(w):
	case w.Accept("DIM"):
		v.Dim = v.parseLimited(w, "DIM", 1, MaxDim)
	case w.Accept("INITIAL_CAP"): // an allocation hint, which Redis does not use either
		w.Int(v.describe("INITIAL_CAP"), 0, math.MaxInt)
	case v.Algorithm == Flat && w.Accept("BLOCK_SIZE"): // likewise
		w.Int(v.describe("BLOCK_SIZE"), 1, math.MaxInt)
	case hnsw && w.Accept("M"):
		v.M = v.parseLimited(w, "M", 2, MaxM)
	case hnsw && w.Accept("EF_CONSTRUCTION"):
		v.EFConstruction = v.parseLimited(w, "EF_CONSTRUCTION", 1, MaxEF)
	case hnsw && w.Accept("EF_RUNTIME"):
		v.EFRuntime = v.parseLimited(w, "EF_RUNTIME", 1, MaxEF)
	case v.Algorithm.HasGraph() && w.Accept("EPSILON"):
		v.Epsilon = w.Float(v.describe("EPSILON"))
	default:
		w.Failf("Bad arguments for algorithm %s: %s", v.Algorithm, expr.Clip(w.Text("")))
	}
}

// describe names a parameter for an error.
func (v *VectorOptions) describe(parameter string) string {
	return "vector similarity " + v.Algorithm.String() + " index `" + parameter + "`"
}
