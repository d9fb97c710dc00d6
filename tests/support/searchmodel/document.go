// Package searchmodel generates random documents, schemas, queries and aggregations, and evaluates them by
// scanning. It shares no code with the search index, so a test can compare the two.
package searchmodel

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"math"
	"math/rand/v2"
	"strconv"
	"strings"
)

// stems maps each word that documents use to its English stem.
var stems = map[string]string{
	"run": "run", "runs": "run", "running": "run", "cat": "cat", "cats": "cat", "jump": "jump", "jumped": "jump",
	"red": "red", "bed": "bed", "read": "read", "blue": "blue", "green": "green", "über": "über",
}

// soundAlike reports whether two different words have the same phonetic code.
func soundAlike(a, b string) bool { return a == "red" && b == "read" || a == "read" && b == "red" }

var (
	words      = []string{"run", "runs", "running", "cat", "cats", "jump", "jumped", "red", "bed", "read", "blue", "green", "über"}
	stopWords  = []string{"the", "and"}
	separators = []string{" ", " ", ", ", "-", ". "}
	tags       = []string{"alpha", "alps", "beta", "Beta", "new york", "a-b@c.d", "42", "t1", "t2", "t3", "t4", "t5", "t6", "t7", ""}
	// places includes both sides of the antimeridian and high latitudes.
	places = []Point{{2.35, 48.85}, {2.41, 48.9}, {-0.12, 51.5}, {179.9, -17}, {-179.9, -17.1}, {10, 84.9}, {-170, 84.8}, {0, 0}}
)

// Create returns the FT.CREATE command of an index with fixed options for the documents under prefix.
func Create(index, prefix string, onJSON bool) []string { return basic(onJSON).Create(index, prefix) }

// A Document holds the values of each field, in the order of the schema. A field without values is
// missing. In a hash, only Tags has more than one.
type Document struct {
	Title   []string     `json:"title,omitempty"`
	Body    []string     `json:"body,omitempty"`
	Tags    []string     `json:"tags,omitempty"`
	Numbers []float64    `json:"n,omitempty"`
	Places  []Point      `json:"place,omitempty"`
	Vectors [][2]float32 `json:"v,omitempty"`
	Shape   *Box         `json:"shape,omitempty"`

	stopWords []string // see Schema.indexed
}

// A Point is a position in degrees.
type Point struct{ Longitude, Latitude float64 }

func (p Point) String() string { return fmt.Sprintf("%g,%g", p.Longitude, p.Latitude) }

// MarshalText returns the point as a GEO field holds it.
func (p Point) MarshalText() ([]byte, error) { return []byte(p.String()), nil }

// NewDocument returns a random document.
func NewDocument(r *rand.Rand, onJSON bool) Document {
	values := 1
	if onJSON {
		values = 3
	}
	return Document{
		Title:   some(r, values, sentence),
		Body:    some(r, values, sentence),
		Tags:    some(r, 3, func(r *rand.Rand) string { return pick(r, tags) }),
		Numbers: some(r, values, number),
		Places:  some(r, values, func(r *rand.Rand) Point { return pick(r, places) }),
		Vectors: some(r, values, vector),
	}
}

// Hash returns the fields and values of d as arguments of HSET. They include a field that is not in
// the schema, so there is always at least one pair.
func (d Document) Hash() []string {
	pairs := []string{"other", "value"}
	for _, s := range d.Title {
		pairs = append(pairs, "title", s)
	}
	for _, s := range d.Body {
		pairs = append(pairs, "body", s)
	}
	if d.Tags != nil {
		pairs = append(pairs, "tags", strings.Join(d.Tags, " , "))
	}
	for _, x := range d.Numbers {
		pairs = append(pairs, "n", format(x))
	}
	for _, p := range d.Places {
		pairs = append(pairs, "place", p.String())
	}
	for _, v := range d.Vectors {
		pairs = append(pairs, "v", Blob(v))
	}
	if d.Shape != nil {
		pairs = append(pairs, "shape", d.Shape.String())
	}
	return pairs
}

// JSON returns d as the value of JSON.SET.
func (d Document) JSON() string {
	text, err := json.Marshal(d)
	if err != nil {
		panic(err) // a Document has only finite numbers and strings
	}
	return string(text)
}

// Blob returns v as a FLOAT32 vector.
func Blob(v [2]float32) string {
	return string(binary.LittleEndian.AppendUint32(binary.LittleEndian.AppendUint32(nil, math.Float32bits(v[0])), math.Float32bits(v[1])))
}

// some returns no values one time in five, and otherwise up to limit.
func some[T any](r *rand.Rand, limit int, value func(*rand.Rand) T) []T {
	if r.IntN(5) == 0 {
		return nil
	}
	values := make([]T, 1+r.IntN(limit))
	for i := range values {
		values[i] = value(r)
	}
	return values
}

func sentence(r *rand.Rand) string {
	var s strings.Builder
	for range 1 + r.IntN(6) {
		word := pick(r, words)
		switch r.IntN(8) {
		case 0:
			word = pick(r, stopWords)
		case 1:
			word = strings.ToUpper(word)
		}
		s.WriteString(word + pick(r, separators))
	}
	return s.String()
}

func number(r *rand.Rand) float64 { return float64(r.IntN(21)-10) / 2 }

// vector returns small integers, whose distances are exact in any precision.
func vector(r *rand.Rand) [2]float32 {
	return [2]float32{float32(r.IntN(21) - 10), float32(r.IntN(21) - 10)}
}

func pick[T any](r *rand.Rand, list []T) T { return list[r.IntN(len(list))] }

func format(x float64) string { return strings.ToLower(strconv.FormatFloat(x, 'g', -1, 64)) }
