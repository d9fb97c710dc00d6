package searchmodel

import (
	"encoding/json"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
)

// An Aggregation is a random FT.AGGREGATE.
type Aggregation struct {
	// Args holds the arguments of FT.AGGREGATE after the index's name.
	Args []string

	matches func(*Document) bool
	rows    func(matching map[string]Document) []string
}

// NewAggregation returns a random aggregation for an index with the schema s.
func (s *Schema) NewAggregation(r *rand.Rand) Aggregation {
	g := s.newGenerator(r)
	c := g.root(2)
	a := Aggregation{Args: []string{c.text}, matches: func(d *Document) bool { return c.matches(s.indexed(*d)) }}
	if r.IntN(3) == 0 {
		a.load(g)
	} else {
		a.group(g)
	}
	a.Args = append(a.Args, g.queryOptions()...)
	return a
}

// load makes a return the numbers and tags of each document.
func (a *Aggregation) load(g *generator) {
	a.Args = append(a.Args, "LOAD", "3", "@__key", "@n", "@tags")
	a.rows = func(matching map[string]Document) (rows []string) {
		for key, d := range matching {
			row := "__key " + key
			if d.Numbers != nil {
				row += " n " + g.loaded("n", d.Numbers, format(d.Numbers[0]))
			}
			if d.Tags != nil {
				row += " tags " + g.loadedTags(&d)
			}
			rows = append(rows, row)
		}
		return rows
	}
}

// group makes a reduce the first numbers of the documents, by their tags.
func (a *Aggregation) group(g *generator) {
	low, matches, s := number(g.Rand), a.matches, g.schema
	a.Args = append(a.Args, "FILTER", fmt.Sprintf("exists(@n) && @n > %g", low), "APPLY", "@n * 2", "AS", "twice")
	a.Args = append(a.Args, strings.Fields("GROUPBY 1 @tags REDUCE COUNT 0 AS count REDUCE SUM 1 @twice AS sum REDUCE MAX 1 @n AS max")...)
	a.matches = func(d *Document) bool { return matches(d) && d.Numbers != nil && d.Numbers[0] > low }
	a.rows = func(matching map[string]Document) (rows []string) {
		groups := make(map[string][]float64)
		for _, d := range matching {
			tags := "nil"
			if d.Tags != nil {
				tags = g.loadedTags(&d)
			}
			if !s.onJSON && s.has("tags", "SORTABLE") && !s.has("tags", "CASESENSITIVE") {
				tags = strings.ToLower(tags)
			}
			groups[tags] = append(groups[tags], d.Numbers[0])
		}
		for tags, numbers := range groups {
			sum, highest := 0.0, math.Inf(-1)
			for _, x := range numbers {
				sum, highest = sum+2*x, max(highest, x)
			}
			rows = append(rows, fmt.Sprintf("tags %s count %d sum %g max %g", tags, len(numbers), sum, highest))
		}
		return rows
	}
}

func (g *generator) loadedTags(d *Document) string {
	if !g.schema.onJSON {
		return g.schema.joinTags(d)
	}
	return g.loaded("tags", d.Tags, d.Tags[0])
}

// loaded returns a field as replies show it: the first match of its path, or from dialect 3 the array of all matches.
func (g *generator) loaded(field string, values any, first string) string {
	array, err := json.Marshal(values)
	if err != nil {
		panic(err) // a Document has only finite numbers and strings
	}
	switch whole, all := slices.Contains(g.schema.wholeArrays, field), g.schema.onJSON && g.dialect >= 3; {
	case whole && all:
		return "[" + string(array) + "]"
	case whole, all:
		return string(array)
	}
	return first
}

// Check returns an error unless rows, in any order, are the reply to a on docs. A row is its names and values with spaces
// between them, and a null is "nil".
func (a Aggregation) Check(docs map[string]Document, rows []string) error {
	matching := make(map[string]Document)
	for key, d := range docs {
		if a.matches(&d) {
			matching[key] = d
		}
	}
	got, want := slices.Sorted(slices.Values(rows)), slices.Sorted(slices.Values(a.rows(matching)))
	if !slices.Equal(got, want) {
		return fmt.Errorf("%q: got %q, want %q", a.Args, got, want)
	}
	return nil
}
