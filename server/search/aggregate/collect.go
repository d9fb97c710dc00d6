package aggregate

import (
	"cmp"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/fsm/search/schema/expr"
)

// A collection holds the options of a COLLECT reducer, which returns rows of a group as a list of maps.
type collection struct {
	fields []collectedField
	all    bool // FIELDS *, which also takes what LOAD * adds
	keys   []sortKey
	// distinct keeps only one of the rows that have equal fields: the one that sorts first by keys.
	distinct      bool
	offset, limit int
}

// A collectedField is a property of the rows that a collection returns.
type collectedField struct {
	name   string
	column int
	json   bool // see column.json
}

// Collected is what a COLLECT reducer has gathered for one group.
type Collected struct {
	Entries []Entry // in the order of their rows, if there are no sort keys

	positions map[string]int // index in Entries, by appendIdentity of Fields; only with DISTINCT
	worst     *Entry         // no entry that sorts after it can be returned; may be nil
}

// An Entry is one collected row.
type Entry struct {
	Fields expr.Value   // of kind Map
	Rank   []expr.Value // the values of the sort keys
	// Version and Key are those of the row. They are set only with sort keys.
	Version uint64
	Key     string
}

// size estimates the memory of an entry. With DISTINCT, it includes the entry's key in Collected.positions, which is no
// larger than the entry's fields.
func (c *collection) size(e *Entry) int {
	const header, positionSize = 64, 64
	n := header + e.Fields.Size()
	if c.distinct {
		n += positionSize + e.Fields.Size()
	}
	return n + expr.ListValue(e.Rank).Size() + len(e.Key)
}

// add adds a row to the group's state s. It copies the fields only if the row can still be in the result.
func (c *collection) add(x *execution, s *State, row *Row) {
	var e Entry
	if len(c.keys) > 0 {
		x.properties = x.properties[:0]
		for _, k := range c.keys {
			x.properties = append(x.properties, row.Values[k.column])
		}
		e = Entry{Rank: x.properties, Version: row.Version, Key: row.Key}
	}
	if c.admits(s, &e) && x.spend(rowWork*(1+len(c.fields)+len(row.Extra))) {
		e.Fields, e.Rank = c.project(row), slices.Clone(e.Rank)
		c.insert(x, s, e)
	}
}

// merge adds the entries of another part.
func (c *collection) merge(x *execution, s *State, other *Collected) {
	for i := 0; other != nil && i < len(other.Entries) && x.spend(rowWork); i++ {
		if c.admits(s, &other.Entries[i]) {
			c.insert(x, s, other.Entries[i])
		}
	}
}

// admits reports whether an entry may be among the first offset+limit. It does not read the entry's fields.
func (c *collection) admits(s *State, e *Entry) bool {
	switch kept := s.Collected; {
	case kept == nil:
		return true
	case len(c.keys) == 0:
		return len(kept.Entries) < c.offset+c.limit
	default:
		return kept.worst == nil || c.compare(e, kept.worst) < 0
	}
}

// project returns the fields that a row has, as a Map.
func (c *collection) project(row *Row) expr.Value {
	extra := row.Extra
	if !c.all {
		extra = nil
	}
	n := len(extra)
	for _, f := range c.fields {
		if row.Values[f.column].Kind != expr.Missing {
			n++
		}
	}
	pairs := make([]expr.Value, 0, 2*n)
	for _, f := range c.fields {
		if v := row.Values[f.column]; v.Kind != expr.Missing && f.json {
			pairs = append(pairs, expr.StringValue(f.name), asJSON(v))
		} else if v.Kind != expr.Missing {
			pairs = append(pairs, expr.StringValue(f.name), v)
		}
	}
	for _, f := range extra {
		pairs = append(pairs, expr.StringValue(f.Name), asJSON(expr.StringValue(f.Value)))
	}
	return expr.Value{Kind: expr.Map, List: pairs}
}

// asJSON marks a string, or the strings of a list, as text that FORMAT EXPAND expands.
func asJSON(v expr.Value) expr.Value {
	switch v.Kind {
	case expr.String:
		v.Kind = expr.JSON
	case expr.List:
		v.List = slices.Clone(v.List)
		for i := range v.List {
			v.List[i] = asJSON(v.List[i])
		}
	}
	return v
}

func (c *collection) insert(x *execution, s *State, e Entry) {
	if s.Collected == nil {
		const emptySize = 320 // with an empty map
		s.Collected = new(Collected)
		x.hold(emptySize)
	}
	kept, size := s.Collected, c.size(&e)
	if c.distinct {
		x.key = appendIdentity(x.key[:0], &e.Fields)
		if i, seen := kept.positions[string(x.key)]; seen {
			if len(c.keys) > 0 && c.compare(&e, &kept.Entries[i]) < 0 {
				x.hold(size - c.size(&kept.Entries[i]))
				kept.Entries[i] = e
			}
			x.spend(size)
			return
		}
	}
	x.hold(size)
	if kept.Entries = appendReserved(x, kept.Entries, e); !x.spend(size) {
		return
	}
	if c.distinct {
		if kept.positions == nil {
			kept.positions = make(map[string]int)
		}
		kept.positions[string(x.key)] = len(kept.Entries) - 1
	}
	if len(kept.Entries) > 2*(c.offset+c.limit) {
		c.trim(x, kept)
		c.reindex(x, kept)
	}
}

// trim sorts the entries, and frees those beyond the limit. It leaves positions invalid.
func (c *collection) trim(x *execution, kept *Collected) {
	if len(c.keys) > 0 {
		slices.SortFunc(kept.Entries, func(a, b Entry) int {
			if !x.spend(rowWork) {
				return 0 // ends the sort quickly
			}
			return c.compare(&a, &b)
		})
	}
	keep := min(len(kept.Entries), c.offset+c.limit)
	for i := keep; i < len(kept.Entries); i++ {
		x.hold(-c.size(&kept.Entries[i]))
	}
	kept.Entries = slices.Delete(kept.Entries, keep, len(kept.Entries))
}

// reindex rebuilds kept.worst and kept.positions after trim, so that more rows can be added.
func (c *collection) reindex(x *execution, kept *Collected) {
	if len(kept.Entries) > 0 {
		kept.worst = new(kept.Entries[len(kept.Entries)-1]) // a copy, because DISTINCT replaces entries
	}
	clear(kept.positions)
	for i := 0; c.distinct && i < len(kept.Entries); i++ {
		x.key = appendIdentity(x.key[:0], &kept.Entries[i].Fields)
		kept.positions[string(x.key)] = i
	}
}

// compare orders entries totally. As in Redis, a row that lacks a sort key comes last, and tied rows are in the order
// in which their documents were last written. Both rules hold for ASC and for DESC.
func (c *collection) compare(a, b *Entry) int {
	for i, k := range c.keys {
		if order := k.compare(&a.Rank[i], &b.Rank[i]); order != 0 {
			return order
		}
	}
	return cmp.Or(cmp.Compare(a.Version, b.Version), strings.Compare(a.Key, b.Key))
}

// result returns the list of maps.
func (c *collection) result(x *execution, kept *Collected) expr.Value {
	if kept == nil {
		return expr.ListValue(nil)
	}
	c.trim(x, kept)
	entries := kept.Entries[min(c.offset, len(kept.Entries)):]
	if !x.reserve(len(entries) * expr.Value{}.Size()) {
		return expr.ListValue(nil)
	}
	maps := make([]expr.Value, len(entries))
	for i := range entries {
		maps[i] = entries[i].Fields
	}
	return expr.ListValue(maps)
}
