// Package ftsearch implements FT.SEARCH on one index: its arguments, the selection and loading of
// rows, the merging of several groups' results, and the reply. It knows nothing of the keyspace, Raft
// or connections; a [Source] supplies the documents' fields.
package ftsearch

import (
	"slices"
	"strings"
	"time"

	"github.com/raftkv/raftkv/fsm/search/schema"
	"github.com/raftkv/raftkv/fsm/workmem"
	"github.com/raftkv/raftkv/server/search/index"
	"github.com/raftkv/raftkv/server/search/query"
)

// A Request is a parsed FT.SEARCH command. It is immutable.
type Request struct {
	Query   *query.Query
	Timeout time.Duration // 0 means no limit

	def           *schema.Definition
	scorer        index.Scorer
	tanhFactor    int
	hamming       bool // the scores compare payloads, so scorer is NoScore
	payload       string
	offset, limit int
	sort          *column // nil to sort by score
	descending    bool

	noContent, withScores, explainScores, withPayloads, withSortKeys bool

	format    Format
	multi     bool     // a JSON field is the array of all its matches
	columns   []column // the fields to return, before those of allFields
	allFields bool
	keyNames  map[string]bool    // of the columns that hold the key
	markups   map[string]*markup // by the name of a returned field
}

// A column is a field of the reply, or the field to sort by.
type column struct {
	name       string
	identifier string // the hash field or JSON path, or "" if there is none
	field      int    // the position in the definition's Fields, or -1
	distance   int    // the position in Query.Distances, or -1
	sortKey    bool   // the column holds the field's sort key instead of its value
}

// keyProperty stands for the key, unless the document has a field of that name.
const keyProperty = "__key"

// Parse parses the arguments of FT.SEARCH that follow the index's name, and retains none of them. Its
// errors are of type resp.Error.
func Parse(args [][]byte, def *schema.Definition, settings schema.Settings, meter *workmem.Meter) (*Request, error) {
	return parse(args, def, settings, query.NewOptions(settings, meter))
}

// Explain returns the reply of FT.EXPLAIN, which has the same arguments.
func Explain(args [][]byte, def *schema.Definition, settings schema.Settings, meter *workmem.Meter) (string, error) {
	opts := query.NewOptions(settings, meter)
	opts.Unchecked = true
	r, err := parse(args, def, settings, opts)
	if err != nil {
		return "", err
	}
	return r.Query.Explain(meter), nil
}

func parse(args [][]byte, def *schema.Definition, settings schema.Settings, opts query.Options) (*Request, error) {
	if len(args) == 0 {
		return nil, errorf("No query string provided")
	}
	r := &Request{def: def, tanhFactor: settings.TanhFactor, limit: int(min(10, settings.MaxSearchResults)), Timeout: milliseconds(settings.Timeout)}
	p := parser{Request: r, args: args, next: 1, opts: opts, maxResults: settings.MaxSearchResults}
	p.setScorer(schema.Scorers[settings.Scorer])
	for p.err == nil && p.next < len(args) {
		p.option()
	}
	if p.emptyFilter && p.opts.Dialect >= 2 {
		p.failf("Numeric/Geo filter value/s cannot be empty")
	}
	if r.explainScores && !r.withScores {
		p.failf("EXPLAINSCORE must be accompanied with WITHSCORES")
	}
	if p.err != nil {
		return nil, p.err
	}
	if r.Query, p.err = query.Parse(string(args[0]), def, p.opts); p.err != nil {
		return nil, p.err
	}
	r.multi, p.err = r.format.LoadsAllMatches(def, p.opts.Dialect, p.opts.HasDialect)
	p.resolveSort()
	p.resolveColumns()
	p.resolveMarkups()
	if p.err != nil {
		return nil, p.err
	}
	if r.limit == 0 || r.sort != nil && !r.withScores {
		r.scorer, r.hamming = index.NoScore, false
	}
	return r, nil
}

// NeedsStatistics reports whether the result depends on the statistics of other groups' documents.
func (r *Request) NeedsStatistics() bool {
	root := r.Query.Root
	unfiltered := root.Kind == query.Nearest && len(root.Children) == 0
	return !unfiltered && r.scorer != index.NoScore && r.scorer != index.DocScore && r.scorer != index.DisMax
}

// column resolves the name of a distance or attribute, a hash field or a JSON path.
func (r *Request) column(path string) column {
	c := column{name: path, field: r.def.Field(path), distance: slices.Index(r.Query.Distances, path)}
	switch {
	case c.field >= 0:
		c.identifier = r.def.Fields[c.field].Identifier
	case r.def.On == schema.Hash || strings.HasPrefix(path, "$") || path == keyProperty:
		c.identifier = path
	}
	return c
}

func (p *parser) resolveSort() {
	if p.sortBy == nil {
		return
	}
	c := p.column(*p.sortBy)
	if c.field < 0 && c.distance < 0 && !slices.Contains(p.loads, c.name) {
		p.failf("Property `%s` not loaded nor in schema", c.name)
	}
	p.sort = &c
}

// resolveColumns lists the fields to return. As in Redis, the distances, the field to sort by and those of LOAD come
// first, and without RETURN they precede the document's own fields.
func (p *parser) resolveColumns() {
	leading := slices.Clone(p.Query.Distances)
	if p.sort != nil && p.sort.distance < 0 {
		leading = append(leading, p.sort.name)
	}
	leading = append(leading, p.loads...)
	p.allFields, p.keyNames = p.returns == nil, make(map[string]bool)
	seen := make(map[string]bool)
	for _, name := range leading {
		if !seen[name] && (p.allFields || slices.Contains(p.returns, returned{name, name})) {
			seen[name] = true
			c := p.column(name)
			// Without RETURN, the document's own field replaces a sort key of the same name.
			c.sortKey = p.allFields && c.field >= 0 && c.identifier != name && isNormalized(&p.def.Fields[c.field])
			p.keyNames[name] = c.identifier == keyProperty
			p.columns = append(p.columns, c)
		}
	}
	for _, ret := range p.returns {
		if !seen[ret.name] {
			seen[ret.name] = true
			c := p.column(ret.path)
			c.name = ret.name
			p.keyNames[c.name] = c.identifier == keyProperty
			p.columns = append(p.columns, c)
		}
	}
}

func isNormalized(f *schema.Field) bool { return f.Sortable && !f.Unnormalized }

// CheckFormat returns an error unless Write can write the reply in a version of RESP.
func (r *Request) CheckFormat(proto int) error { return r.format.Check(r.def, proto) }

func milliseconds(n int64) time.Duration {
	const longest = 100 * 365 * 24 * time.Hour
	return time.Duration(min(n, longest.Milliseconds())) * time.Millisecond
}
