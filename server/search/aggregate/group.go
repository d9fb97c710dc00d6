package aggregate

import (
	"encoding/binary"
	"math"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/fsm/search/schema/expr"
	"github.com/raftkv/raftkv/resp"
)

// A grouping is a GROUPBY step. A key or reducer whose property has an array of matches gets a second one for the array,
// after all others. Rows whose arrays differ thus form different groups, and the reply shows the array.
type grouping struct {
	keys     []int
	reducers []reducer
	// keyColumns and resultColumns are the positions in output of the keys and of the reducers' results.
	keyColumns, resultColumns []int
	output                    *layout
}

// A Group is the state of one group. States of the same group can be merged.
type Group struct {
	Keys   []expr.Value
	States []State // by reducer
}

func (p *parser) parseGrouping() {
	g, names := &grouping{output: new(layout)}, p.List("GROUPBY")
	for i, name := range names {
		if !strings.HasPrefix(name, "@") {
			p.Failf("Bad arguments for GROUPBY: Unknown property `%s`. Did you mean `@%[1]s`?", expr.Clip(name))
		}
		names[i] = strings.TrimPrefix(name, "@")
	}
	var calls []reducerCall
	for p.Accept("REDUCE") {
		calls = append(calls, p.parseReducerCall())
	}
	p.arranged = nil
	p.later(func() {
		if len(names)+len(calls) > maxColumns {
			p.Failf("An aggregation is limited to %d properties", maxColumns)
			return
		}
		for _, name := range names {
			g.keys = append(g.keys, p.read(name, "No such property `%s`"))
		}
		columns := len(p.last.columns)
		for _, call := range calls {
			g.reducers, names = append(g.reducers, p.compileReducer(call)), append(names, call.alias)
		}
		p.completeCollections(g, columns)
		input := p.last
		p.last = g.output
		for _, name := range names {
			if _, ok := p.last.byName[name]; ok {
				p.Failf("Property `%s` specified more than once", expr.Clip(name))
			}
			p.addColumn(name, true)
		}
		p.placeColumns(g, input)
		p.steps = append(p.steps, step{group: g})
	})
}

// placeColumns assigns the output columns of g, and adds the keys and reducers for the arrays of its input.
func (p *parser) placeColumns(g *grouping, input *layout) {
	keys, reducers := g.keys, g.reducers
	for i := range keys {
		g.keyColumns = append(g.keyColumns, i)
	}
	for i := range reducers {
		g.resultColumns = append(g.resultColumns, len(keys)+i)
	}
	showArray := func(output int) int {
		array := p.addColumn(g.output.columns[output].name, false)
		g.output.columns[output].shown = array
		return array
	}
	for i, column := range keys {
		if array := input.arrayOf(column); array >= 0 {
			g.keys, g.keyColumns = append(g.keys, array), append(g.keyColumns, showArray(i))
		}
	}
	for i, r := range reducers {
		switch r.column = input.arrayOf(r.column); {
		case r.column < 0:
		case r.kind == firstValue:
			g.reducers, g.resultColumns = append(g.reducers, r), append(g.resultColumns, showArray(len(keys)+i))
		case r.kind == toList, r.kind == randomSample:
			g.reducers[i], g.output.columns[len(keys)+i].json = r, true
		}
	}
}

// A grouper collects the groups of one grouping, in the order of their first rows.
type grouper struct {
	*grouping
	x      *execution
	groups []*Group
	byKeys map[string]*Group
	chosen []expr.Value // scratch space for the keys of a group
}

func newGrouper(x *execution, g *grouping) *grouper {
	return &grouper{grouping: g, x: x, byKeys: make(map[string]*Group)}
}

