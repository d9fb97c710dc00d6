package index

import (
	"cmp"
	"context"
	"fmt"
	"math"

	"github.com/raftkv/raftkv/fsm/libm"
	"github.com/raftkv/raftkv/fsm/search/schema"
	"github.com/raftkv/raftkv/fsm/workmem"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/server/search/query"
)

// A Scorer is a function that ranks documents.
type Scorer uint8

// The scorers, with the formulas of Redis.
const (
	NoScore Scorer = iota // skips the work of scoring
	BM25Std
	BM25StdNorm // divided by the highest score
	BM25StdTanh // mapped to the interval from 0 to 1
	BM25        // an older variant that ignores the document's length
	TFIDF
	TFIDFDocNorm
	DisMax
	DocScore
)

var scorers = map[string]Scorer{
	"BM25STD": BM25Std, "BM25STD.NORM": BM25StdNorm, "BM25STD.TANH": BM25StdTanh, "BM25": BM25,
	"TFIDF": TFIDF, "TFIDF.DOCNORM": TFIDFDocNorm, "DISMAX": DisMax, "DOCSCORE": DocScore,
	"HAMMING": NoScore, // the caller compares the payloads, which an index does not hold
}

// isStandard reports whether s is BM25Std or one of its normalized forms.
func (s Scorer) isStandard() bool { return s == BM25Std || s == BM25StdNorm || s == BM25StdTanh }

// ParseScorer returns the scorer that the argument of SCORER names.
func ParseScorer(name string) (Scorer, error) {
	scorer, ok := scorers[name]
	if !ok {
		return 0, resp.Error(fmt.Sprintf("No such scorer %.128s", name))
	}
	return scorer, nil
}

// The parameters of BM25, which Redis holds in single precision.
const (
	k1      = float64(float32(1.2))
	k1Plus1 = float64(float32(1.2) + 1)
)

func (e *evaluation) tanhFactor() int {
	return cmp.Or(e.opts.TanhFactor, schema.DefaultSettings.TanhFactor)
}

// Statistics holds what the scores of one query depend on besides each document itself.
type Statistics struct {
	Documents   int
	TotalLength float64
	Frequencies map[Term]int // the number of documents that contain each term of the query
}

// A Term names a word or a tag.
type Term struct {
	Field int // the position of a tag field in the definition, or -1 for a word
	Text  string
}

// Statistics returns the index's share of the statistics for q.
func (ix *Index) Statistics(ctx context.Context, q *query.Query, meter *workmem.Meter) (*Statistics, error) {
	e := newEvaluation(ctx, ix, q, Options{Memory: meter})
	e.compileWords(q.Root)
	s := &Statistics{ix.Len(), ix.totalLength, make(map[Term]int)}
	for _, c := range e.texts {
		for _, t := range c.terms {
			s.Frequencies[Term{t.dictionary.field, t.text}] = int(t.docs)
		}
	}
	return s, e.err
}

// compileWords compiles the clauses on words and tags below n. It ignores their fields, because a
// term's frequency counts every field, including those of a group in which the clause finds nothing.
func (e *evaluation) compileWords(n *query.Node) {
	switch n.Kind {
	case query.Term, query.Prefix, query.Suffix, query.Infix, query.Wildcard, query.Fuzzy, query.Tag:
		anywhere := *n
		anywhere.Fields = query.FieldSet{}
		e.compile(&anywhere)
	default:
		for _, child := range n.Children {
			e.compileWords(child)
		}
	}
}

// Add adds the statistics of other documents to s.
func (s *Statistics) Add(other *Statistics) {
	s.Documents += other.Documents
	s.TotalLength += other.TotalLength
	if s.Frequencies == nil {
		s.Frequencies = make(map[Term]int)
	}
	for t, n := range other.Frequencies {
		s.Frequencies[t] += n
	}
}

// weights is how many times a word and its stem count in one text field.
type weights struct{ word, stem float64 }

