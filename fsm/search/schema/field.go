package schema

// A Field is one attribute of an index.
type Field struct {
	Identifier string // the hash field or JSON path
	Name       string // the name in queries: the argument of AS, or else Identifier
	Type       FieldType

	Sortable     bool
	Unnormalized bool // UNF: the sort key keeps its case; implied for numbers, case-sensitive tags and JSON
	NoIndex      bool // queries do not match the field
	IndexMissing bool // ismissing() may name the field
	IndexEmpty   bool // text and tags: the empty string is a value
	SuffixTrie   bool // text and tags: WITHSUFFIXTRIE, which speeds up suffix, infix and wildcard queries

	Weight   float64 // text
	NoStem   bool    // text
	Phonetic bool    // text; Redis treats all matchers alike

	Separator     byte // tags; 0, the default for JSON, means that values are not split
	CaseSensitive bool // tags

	Vector VectorOptions // vectors

	Coordinates Coordinates // shapes
}

// Coordinates is the coordinate system of a shape.
type Coordinates uint8

// The coordinate systems.
const (
	Spherical Coordinates = iota
	Planar
)

// String returns the keyword that selects c.
func (c Coordinates) String() string { return [...]string{Spherical: "SPHERICAL", Planar: "FLAT"}[c] }

// FieldType is the type of a Field.
type FieldType uint8

// The field types.
const (
	Text FieldType = iota
	Tag
	Numeric
	Geo
	Vector
	GeoShape
)

var fieldTypeNames = []string{Text: "TEXT", Tag: "TAG", Numeric: "NUMERIC", Geo: "GEO", Vector: "VECTOR", GeoShape: "GEOSHAPE"}

// String returns the keyword that declares a field of type t.
func (t FieldType) String() string { return fieldTypeNames[t] }

// VectorOptions holds the parameters of a vector field, with the defaults filled in.
type VectorOptions struct {
	Algorithm Algorithm
	Type      ElementType
	Dim       int
	Metric    Metric

	// The remaining parameters are zero for Flat.
	M              int
	EFConstruction int
	EFRuntime      int
	Epsilon        float64

	Vamana VamanaOptions
}

// BlobSize returns the length of one vector in bytes.
func (v *VectorOptions) BlobSize() int { return v.Dim * v.Type.Size() }

// Algorithm is the kind of a vector index.
type Algorithm uint8

// The algorithms.
const (
	Flat Algorithm = iota
	HNSW
	Vamana
)

var algorithmNames = []string{Flat: "FLAT", HNSW: "HNSW", Vamana: "SVS-VAMANA"}

// String returns the keyword that selects a.
func (a Algorithm) String() string { return algorithmNames[a] }

// HasGraph reports whether an HNSW graph serves a.
func (a Algorithm) HasGraph() bool { return a != Flat }

// ElementType is the encoding of a vector's elements, which are little-endian.
type ElementType uint8

// The element types.
const (
	Float32 ElementType = iota
	Float64
	Float16
	BFloat16
	Int8
	Uint8
)

var elementTypeNames = []string{Float32: "FLOAT32", Float64: "FLOAT64", Float16: "FLOAT16", BFloat16: "BFLOAT16", Int8: "INT8", Uint8: "UINT8"}

// String returns the argument of TYPE that selects t.
func (t ElementType) String() string { return elementTypeNames[t] }

// Size returns the length of one element in bytes.
func (t ElementType) Size() int {
	return [...]int{Float32: 4, Float64: 8, Float16: 2, BFloat16: 2, Int8: 1, Uint8: 1}[t]
}

// Metric is a distance function.
type Metric uint8

// The metrics.
const (
	L2 Metric = iota
	IP
	Cosine
)

var metricNames = []string{L2: "L2", IP: "IP", Cosine: "COSINE"}

// String returns the argument of DISTANCE_METRIC that selects m.
func (m Metric) String() string { return metricNames[m] }
