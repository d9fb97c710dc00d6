package indexes

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/raftkv/raftkv/fsm/rdb"
	"github.com/raftkv/raftkv/fsm/search/schema"
)

// Redis stores all definitions in the auxiliary data of the module type ft_index0. Strings end with a NUL, except for
// stop words and separators. Source: RediSearch/src/spec.c:IndexSpec_RdbSave (2.0 to 8.10).
//
//	data:  when it loads, count, index...
//	index: name, flags, count, field..., rule, [stop words], [synonyms], timeout, count, alias...

// The encoding versions that change the layout.
const (
	firstVersion    = 17
	withPaths       = 18
	withBlobSize    = 20
	withMultiValues = 21
	withTiers       = 22
	withShapes      = 23
	withIndexAll    = 24
	withoutHints    = 25 // vector fields have no allocation hints, and have their epsilon
	withRerank      = 27
	lastVersion     = 27
)

// Flags of an index.
const (
	hasOffsets     = 0x1
	hasFieldFlags  = 0x2
	hasStopWords   = 0x8
	hasFrequencies = 0x10
	hasHighlights  = 0x40
	isWide         = 0x80
	hasSynonyms    = 0x100
	isTemporary    = 0x200
)

// Flags of an index that summarize its fields.
const (
	hasPhonetic       = 0x400
	hasRenamedField   = 0x4000
	hasVectors        = 0x8000
	hasSuffixTrie     = 0x10000
	hasUnorderedField = 0x20000
	hasShapes         = 0x40000
	hasNonEmpty       = 0x80000 // a text or tag field lacks INDEXEMPTY
)

// Options of a field.
const (
	isSortable     = 0x1
	noStem         = 0x2
	noIndex        = 0x4
	isPhonetic     = 0x8
	isUnnormalized = 0x20
	withSuffixTrie = 0x40
	isUnordered    = 0x80 // queries with SLOP or INORDER cannot use it
	indexEmpty     = 0x100
	indexMissing   = 0x200
)

// The types of fields.
const (
	textField = 1 << iota
	numericField
	geoField
	tagField
	vectorField
	shapeField
)

// fieldOptions lists the bits of a field's options, in an order that FT.CREATE accepts.
var fieldOptions = []struct {
	bit   uint64
	words string
}{
	{noStem, "NOSTEM"}, {isPhonetic, "PHONETIC dm:en"}, {withSuffixTrie, "WITHSUFFIXTRIE"}, {indexEmpty, "INDEXEMPTY"}, {indexMissing, "INDEXMISSING"},
	{isSortable, "SORTABLE"}, {isSortable | isUnnormalized, "UNF"}, {noIndex, "NOINDEX"},
}

// The algorithms of vector fields. A tiered index wraps a graph.
const (
	flat = iota
	hnsw
	tiered
	vamana
)

// These lists are in the order of Redis's enumerations.
var (
	elementTypes = strings.Fields("FLOAT32 FLOAT64 BFLOAT16 FLOAT16 INT8 UINT8")
	metrics      = strings.Fields("L2 IP COSINE")
	languages    = strings.Fields(`english arabic basque catalan chinese danish dutch finnish french german greek hindi hungarian italian
		indonesian irish lithuanian nepali norwegian portuguese romanian russian spanish swedish tamil turkish armenian serbian yiddish tagalog
		malay`)
)

var errMalformed = errors.New("they are malformed")

// FromRecord returns the definitions and dictionaries in a record of an RDB file from Redis or RaftKV. Most records have none.
func FromRecord(r *rdb.Record) ([]Index, error) {
	if r.What != rdb.Aux {
		return nil, nil
	}
	switch string(r.Key) {
	case rdb.AuxIndexes:
		return fromModule(rdb.ModuleAux(r.Value))
	case rdb.AuxDictionaries:
		return readDictionaries(rdb.ModuleAux(r.Value))
	case auxIndex, auxCopiedIndex, auxDictionary:
		c, err := (*schema.Catalog)(nil).Load(r.Value)
		return FromCatalog(c), err
	}
	return nil, nil
}

// FromCatalog returns the definitions and dictionaries of c.
func FromCatalog(c *schema.Catalog) (list []Index) {
	for _, d := range c.List() {
		list = append(list, Index{Name: d.Name, Commands: c.Commands(d)})
	}
	for _, d := range c.Dictionaries() {
		list = append(list, dictionary(d.Name, slices.Collect(d.Terms())))
	}
	return list
}

func fromModule(v rdb.ModuleValue) (list []Index, err error) {
	if v.Version < firstVersion || v.Version > lastVersion {
		return nil, fmt.Errorf("their encoding version is %d, and only %d to %d are supported", v.Version, firstVersion, lastVersion)
	}
	d := decoder{ModuleReader: v.Reader(nil), version: v.Version}
	d.Uint()
	d.repeat(func() { list = append(list, d.index()) })
	if d.unknown || !d.End() {
		return nil, errMalformed
	}
	return list, nil
}

type decoder struct {
	rdb.ModuleReader
	version int
	unknown bool // a number has no known meaning
}

func (d *decoder) repeat(read func()) {
	for n := d.Uint(); n > 0 && d.OK(); n-- {
		read()
	}
}

func (d *decoder) text() string   { return strings.TrimSuffix(string(d.Bytes()), "\x00") }
func (d *decoder) number() string { return strconv.FormatUint(d.Uint(), 10) }

func (d *decoder) texts() (list []string) {
	d.repeat(func() { list = append(list, d.text()) })
	return list
}

func (d *decoder) oneOf(names []string) string {
	if i := d.Uint(); i < uint64(len(names)) {
		return names[i]
	}
	d.unknown = true
	return ""
}

