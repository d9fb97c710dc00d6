package aggregate

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/fsm/search/schema"
	"github.com/raftkv/raftkv/fsm/search/schema/expr"
	"github.com/raftkv/raftkv/server/search/ftsearch"
	"github.com/raftkv/raftkv/server/search/index"
)

// A layout names the columns of the rows before the first GROUPBY, or after one.
type layout struct {
	columns []column
	byName  map[string]int
}

type column struct {
	name string
	// shown is the column that the reply shows under this name. It is the column itself, or one with the array of all
	// matches of a JSON path. It is -1 for a column that only another shows.
	shown int
	json  bool // the values, or the elements of lists, are arrays of matches as JSON text
}

// arrayOf returns the column with the array of all matches whose first is in column i, or -1.
func (l *layout) arrayOf(i int) int {
	if i < len(l.columns) && l.columns[i].shown != i {
		return l.columns[i].shown
	}
	return -1
}

// A load fills one column of a document's row.
type load struct {
	column     int
	source     source
	identifier string // the hash field or JSON path
	position   int    // in the definition's Fields or in Query.Distances, or -1
}

type source uint8

const (
	fromDocument source = iota
	fromAllMatches
	fromFirstMatch // of those of fromAllMatches, which precedes it
	fromNumber
	fromSortKey
	fromKey
	fromScore
	fromDistance
	fromTerms
)

// addColumn appends a column to the current layout, and returns its index.
func (p *parser) addColumn(name string, visible bool) int {
	l := p.last
	i := len(l.columns)
	if i == maxColumns {
		p.Failf("An aggregation is limited to %d properties", maxColumns)
	}
	if !visible {
		l.columns = append(l.columns, column{name: name, shown: -1, json: true})
		return i
	}
	if l.byName == nil {
		l.byName = make(map[string]int)
	}
	l.columns, l.byName[name] = append(l.columns, column{name: name, shown: i}), i
	return i
}

// write returns the column for a computed property, which replaces any of the same name.
func (p *parser) write(name string) int {
	i, ok := p.last.byName[name]
	if !ok {
		return p.addColumn(name, true)
	}
	p.last.columns[i] = column{name: name, shown: i}
	return i
}

// read returns the column of a property, or fails with the given format. An attribute of the index needs no LOAD,
// and appears in the reply like a loaded property. As in Redis, it is then the sort key of a sortable field.
func (p *parser) read(name string, missing string) int {
	if i, ok := p.last.byName[name]; ok {
		return i
	}
	field := p.def.Field(name)
	if p.last != p.first || field < 0 && !p.loadAll && name != "__key" && (!p.hybrid || name != scoreProperty) {
		p.Failf(missing, expr.Clip(name))
		return 0
	}
	i := p.addLoad(name, name, false)
	if field >= 0 && p.def.On == schema.Hash && !p.loadAll {
		if f := &p.def.Fields[field]; f.Sortable && f.Type != schema.Numeric {
			p.loads[len(p.loads)-1].source = fromSortKey
		}
	}
	return i
}

// addLoad loads an attribute, a hash field or a JSON path into a column, unless the name is taken. A numeric attribute
// that is not loaded explicitly is its first number, even if its path leads to an array.
func (p *parser) addLoad(path, name string, explicit bool) int {
	if i, ok := p.last.byName[name]; ok {
		return i
	}
	l := load{column: p.addColumn(name, true), identifier: path, position: p.def.Field(path)}
	switch distance := slices.Index(p.Query.Distances, path); {
	case distance >= 0:
		l.source, l.position = fromDistance, distance
	case l.position >= 0:
		l.identifier = p.def.Fields[l.position].Identifier
	case path == "__key":
		l.source = fromKey
	case p.hybrid && path == scoreProperty:
		l.source = fromScore
	}
	switch {
	case l.source != fromDocument:
	case p.multi:
		l.source = fromFirstMatch
		all := load{column: p.addColumn(name, false), source: fromAllMatches, identifier: l.identifier}
		p.loads, p.last.columns[l.column].shown = append(p.loads, all), all.column
	case l.position >= 0 && p.def.Fields[l.position].Type == schema.Numeric && (!explicit || p.def.On == schema.Hash):
		l.source = fromNumber
	}
	p.loads = append(p.loads, l)
	return l.column
}

// readTerms returns a column for matched_terms. Groups have no terms.
func (p *parser) readTerms() int {
	column := p.addColumn(expr.MatchedTerms, false)
	if p.last == p.first {
		p.loads = append(p.loads, load{column: column, source: fromTerms})
	}
	return column
}