func weightsOf(fieldWeight float64) weights {
	const stemFactor = 0.2
	whole := func(x float64) float64 { return min(max(math.Floor(float64(float32(x))), 1), math.MaxUint32) }
	return weights{whole(fieldWeight), whole(fieldWeight * stemFactor)}
}

// frequency returns the weighted count of run, the occurrences of t in a document.
func (ix *Index) frequency(t *term, run []occurrence) float64 {
	if t.dictionary.field != textField || ix.def.NoFrequencies {
		return 1
	}
	sum, stem := 0.0, t.isStem()
	for _, o := range run {
		if stem {
			sum += ix.weights[o.field()].stem
		} else {
			sum += ix.weights[o.field()].word
		}
	}
	return sum
}

// A corpus computes the parts of a score. A nil *corpus returns 0 for each.
type corpus struct {
	scorer        Scorer
	documents     int
	averageLength float64
	frequencies   map[Term]int // nil if the index holds all documents
}

func newCorpus(ix *Index, opts Options) corpus {
	s := opts.Statistics
	if s == nil {
		s = &Statistics{Documents: ix.Len(), TotalLength: ix.totalLength}
	}
	return corpus{opts.Scorer, s.Documents, s.TotalLength / float64(max(s.Documents, 1)), s.Frequencies}
}

// idf returns the inverse document frequency of t.
func (c *corpus) idf(t *term) float64 {
	// Shared statistics are older than the index, and may lack the latest documents.
	docs := float64(max(int(t.docs), c.frequencies[Term{t.dictionary.field, t.text}]))
	all := max(float64(c.documents), docs)
	switch c.scorer {
	case BM25Std, BM25StdNorm, BM25StdTanh:
		return libm.Log(1 + (all-docs+0.5)/(docs+0.5))
	case BM25, TFIDF, TFIDFDocNorm:
		return math.Logb(1 + (all+1)/docs)
	}
	return 1
}

// Rarity returns the inverse document frequency of a word, as TFIDF computes it.
func (h *Hit) Rarity(word string) float64 {
	t, ok := h.m.e.ix.words.terms.Get(word)
	if !ok {
		return 0
	}
	c := h.m.e.corpus
	c.scorer = TFIDF
	return c.idf(t)
}

// term returns the score of a term that occurs freq times in d.
func (c *corpus) term(idf, freq float64, d *document) float64 {
	if c == nil {
		return 0
	}
	switch c.scorer {
	case BM25Std, BM25StdNorm, BM25StdTanh:
		if c.averageLength == 0 {
			return 0
		}
		return idf * freq * k1Plus1 / (freq + k1*(0.25+0.75*float64(d.length)/c.averageLength))
	case BM25:
		return idf * freq / (freq + k1*(0.5+0.5*c.averageLength))
	}
	return idf * freq
}

// filter returns the score of a matching number or position.
func (c *corpus) filter() float64 {
	if c == nil || c.scorer.isStandard() {
		return 0
	}
	return c.term(1, 1, nil)
}

// either combines the scores of two alternatives.
func (c *corpus) either(a, b float64) float64 {
	if c != nil && c.scorer == DisMax {
		return max(a, b)
	}
	return a + b
}

// score returns the score of d, which matches root.
func (e *evaluation) score(root clause, d *document) float64 {
	scorer := e.opts.Scorer
	if scorer == DocScore {
		return float64(d.score)
	}
	e.scoring, e.spread = &e.corpus, 1
	if (scorer == BM25 || scorer == TFIDF || scorer == TFIDFDocNorm) && !e.ix.def.NoOffsets {
		e.top = unwrap(root)
	}
	sum, _ := root.visit(e, d)
	e.scoring, e.top = nil, nil
	score := float64(d.score) * sum
	switch {
	case scorer == DisMax:
		return sum
	case scorer == BM25StdTanh:
		return math.Tanh(1 / float64(e.tanhFactor()) * score)
	case scorer != TFIDF && scorer != TFIDFDocNorm:
	case d.length == 0:
		return 0
	case scorer == TFIDF:
		score /= float64(d.maxFreq)
	default:
		score /= float64(d.length)
	}
	return score / e.spread
}