// add adds a row to its group. If keys are lists, it adds the row to the group of each combination of elements.
func (g *grouper) add(row *Row) {
	combinations := 1
	for _, column := range g.keys {
		if combinations *= max(1, len(elements(&row.Values[column]))); combinations > maxCombinations {
			g.x.fail(resp.Errorf("A row is limited to %d groups", maxCombinations))
			return
		}
	}
	for n := 0; n < combinations && g.x.spend(rowWork*(1+len(g.keys)+len(g.reducers))); n++ {
		g.chosen = g.chosen[:0]
		rest := n
		for _, column := range g.keys {
			v := row.Values[column]
			if list := elements(&v); len(list) > 0 {
				v, rest = list[rest%len(list)], rest/len(list)
			} else if v.Kind == expr.Missing || v.Kind == expr.List {
				v = expr.NullValue()
			}
			g.chosen = append(g.chosen, v)
		}
		group := g.find(g.chosen)
		for i := range g.reducers {
			g.reducers[i].add(g.x, &group.States[i], row)
		}
	}
}

// elements returns the elements of a list, and nil for any other value.
func elements(v *expr.Value) []expr.Value {
	if v.Kind != expr.List {
		return nil
	}
	return v.List
}

// trim frees the COLLECT entries beyond each reducer's limit, which no merge with other parts can bring into the
// result. g accepts no rows afterwards.
func (g *grouper) trim() {
	for i, r := range g.reducers {
		for n := 0; r.kind == collect && n < len(g.groups) && g.x.spend(rowWork); n++ {
			if kept := g.groups[n].States[i].Collected; kept != nil && len(kept.Entries) > r.collection.offset+r.collection.limit {
				r.collection.trim(g.x, kept)
			}
		}
	}
}

// merge adds the state of a group from another part.
func (g *grouper) merge(other *Group) {
	group := g.find(other.Keys)
	for i := range min(len(g.reducers), len(other.States)) { // an older binary has no reducers for arrays
		g.reducers[i].merge(g.x, &group.States[i], &other.States[i])
	}
	g.x.spend(rowWork * (1 + len(g.reducers)))
}

func (g *grouper) find(keys []expr.Value) *Group {
	id := g.x.key[:0]
	for i := range keys {
		id = appendIdentity(id, &keys[i])
	}
	g.x.key = id
	group := g.byKeys[string(id)]
	if group == nil {
		const groupSize, stateSize = 128, 128
		group = &Group{slices.Clone(keys), make([]State, len(g.reducers))}
		g.groups, g.byKeys[string(id)] = appendReserved(g.x, g.groups, group), group
		g.x.hold(groupSize + len(id) + expr.ListValue(keys).Size() + stateSize*len(g.reducers))
	}
	return group
}

// appendIdentity appends bytes that are equal exactly for equal values.
func appendIdentity(b []byte, v *expr.Value) []byte {
	b = append(b, byte(v.Kind))
	switch {
	case v.Kind != expr.Number:
		b = append(binary.AppendUvarint(b, uint64(len(v.Text)+len(v.List))), v.Text...)
		for i := range v.List {
			b = appendIdentity(b, &v.List[i])
		}
		return b
	case v.Number == 0: // of either sign
		return binary.BigEndian.AppendUint64(b, 0)
	case math.IsNaN(v.Number):
		return binary.BigEndian.AppendUint64(b, math.MaxUint64)
	}
	return binary.BigEndian.AppendUint64(b, math.Float64bits(v.Number))
}

// rows returns a row for each group. They replace all that the execution has held.
func (g *grouper) rows() []*Row {
	g.trim()
	rows := make([]*Row, 0, len(g.groups))
	g.x.bytes, g.byKeys = 0, nil
	for n, group := range g.groups {
		if !g.x.spend(rowWork * len(g.output.columns)) {
			break
		}
		row := &Row{Values: make([]expr.Value, len(g.output.columns)), Version: uint64(n)}
		for i, key := range group.Keys {
			row.Values[g.keyColumns[i]] = key
		}
		for i := range g.reducers {
			row.Values[g.resultColumns[i]] = g.reducers[i].result(g.x, &group.States[i])
		}
		g.x.hold(row.size())
		rows, g.groups[n] = append(rows, row), nil
	}
	return rows
}
