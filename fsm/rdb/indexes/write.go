package indexes

import (
	"math"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/fsm/document/jsonpath"
	"github.com/raftkv/raftkv/fsm/rdb"
	"github.com/raftkv/raftkv/fsm/search/schema"
)

// RaftKV's own auxiliary fields, which Redis skips. Each holds one stored form of a schema.Catalog.
const (
	auxIndex = "raftkv-search-index"
	// auxCopiedIndex is for an index that the file also has in the module's format. Releases of RaftKV that do not know
	// rdb.AuxSearchCopied read that format instead, and must not see the index twice.
	auxCopiedIndex = "raftkv-search-copied-index"
	auxDictionary  = "raftkv-search-dictionary"
)

// Write writes the indexes and dictionaries of c for RaftKV, and again for the search module of s if it has one. An
// empty catalog adds nothing, so the file then needs no module.
func Write(f *rdb.File, c *schema.Catalog, s Server) {
	var copied []*schema.Definition
	for _, d := range c.List() {
		name := auxIndex
		if s.Searches() && !isFatal(s.fileGaps(c, d)) {
			name, copied = auxCopiedIndex, append(copied, d)
		}
		f.Aux(name, string(c.Encode(d)))
	}
	for _, d := range c.Dictionaries() {
		f.Aux(auxDictionary, string(d.Encode()))
	}
	if !s.Searches() || len(c.List())+len(c.Dictionaries()) == 0 {
		return
	}
	f.Aux(rdb.AuxSearchCopied, strings.Join(s.Losses(c), "\n"))
	if len(copied) > 0 {
		writeIndexes(f, c, copied, s.version(copied))
	}
	if len(c.Dictionaries()) > 0 {
		writeDictionaries(f, c.Dictionaries())
	}
}

// version returns the encoding version for s. No release checks whether a version is too new for it.
func (s Server) version(list []*schema.Definition) int {
	hasVectors := func(d *schema.Definition) bool {
		return slices.ContainsFunc(d.Fields, func(f schema.Field) bool { return f.Type == schema.Vector })
	}
	switch {
	case s.Release >= Search82:
		return withoutHints
	case s.Release >= Search28:
		return withShapes
	case slices.ContainsFunc(list, hasVectors):
		return withMultiValues
	}
	return withPaths // which also suits the releases from 2.2 on
}

func writeIndexes(f *rdb.File, c *schema.Catalog, list []*schema.Definition, version int) {
	f.ModuleAux(rdb.ModuleType{Name: rdb.AuxIndexes, Version: version}, rdb.BeforeKeys, func(w rdb.ModuleWriter) {
		e := encoder{w, version}
		e.ints(len(list))
		for _, d := range list {
			e.index(d)
			e.texts(c.Aliases(d.Name))
		}
	})
}

type encoder struct {
	rdb.ModuleWriter
	version int
}

func (e encoder) text(s string) { e.Bytes([]byte(s + "\x00")) }

func (e encoder) ints(list ...int) {
	for _, n := range list {
		e.Uint(uint64(n))
	}
}

func (e encoder) intIf(present bool, n int) {
	if present {
		e.ints(n)
	}
}

func (e encoder) texts(list []string) {
	e.ints(len(list))
	for _, s := range list {
		e.text(s)
	}
}

func (e encoder) textIf(present bool, s string) {
	if e.ints(bitIf(present, 1)); present {
		e.text(s)
	}
}

func bitIf(set bool, bit int) int {
	if set {
		return bit
	}
	return 0
}

// index writes a definition up to its aliases. Redis indexes all keys of a file, so SKIPINITIALSCAN has no place.
func (e encoder) index(d *schema.Definition) {
	const notTemporary = -1000
	fields, flags := layOut(d)
	e.text(d.Name)
	e.ints(flags, len(fields))
	for i := range fields {
		e.field(&fields[i])
	}
	e.text(d.On.String())
	e.texts(d.Prefixes)
	for _, option := range []string{d.Filter, d.LanguageField, d.ScoreField, d.PayloadField} {
		e.textIf(option != "", option)
	}
	e.Double(d.Score)
	e.ints(slices.Index(languages, commonLanguage(d.Language)))
	e.intIf(e.version >= withIndexAll, 0)
	if d.CustomStopWords {
		e.ints(len(d.StopWords))
		for _, word := range d.StopWords {
			e.Bytes([]byte(word))
		}
	}
	e.intIf(d.NumSynonyms() > 0, d.NumSynonyms())
	for _, s := range d.Synonyms() {
		e.text(s.Term)
		e.texts(s.Groups)
	}
	e.ints(notTemporary)
}

// A storedField is a field with what Redis derives from it in FT.CREATE, and trusts when it loads a file.
type storedField struct {
	*schema.Field
	options      int
	sortPosition int  // among the sortable fields, or -1
	textPosition int  // among the text fields that queries can match, or the largest uint16
	multiple     bool // its JSON path may select several values
}

