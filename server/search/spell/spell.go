// Package spell implements FT.SPELLCHECK on one index: its arguments, the search for similar words, the merging of
// several groups' results with the dictionaries, and the reply. It knows nothing of the keyspace, Raft or connections.
package spell

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/raftkv/raftkv/fsm/search/schema"
	"github.com/raftkv/raftkv/fsm/workmem"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/server/search/index"
	"github.com/raftkv/raftkv/server/search/query"
	"github.com/raftkv/raftkv/server/search/text"
)

const (
	maxTerms    = 256 // of a query; each reads all words of the index
	maxDistance = 4   // as in Redis
	maxRunes    = 100 // as in Redis, a longer term gets no suggestions

	// wordBytes is the memory of a suggestion without its text, in a part, during the merge and in the reply.
	wordBytes = 256
)

// A Request is a parsed FT.SPELLCHECK command. It is immutable.
type Request struct {
	Timeout time.Duration // 0 means no limit
	Dialect int

	terms            []*query.Node
	distance         int
	full             bool     // FULLSCOREINFO
	include, exclude []string // the names of dictionaries
}

// Parse parses the arguments that follow the index's name, and retains none of them. Its errors are of type resp.Error.
func Parse(args [][]byte, def *schema.Definition, settings schema.Settings, meter *workmem.Meter) (*Request, error) {
	r := &Request{Timeout: time.Duration(settings.Timeout) * time.Millisecond, distance: 1}
	w, opts := schema.NewWords(args), query.NewOptions(settings, meter)
	source := w.Text("query")
	for w.Len() > 0 {
		switch {
		case w.Accept("DISTANCE"):
			r.parseDistance(w)
		case w.Accept("TERMS"):
			r.parseDictionary(w)
		case w.Accept("FULLSCOREINFO"):
			r.full = true
		case !opts.ParseOption(w):
			w.Text("") // Redis skips other arguments too
		}
	}
	if w.Err() != nil {
		return nil, w.Err()
	}
	opts.Verbatim, opts.Unchecked = true, true
	q, err := query.Parse(source, def, opts)
	if err != nil {
		return nil, err
	}
	r.Dialect = q.Dialect
	if r.addTerms(q.Root); len(r.terms) > maxTerms {
		return nil, resp.Errorf("Query is too complex: the limit is %d terms to check", maxTerms)
	}
	return r, nil
}

func (r *Request) parseDistance(w *schema.Words) {
	if w.Len() == 0 {
		w.Failf("DISTANCE arg is given but no DISTANCE comes after")
	}
	if r.distance, _ = strconv.Atoi(w.Text("DISTANCE")); r.distance < 1 || r.distance > maxDistance {
		w.Failf("bad distance given, distance must be a natural number between 1 to %d", maxDistance)
	}
}

func (r *Request) parseDictionary(w *schema.Words) {
	switch {
	case w.Len() < 2:
		w.Failf("TERM arg is given but no TERM params comes after")
	case w.Accept("INCLUDE"):
		r.include = append(r.include, w.Text("TERMS"))
	case w.Accept("EXCLUDE"):
		r.exclude = append(r.exclude, w.Text("TERMS"))
	default:
		w.Failf("bad format, exclude/include operation was not given")
	}
}

func (r *Request) addTerms(n *query.Node) {
	if n.Kind == query.Term {
		r.terms = append(r.terms, n)
	}
	for _, child := range n.Children {
		r.addTerms(child)
	}
}

// A Part holds the words of one index that resemble each term. encoding/gob can carry it.
type Part struct {
	Documents int
	Similar   [][]index.Word // by term; includes the term itself if the index has it
}

// Size returns the approximate memory of p in bytes.
func (p *Part) Size() (n int) {
	for _, words := range p.Similar {
		for _, w := range words {
			n += wordBytes + len(w.Text)
		}
	}
	return n
}

// Run finds the similar words in an index, which the caller must keep from changing. If ctx ends, Run returns its error.
func (r *Request) Run(ctx context.Context, ix *index.Index, meter *workmem.Meter) (*Part, error) {
	p := &Part{Documents: ix.Len(), Similar: make([][]index.Word, len(r.terms))}
	for i, term := range r.terms {
		if w, ok := ix.Word(term.Text, term.Fields); ok {
			p.Similar[i] = []index.Word{w}
			continue
		}
		matches := r.matcher(term.Text)
		for w := range ix.Words(term.Fields) {
			switch {
			case ctx.Err() != nil:
				return nil, ctx.Err()
			case !matches(w.Text):
			case !meter.Reserve(wordBytes + len(w.Text)):
				return nil, resp.ErrWorkingMemory
			default:
				p.Similar[i] = append(p.Similar[i], w)
			}
		}
	}
	return p, nil
}

