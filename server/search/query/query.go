// Package query parses the query language of FT.SEARCH and FT.AGGREGATE into a tree.
//
// [Parse] resolves field names and parameters, removes stop words and adds stems and synonyms, so
// the tree needs no further interpretation. The package knows an index's definition, but nothing of
// its documents: prefixes and other patterns stay unexpanded.
//
// Dialect 1 has its own precedence and no parameters. Dialects 2 to 4 share one syntax.
package query

import (
	"fmt"
	"slices"

	"github.com/raftkv/raftkv/fsm/search/schema"
	"github.com/raftkv/raftkv/fsm/workmem"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/server/search/text"
)

// Limits on a query.
const (
	MaxLength  = 4 << 20 // bytes of query text
	MaxClauses = 100_000 // terms, tags, operators and filters, including stems and synonyms
	MaxDepth   = 256     // nested parentheses and operators
	MaxPattern = 1024    // bytes of a prefix, suffix, infix, wildcard or fuzzy term

	maxSubstituted = 64 << 20 // bytes that parameters add; each use counts
	maxDistances   = 16       // vector clauses
)

// Options holds the arguments of a command that affect its query.
type Options struct {
	Dialect    int
	HasDialect bool // the command names it
	Params     map[string]string

	Verbatim    bool // no stems or synonyms
	NoStopWords bool
	Language    string // "" for the index's language
	Expander    Expander
	// UnscoredTags gives tag clauses no weight, so that they only filter.
	UnscoredTags bool

	// Unchecked accepts vectors of any size, for a query that will not run.
	Unchecked bool

	// Slop and InOrder constrain every intersection that has no attributes of its own.
	HasSlop bool
	Slop    int
	InOrder bool

	InFields []string // if not empty, the text fields to search
	InKeys   []string // if not nil, the only keys that can match
	Filters  []Filter

	MinPrefix     int // a shorter prefix, suffix or infix matches nothing
	MaxExpansions int // the number of terms that one pattern may match; 0 means no limit

	Memory *workmem.Meter // is charged for the tree; may be nil
}

// NewOptions returns the options of a command that has no arguments but its query.
func NewOptions(s schema.Settings, memory *workmem.Meter) Options {
	return Options{Dialect: s.Dialect, MinPrefix: int(s.MinPrefix), MaxExpansions: int(s.MaxPrefixExpansions), Memory: memory}
}

// An Expander selects what a term matches in addition to itself.
type Expander uint8

// The expanders.
const (
	StemsAndSynonyms Expander = iota // and sounds, in phonetic fields
	Stems
	Synonyms
	Sounds
	NoExpander
)

// A Filter is a FILTER or GEOFILTER argument.
type Filter struct {
	Field  string
	Range  *Range // exactly one of Range and Circle is set
	Circle *Circle
}

// A Query is a parsed query. It is immutable.
type Query struct {
	Root    *Node
	Dialect int
	// Distances names the vector distances that the query yields. That of a KNN clause is the first.
	Distances []string

	MinPrefix, MaxExpansions int // see Options

	def *schema.Definition
}

// Parse parses a query on the index def. Its errors are of type resp.Error.
func Parse(source string, def *schema.Definition, opts Options) (*Query, error) {
	if len(source) > MaxLength {
		return nil, errorf("Query is too long: the limit is %d bytes", MaxLength)
	}
	language := opts.Language
	if language == "" {
		language = def.Language
	}
	stemmer := text.StemmerFor(language)
	if stemmer == nil {
		return nil, errorf("No such language")
	}
	p := newParser(source, def, &opts)
	p.segmented = text.IsSegmented(language)
	root := p.filter(p.query())
	if p.err != nil {
		return nil, p.err
	}
	q := &Query{Dialect: opts.Dialect, MinPrefix: opts.MinPrefix, MaxExpansions: opts.MaxExpansions, def: def}
	r := resolver{parser: p, query: q, stemmer: stemmer, inFields: p.inFields(), phonetic: slices.ContainsFunc(p.texts, isPhonetic)}
	q.Root = r.resolve(root, opts.Verbatim)
	if p.err != nil {
		return nil, p.err
	}
	return q, nil
}

// KNN reports whether the query asks for the k nearest neighbors of a vector.
func (q *Query) KNN() (k int, ok bool) {
	if q.Root.Kind != Nearest {
		return 0, false
	}
	return q.Root.Vector.K, true
}

// errorf returns an error reply, truncated if it quotes a long part of the query or a parameter.
func errorf(format string, args ...any) error {
	return resp.Error(fmt.Sprintf("%.2000s", fmt.Sprintf(format, args...)))
}
