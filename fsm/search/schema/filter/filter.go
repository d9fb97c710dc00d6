// Package filter decides which keys are documents of a search index, by their type, their prefix and the index's
// FILTER. Apply and the indexers share it, so that FT.DROPINDEX DD deletes what an index covers. It knows nothing
// of indexes' contents.
package filter

import (
	"slices"

	"github.com/raftkv/raftkv/fsm/document"
	"github.com/raftkv/raftkv/fsm/document/jsonpath"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/search/schema"
	"github.com/raftkv/raftkv/fsm/search/schema/expr"
	"github.com/raftkv/raftkv/fsm/types/hash"
	"github.com/raftkv/raftkv/resp"
)

const (
	// maxLoadSteps limits the work of loading one document's properties. Those beyond it count as missing.
	maxLoadSteps = 10_000_000
	bytesPerStep = 16
)

// A Filter selects the documents of one index. It is not safe for concurrent use.
type Filter struct {
	def        *schema.Definition
	condition  *expr.Expr // nil if there is no FILTER
	properties []property // of condition

	evaluator expr.Evaluator
	values    []expr.Value
}

// property locates a property in a document.
type property struct {
	isKey    bool
	field    []byte         // in a hash
	path     *jsonpath.Path // in JSON; nil if it is invalid
	fallback *jsonpath.Path // see Fallback; may be nil
}

// New returns the Filter of d with the rules of a cluster version. Apply passes the version of its entry. An index passes
// feature.Newest, so that its contents do not change with an upgrade.
func New(d *schema.Definition, version uint64) *Filter {
	f := &Filter{def: d, evaluator: expr.Evaluator{AllowMissing: version >= feature.SearchOptions, ClampOffsets: true}}
	if d.Filter == "" {
		return f
	}
	f.condition, _ = expr.Parse(d.Filter) // the definition's parser has checked it
	for _, name := range f.condition.Properties {
		p := property{isKey: name == "__key", field: []byte(name)}
		if i := d.Field(name); i >= 0 {
			p.field = []byte(d.Fields[i].Identifier)
		}
		if text, ok := Fallback(string(p.field)); ok && d.On == schema.JSON && version >= feature.SearchOptions {
			p.fallback, _ = jsonpath.CompileSelector([]byte(text))
		}
		if d.On == schema.JSON {
			p.path, _ = jsonpath.CompileSelector(p.field)
		}
		f.properties = append(f.properties, p)
	}
	return f
}

// Fallback returns the path that an index uses if the given one has no match. The JSON commands take $name for a member
// whose name starts with $, whereas Redis's indexes take it for $.name.
func Fallback(text string) (_ string, ok bool) {
	if len(text) > 1 && text[0] == '$' && 'a' <= text[1]|0x20 && text[1]|0x20 <= 'z' {
		return "$." + text[1:], true
	}
	return "", false
}

// Accepts reports whether e, a live key of v, is a document of the index. As in Redis, a document for which the
// FILTER fails with an error is not. Accepts charges its work to v.
func (f *Filter) Accepts(v *keyspace.View, e keyspace.Entry) bool {
	v.Spend(len(f.def.Prefixes) / 2)
	if !f.def.Covers(string(e.Key()[:min(len(e.Key()), schema.MaxName)])) || (f.def.On == schema.Hash) != (e.Type() == hash.TypeID) {
		return false
	}
	if s := f.def.Skips; len(s) > 0 && s[0].Field == 0 && !v.WrittenSince(e, s[0].Version) {
		return false
	}
	var holder document.Holder
	if f.def.On == schema.JSON {
		if holder, _ = e.Value().(document.Holder); holder == nil {
			return false
		}
	}
	if f.condition == nil {
		return true
	}
	v.Spend(f.load(v, e.Key(), holder))
	result, err := f.evaluator.Eval(f.condition, f.values)
	v.Spend(f.evaluator.Work / bytesPerStep)
	clear(f.values)
	return err == nil && result.True()
}

// load fills f.values from a JSON document or, if holder is nil, from a hash. It returns its steps.
func (f *Filter) load(v *keyspace.View, key []byte, holder document.Holder) int {
	var fields hash.View
	if hits := v.Hits; holder == nil {
		fields, _ = hash.Find(v, key)
		v.Hits = hits
	}
	meter := document.WorkMeter{MaxSteps: maxLoadSteps}
	f.values = f.values[:0]
	for _, p := range f.properties {
		var value expr.Value
		switch {
		case meter.Exhausted():
		case p.isKey:
			value = expr.StringValue(string(key))
		case holder == nil:
			if field, ok := fields.Get(p.field); ok {
				value = expr.StringValue(string(field.Value))
			}
		case p.path != nil:
			match, ok := p.path.First(holder.Root(), &meter)
			if !ok && p.fallback != nil {
				match, ok = p.fallback.First(holder.Root(), &meter)
			}
			if ok {
				value = valueOf(match)
			}
		}
		meter.Spend(value.Size() / bytesPerStep)
		f.values = append(f.values, value)
	}
	return meter.Steps
}

func valueOf(v document.Value) expr.Value {
	switch {
	case v.IsNumber():
		return expr.NumberValue(v.Float())
	case v.IsContainer():
		return expr.StringValue(string(v.AppendJSON(nil)))
	case v.Kind() == document.String:
		return expr.StringValue(string(v.Text()))
	case v.Kind() == document.Null:
		return expr.NullValue()
	case v.Bool():
		return expr.NumberValue(1)
	}
	return expr.NumberValue(0)
}

// CheckPaths returns an error if d is an index on JSON and has a path that is invalid in a cluster version.
func CheckPaths(d *schema.Definition, version uint64) error {
	if d.On != schema.JSON {
		return nil
	}
	paths := slices.DeleteFunc([]string{d.LanguageField, d.ScoreField}, func(path string) bool { return path == "" })
	for i := range d.Fields {
		paths = append(paths, d.Fields[i].Identifier)
	}
	for _, path := range paths {
		if p, err := jsonpath.Dialect(version >= feature.JSON810).Compile([]byte(path)); err != nil || !p.Selects() {
			return resp.Errorf("Invalid JSONPath '%s' in index '%s'", path, d.Name)
		}
	}
	return nil
}