// addYields adds the columns of the distances and the score.
func (p *parser) addYields() {
	for _, name := range p.Query.Distances {
		p.addLoad(name, name, true)
	}
	if !p.addScores {
		p.scorer = index.NoScore
		return
	}
	p.loads = append(p.loads, load{column: p.write(scoreProperty), source: fromScore})
}

const scoreProperty = "__score"

// loadRow replaces the contents of row with those of a document.
func (r *Request) loadRow(x *execution, row *Row, hit *index.Hit, src ftsearch.Source) {
	clear(row.Values)
	*row = Row{Values: row.Values, Key: hit.Key, Version: hit.Version}
	if _, nearest := r.Query.KNN(); nearest {
		row.Distance, _ = hit.Distance(0)
	}
	size := 0
	for i := 0; i < len(r.loads) && x.err == nil; i++ {
		v, err := r.value(i, row, hit, src)
		row.Values[r.loads[i].column] = v
		if x.fail(err); x.spend(rowWork + len(v.Text)) {
			size += len(v.Text)
		}
		if size > maxBytes {
			x.fail(errTooLarge)
		}
	}
	if r.loadAll && (r.last == r.first || r.collectsAll) && x.err == nil {
		all, err := src.All(hit.Key, r.multi)
		x.fail(err)
		row.Extra = slices.DeleteFunc(all, func(f ftsearch.Field) bool {
			_, taken := r.first.byName[f.Name]
			return taken || r.def.Hides(f.Name)
		})
		x.spend(rowWork * len(all))
	}
}

// value runs the ith load. row has the results of those before it.
func (r *Request) value(i int, row *Row, hit *index.Hit, src ftsearch.Source) (expr.Value, error) {
	l := &r.loads[i]
	switch l.source {
	case fromKey:
		return expr.StringValue(hit.Key), nil
	case fromScore:
		return expr.NumberValue(hit.Score), nil
	case fromDistance:
		return present(expr.NumberValue)(hit.Distance(l.position)), nil
	case fromTerms:
		var terms []expr.Value
		for _, term := range hit.MatchedTerms(expr.MaxMatchedTerms) {
			terms = append(terms, expr.StringValue(term))
		}
		return present(expr.ListValue)(terms, len(terms) > 0), nil
	case fromSortKey:
		return present(expr.StringValue)(hit.SortKey(l.position)), nil
	case fromAllMatches:
		text, ok, err := src.Load(hit.Key, l.identifier, true)
		return present(expr.StringValue)(text, ok), err
	}
	numeric := l.position >= 0 && r.def.Fields[l.position].Type == schema.Numeric
	if numeric && l.source != fromDocument {
		if n, ok := hit.Number(l.position); ok {
			return expr.NumberValue(n), nil
		}
	}
	if l.source == fromFirstMatch {
		return firstMatch(row.Values[r.loads[i-1].column].Text), nil
	}
	text, ok, err := src.Load(hit.Key, l.identifier, false)
	v := present(expr.StringValue)(text, ok)
	n, isNumber := v.Float()
	if isNumber && !numeric && l.position < 0 && r.def.On == schema.JSON { // only the JSON text tells a number from a string
		text, _, err = src.Load(hit.Key, l.identifier, true)
		numeric = !strings.HasPrefix(text, `["`)
	}
	if isNumber && numeric {
		v = expr.NumberValue(n)
	}
	return v, err
}

// firstMatch returns the first element of a JSON array of matches. If that is an array too, it returns its first element.
func firstMatch(matches string) expr.Value {
	if strings.HasPrefix(matches, "[[") {
		matches = matches[1:]
	}
	var first json.RawMessage
	if matches == "" || json.NewDecoder(strings.NewReader(matches[1:])).Decode(&first) != nil {
		return expr.Value{}
	}
	var value any
	_ = json.Unmarshal(first, &value) // Decode has checked it
	switch v := value.(type) {
	case nil:
		return expr.Value{}
	case string:
		return expr.StringValue(v)
	case float64:
		return expr.NumberValue(v)
	case bool:
		if v {
			return expr.NumberValue(1)
		}
		return expr.NumberValue(0)
	}
	return expr.StringValue(string(first))
}

// present adapts a constructor to a result that may be missing.
func present[T any](construct func(T) expr.Value) func(T, bool) expr.Value {
	return func(v T, ok bool) expr.Value {
		if !ok {
			return expr.Value{}
		}
		return construct(v)
	}
}