// matcher returns a test for the lowercase words that may be suggested for a term.
func (r *Request) matcher(term string) func(string) bool {
	if utf8.RuneCountInString(term) > maxRunes {
		return func(string) bool { return false }
	}
	fuzzy := text.NewFuzzy(term, r.distance)
	return func(word string) bool { return word != "" && fuzzy.Match(word) }
}

// A Result lists the misspelled terms in the order of the query.
type Result struct {
	corrections []correction
	documents   int
	// full adds the number of documents and the terms that the index has, and shows counts instead of shares.
	full bool
}

type correction struct {
	term        string
	indexed     bool
	suggestions []suggestion // the best first
}

type suggestion struct {
	text  string
	score float64 // the share of the documents that contain it
}

// Merge combines the parts of disjoint sets of documents with the dictionaries of c.
func (r *Request) Merge(ctx context.Context, parts []*Part, c *schema.Catalog, meter *workmem.Meter) (*Result, error) {
	for _, name := range slices.Concat(r.include, r.exclude) {
		if c.Dictionary(name) == nil {
			return nil, resp.Errorf("Dict does not exist: %.128s", name)
		}
	}
	result, divisor := &Result{full: r.full}, 1
	for _, p := range parts {
		result.documents += p.Documents
	}
	if !r.full {
		divisor = max(result.documents, 1)
	}
	m := merger{ctx: ctx, catalog: c, meter: meter}
	for i, term := range r.terms {
		words := sumWords(parts, i)
		_, indexed := words[term.Text]
		if indexed && r.full {
			result.corrections = append(result.corrections, correction{term: term.Text, indexed: true})
		}
		if indexed || len(m.find(r.exclude, func(s string) bool { return s == term.Text })) > 0 {
			continue
		}
		for _, s := range m.find(r.include, r.matcher(term.Text)) {
			if _, known := words[s]; !known {
				words[s] = index.Word{Text: s, InFields: true}
			}
		}
		result.corrections = append(result.corrections, correction{term: term.Text, suggestions: rank(words, divisor)})
	}
	return result, m.err
}

// sumWords returns the words of all parts for the ith term.
func sumWords(parts []*Part, i int) map[string]index.Word {
	words := make(map[string]index.Word)
	for _, p := range parts {
		for _, w := range p.Similar[i] {
			other := words[w.Text]
			words[w.Text] = index.Word{Text: w.Text, Documents: w.Documents + other.Documents, InFields: w.InFields || other.InFields}
		}
	}
	return words
}

func rank(words map[string]index.Word, divisor int) (list []suggestion) {
	for _, s := range slices.Sorted(maps.Keys(words)) {
		if w := words[s]; w.InFields {
			list = append(list, suggestion{s, float64(w.Documents) / float64(divisor)})
		}
	}
	slices.SortStableFunc(list, func(a, b suggestion) int { return cmp.Compare(b.score, a.score) })
	return list
}

// A merger reads dictionaries. After its first error it finds nothing.
type merger struct {
	ctx     context.Context
	catalog *schema.Catalog
	meter   *workmem.Meter
	err     error
}

// find returns the terms of the named dictionaries that match in lowercase.
func (m *merger) find(names []string, matches func(string) bool) (found []string) {
	for _, name := range names {
		for term := range m.catalog.Dictionary(name).Terms() {
			if m.err = cmp.Or(m.err, m.ctx.Err()); m.err != nil {
				return nil
			}
			if !matches(text.Fold(term)) {
				continue
			}
			if found = append(found, term); !m.meter.Reserve(wordBytes + len(term)) {
				m.err = resp.ErrWorkingMemory
			}
		}
	}
	return found
}

// Write writes the reply.
func (r *Result) Write(w *resp.Writer) {
	extra := 0
	if r.full {
		extra = 1
	}
	if w.Proto() == 2 {
		w.Array(extra + len(r.corrections))
	} else if w.Map(extra + 1); r.full {
		w.Simple("total_docs")
	}
	if r.full {
		w.Int(int64(r.documents))
	}
	if w.Proto() != 2 {
		w.Simple("results")
		w.Map(len(r.corrections))
	}
	for _, c := range r.corrections {
		c.write(w)
	}
}

func (c correction) write(w *resp.Writer) {
	if w.Proto() == 2 {
		w.Array(3)
		w.Simple("TERM")
	}
	if w.BulkString(c.term); c.indexed {
		w.Simple("term exists in index")
		return
	}
	w.Array(len(c.suggestions))
	for _, s := range c.suggestions {
		s.write(w)
	}
}

func (s suggestion) write(w *resp.Writer) {
	if w.Proto() == 2 {
		w.Array(2)
		w.Double(s.score)
		w.BulkString(s.text)
		return
	}
	w.Map(1)
	w.BulkString(s.text)
	w.Double(s.score)
}
