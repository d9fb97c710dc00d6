package query

import (
	"math"
	"strings"

	"github.com/raftkv/raftkv/fsm/search/schema"
)

// Kind is the type of a Node.
type Kind uint8

// The kinds of nodes, with the fields of Node that each uses.
const (
	Nothing    Kind = iota // matches no document
	Everything             // matches every document
	Intersect              // Children, Exact, Slop, InOrder
	Union                  // Children
	Not                    // one child
	Optional               // one child, which affects only the score
	Term                   // Text, Fields
	Prefix                 // Text, Fields
	Suffix                 // Text, Fields
	Infix                  // Text, Fields
	Wildcard               // Text, Fields
	Fuzzy                  // Text, Fields, Edits
	Tag                    // Field, and Children of the kinds Term to Wildcard
	Numeric                // Field, Range
	Geo                    // Field, Circle
	Shape                  // Field, Area
	Missing                // Field
	Keys                   // Keys
	Within                 // VECTOR_RANGE: Field, Vector
	Nearest                // KNN, only at the root: Field, Vector, and at most one child, the filter
)

// NoSlop is the Slop of an intersection whose terms may be any distance apart.
const NoSlop = -1

// A Node is one clause of a query.
type Node struct {
	Kind     Kind
	Children []*Node
	Weight   float64 // multiplies the clause's score

	Text   string // without escapes, except in a Wildcard, and in the case of the index
	Fields FieldSet
	Edits  int

	Exact   bool // a phrase in quotes: InOrder with a Slop of 0
	InOrder bool // the children must match in order
	Slop    int  // the number of other words allowed between the children's matches

	Field  int // a position in the definition's Fields
	Range  *Range
	Circle *Circle
	Area   *Area
	Vector *Vector
	Keys   []string

	SkipEmpty bool // a fuzzy term does not match the empty string, which dialect 1 does not have

	serial    int      // orders the children of an intersection as the query has them
	fromParam bool     // a parameter supplies the tag, which may then be empty in any field
	verbatim  bool     // gets no stems or synonyms
	expanded  bool     // is a stem or synonym
	written   []string // the words of a tag as the query has them
	attrs     *attributes
}

// attributes holds the attributes that a query gives a node, other than the weight.
type attributes struct {
	slop     int
	inOrder  bool
	phonetic *bool
}

// A FieldSet is a set of text fields, each identified by the number of text fields that precede it
// in the definition. The zero value contains every field.
type FieldSet struct{ excluded [2]uint64 }

// MaxTextFields is the number of fields that a FieldSet distinguishes.
const MaxTextFields = 128

var noFields = FieldSet{[2]uint64{math.MaxUint64, math.MaxUint64}}

// Has reports whether s contains the nth text field.
func (s FieldSet) Has(nth int) bool { return s.excluded[nth/64]&(1<<(nth%64)) == 0 }

// All reports whether s contains every field.
func (s FieldSet) All() bool { return s == FieldSet{} }

func (s FieldSet) with(nth int) FieldSet {
	s.excluded[nth/64] &^= 1 << (nth % 64)
	return s
}

func (s FieldSet) intersect(t FieldSet) FieldSet {
	return FieldSet{[2]uint64{s.excluded[0] | t.excluded[0], s.excluded[1] | t.excluded[1]}}
}

// textFields returns the text fields of def, numbered as in a FieldSet.
func textFields(def *schema.Definition) []*schema.Field {
	var fields []*schema.Field
	for i := range def.Fields {
		if def.Fields[i].Type == schema.Text && len(fields) < MaxTextFields {
			fields = append(fields, &def.Fields[i])
		}
	}
	return fields
}

// A Range is an interval of numbers.
type Range struct {
	Min, Max               float64
	ExcludeMin, ExcludeMax bool
}

// Contains reports whether x is in r.
func (r *Range) Contains(x float64) bool {
	return (x > r.Min || x == r.Min && !r.ExcludeMin) && (x < r.Max || x == r.Max && !r.ExcludeMax)
}

// A Circle is the area within a distance of a position.
type Circle struct {
	Longitude, Latitude float64 // in degrees
	Radius              float64 // in Unit
	Unit                string
}

var unitMeters = map[string]float64{"m": 1, "km": 1000, "ft": 0.3048, "mi": 1609.34}

// Meters returns the radius in meters, or NaN if the unit is unknown.
func (c *Circle) Meters() float64 {
	if meters, ok := unitMeters[strings.ToLower(c.Unit)]; ok {
		return c.Radius * meters
	}
	return math.NaN()
}

// A Vector holds the arguments of a KNN or VECTOR_RANGE clause.
type Vector struct {
	Blob     []byte
	K        int
	Radius   float64
	Distance int // the position in Query.Distances, or -1 if the clause yields none

	EF      int     // 0 for the field's default
	Epsilon float64 // 0 for the field's default
	Exact   bool    // compare every document that passes the filter

	param   string // the name of the parameter that holds Blob
	name    string // the name of the distance, or ""
	options []option
}

// An option is an attribute or a runtime parameter of a vector clause.
type option struct{ name, value string }