// skipIf skips an integer that only some versions have.
func (d *decoder) skipIf(present bool) {
	if present {
		d.Uint()
	}
}

// index reads a definition. It omits SKIPINITIALSCAN, because Redis too indexes all keys of a file.
func (d *decoder) index() Index {
	b, flags := builder{name: d.text()}, d.Uint()
	d.repeat(func() { b.fields = append(b.fields, d.field()) })
	d.rule(&b)
	for i, option := range []string{"NOOFFSETS", "NOFIELDS", "NOFREQS", "NOHL"} {
		if flags&[]uint64{hasOffsets, hasFieldFlags, hasFrequencies, hasHighlights}[i] == 0 {
			b.option(option)
		}
	}
	if flags&isWide != 0 {
		b.option("MAXTEXTFIELDS")
	}
	if flags&hasStopWords != 0 {
		b.list("STOPWORDS", d.texts())
	}
	if flags&hasSynonyms != 0 {
		d.repeat(func() {
			term := d.text()
			d.repeat(func() { b.synonym(term, d.text()) })
		})
	}
	if timeout := d.Uint(); flags&isTemporary != 0 {
		b.option("TEMPORARY", strconv.FormatUint(timeout/1000, 10))
	}
	d.repeat(func() { b.rest = append(b.rest, []string{"FT.ALIASADD", d.text(), b.name}) })
	return b.index()
}

func (d *decoder) rule(b *builder) {
	b.option("ON", d.text())
	b.list("PREFIX", d.texts())
	for _, option := range []string{"FILTER", "LANGUAGE_FIELD", "SCORE_FIELD", "PAYLOAD_FIELD"} {
		if d.Uint() != 0 {
			if value := d.text(); value != "__payload" { // older versions store this default
				b.option(option, value)
			}
		}
	}
	b.option("SCORE", formatFloat(d.Double()), "LANGUAGE", d.oneOf(languages))
	d.skipIf(d.version >= withIndexAll) // it affects only speed
}

func (d *decoder) field() []string {
	words := []string{d.text()}
	if d.version >= withPaths && d.Uint() == 1 {
		words = []string{d.text(), "AS", words[0]}
	}
	kind, options := d.Uint(), d.Uint()
	d.Uint() // the position among the sortable fields
	switch kind {
	case textField:
		d.Uint() // the position among the text fields
		words = append(words, "TEXT", "WEIGHT", formatFloat(d.Double()))
	case numericField:
		words = append(words, "NUMERIC")
	case geoField:
		words = append(words, "GEO")
	case tagField:
		if words = append(words, "TAG"); d.Uint()&1 != 0 {
			words = append(words, "CASESENSITIVE")
		}
		if separator := d.text(); separator != "" {
			words = append(words, "SEPARATOR", separator)
		}
	case vectorField:
		words = append(words, d.vector()...)
	case shapeField:
		if words = append(words, "GEOSHAPE"); d.version < withShapes || d.Uint() == 0 {
			words = append(words, "FLAT")
		} else {
			words = append(words, "SPHERICAL")
		}
	default:
		d.unknown = true
	}
	for _, o := range fieldOptions {
		if options&o.bit == o.bit {
			words = append(words, strings.Fields(o.words)...)
		}
	}
	return words
}

func (d *decoder) vector() []string {
	d.skipIf(d.version >= withBlobSize)
	algorithm, hints := d.Uint(), d.version < withoutHints
	threshold := "0"
	if algorithm == tiered {
		algorithm = d.Uint()
		threshold = d.number() // for background work, or for training
	}
	name, parameters := "FLAT", []string{"TYPE", d.oneOf(elementTypes), "DIM", d.number(), "DISTANCE_METRIC", d.oneOf(metrics)}
	d.skipIf(d.version >= withMultiValues)
	d.skipIf(hints) // INITIAL_CAP
	switch algorithm {
	case flat:
		d.skipIf(hints) // BLOCK_SIZE
	case hnsw:
		name, parameters = "HNSW", append(parameters, "M", d.number(), "EF_CONSTRUCTION", d.number(), "EF_RUNTIME", d.number())
		if !hints {
			if epsilon := d.Double(); epsilon != 0 { // 0 stands for the default
				parameters = append(parameters, "EPSILON", formatFloat(epsilon))
			}
		}
		d.skipIf(d.version >= withRerank)
	case vamana:
		name, parameters = "SVS-VAMANA", append(parameters, d.vamana(threshold)...)
	default:
		d.unknown = true
	}
	return append([]string{"VECTOR", name, strconv.Itoa(len(parameters))}, parameters...)
}

// compressions lists the arguments of COMPRESSION and their stored values, which hold two widths in bits and a flag for LeanVec.
var (
	compressions       = strings.Fields("NO_COMPRESSION LVQ4 LVQ8 LVQ4x4 LVQ4x8 LeanVec4x8 LeanVec8x8")
	storedCompressions = []uint64{0, 4, 8, 0x404, 0x804, 0x10804, 0x10808}
)

// vamana returns the parameters of an SVS-VAMANA field. A stored 0 stands for the default.
func (d *decoder) vamana(threshold string) (parameters []string) {
	add := func(name, value string) {
		if value != "0" {
			parameters = append(parameters, name, value)
		}
	}
	if stored := d.Uint(); stored != 0 {
		name := "unknown"
		if i := slices.Index(storedCompressions, stored); i >= 0 {
			name = compressions[i]
		}
		add("COMPRESSION", name)
		add("TRAINING_THRESHOLD", threshold)
	}
	for _, name := range []string{"GRAPH_MAX_DEGREE", "CONSTRUCTION_WINDOW_SIZE", "REDUCE", "SEARCH_WINDOW_SIZE"} {
		add(name, d.number())
	}
	add("EPSILON", formatFloat(d.Double()))
	return parameters
}