// layOut returns the fields and the flags of d. Source: RediSearch/src/spec.c:IndexSpec_AddFieldsInternal (8.8).
func layOut(d *schema.Definition) (fields []storedField, flags int) {
	flags = bitIf(!d.NoOffsets, hasOffsets) | bitIf(!d.NoFields, hasFieldFlags) | bitIf(!d.NoFrequencies, hasFrequencies) |
		bitIf(!d.NoHighlight, hasHighlights) | bitIf(d.MaxTextFields && !d.NoFields, isWide) |
		bitIf(d.CustomStopWords, hasStopWords) | bitIf(d.NumSynonyms() > 0, hasSynonyms)
	sortable, texts := 0, 0
	for i := range d.Fields {
		f := storedField{Field: &d.Fields[i], sortPosition: -1, textPosition: math.MaxUint16}
		text, tag := f.Type == schema.Text, f.Type == schema.Tag
		flags |= bitIf(f.Name != f.Identifier, hasRenamedField) | bitIf(f.Phonetic, hasPhonetic) | bitIf(text && f.SuffixTrie, hasSuffixTrie) |
			bitIf(f.Type == schema.Vector, hasVectors) | bitIf(f.Type == schema.GeoShape, hasShapes) | bitIf((text || tag) && !f.IndexEmpty, hasNonEmpty)
		f.options = bitIf(f.Sortable, isSortable) | bitIf(f.NoStem, noStem) | bitIf(f.NoIndex, noIndex) | bitIf(f.Phonetic, isPhonetic) |
			bitIf(f.Unnormalized, isUnnormalized) | bitIf(f.SuffixTrie, withSuffixTrie) | bitIf(f.IndexEmpty, indexEmpty) | bitIf(f.IndexMissing, indexMissing)
		if d.On == schema.JSON {
			path, err := jsonpath.CompileSelector([]byte(f.Identifier))
			f.multiple = err != nil || !path.Definite()
		}
		if f.Sortable {
			f.sortPosition, sortable = sortable, sortable+1
		}
		if text && !f.NoIndex {
			f.textPosition, texts = texts, texts+1
			if f.multiple && flags&hasRenamedField != 0 && !d.NoOffsets {
				f.options, flags = f.options|isUnordered, flags|hasUnorderedField
			}
		}
		fields = append(fields, f)
	}
	return fields, flags
}

var fieldTypes = [...]int{
	schema.Text: textField, schema.Tag: tagField, schema.Numeric: numericField, schema.Geo: geoField, schema.Vector: vectorField, schema.GeoShape: shapeField,
}

func (e encoder) field(f *storedField) {
	const trimsSpaceAndAccents = 0x6 // set on every tag field
	e.text(f.Name)
	e.textIf(f.Identifier != f.Name, f.Identifier)
	e.ints(fieldTypes[f.Type], f.options, f.sortPosition)
	switch f.Type {
	case schema.Text:
		e.ints(f.textPosition)
		e.Double(f.Weight)
	case schema.Tag:
		e.ints(trimsSpaceAndAccents | bitIf(f.CaseSensitive, 1))
		e.Bytes([]byte{f.Separator})
	case schema.Vector:
		e.vector(&f.Vector, f.multiple)
	case schema.GeoShape:
		e.ints(bitIf(f.Coordinates == schema.Spherical, 1))
	}
}

// defaultEpsilon is the EPSILON of a vector field that stores none.
const defaultEpsilon = 0.01

func (e encoder) vector(v *schema.VectorOptions, multiple bool) {
	const defaultHint = 1024 // of INITIAL_CAP and BLOCK_SIZE
	algorithm, hints := flat, e.version < withoutHints
	if v.Algorithm == schema.Vamana && !hints {
		algorithm = vamana
	} else if v.Algorithm.HasGraph() {
		algorithm = hnsw
	}
	e.ints(v.BlobSize())
	if algorithm != flat && e.version >= withTiers {
		e.ints(tiered, algorithm, bitIf(algorithm == vamana, v.Vamana.TrainingThreshold))
	} else {
		e.ints(algorithm)
	}
	e.ints(slices.Index(elementTypes, v.Type.String()), v.Dim, slices.Index(metrics, v.Metric.String()), bitIf(multiple, 1))
	e.intIf(hints, defaultHint)
	switch algorithm {
	case flat:
		e.intIf(hints, defaultHint)
	case hnsw:
		e.ints(v.M, v.EFConstruction, v.EFRuntime)
	case vamana:
		e.Uint(storedCompressions[slices.Index(compressions, v.Vamana.Compression.String())])
		e.ints(v.Vamana.Degree, v.EFConstruction, v.Vamana.Reduce, v.EFRuntime)
	}
	if algorithm != flat && !hints {
		e.Double(v.Epsilon)
	}
}
