package index

import (
	"context"
	"fmt"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/server/search/profile"
	"github.com/raftkv/raftkv/server/search/query"
)

// checkInterval is the work between two checks of the context: about a tenth of a millisecond.
const checkInterval = 1024

// An evaluation is the state of one query. After the first error its methods return quickly, with
// meaningless results.
type evaluation struct {
	ctx   context.Context
	ix    *Index
	query *query.Query
	opts  Options
	err   error

	work, nextCheck int // in steps that each take about as long as visiting one document
	scans, expanded int // see maxScans and maxExpanded

	texts     []*termsClause       // every clause on words or tags
	distances []map[uint32]float64 // parallel to query.Distances, by document
	corpus    corpus

	profiling *profile.Clause // the record that compile adds to; nil unless the query is profiled
	matched   bool            // the matching documents are known

	// The state of a visit.
	scoring   *corpus  // nil unless the visit computes a score
	top       clause   // the clause whose children's distance divides the score, or nil
	spread    float64  // that distance
	tracking  int      // the number of enclosing clauses that need positions
	positions []uint32 // a stack of the positions at which clauses have matched
	ends      []int    // a stack of offsets in positions, one for each child with positions
	cursors   [][]uint32
	found     []foundTerm
}

// A clause is a compiled query.Node. It offers two ways to the same answer: collect reads the
// inverted structures, and visit reads one document.
type clause interface {
	estimate() plan
	// collect returns the matching documents. The caller owns the result.
	collect(e *evaluation) *roaring.Bitmap
	// visit reports whether d matches, and its score if e.scoring is set. If d matches and e.tracking
	// is positive, it appends the positions of the matching words to e.positions.
	visit(e *evaluation, d *document) (score float64, ok bool)
}

// A plan estimates what collecting a clause yields and costs.
type plan struct {
	size int // an upper bound on the number of documents
	cost int // the work
}

func (p plan) estimate() plan { return p }

// bitmapSpeedup is how many documents a bitmap operation handles in one step of work.
const bitmapSpeedup = 64

func newEvaluation(ctx context.Context, ix *Index, q *query.Query, opts Options) *evaluation {
	e := &evaluation{ctx: ctx, ix: ix, query: q, opts: opts, err: ctx.Err(), nextCheck: checkInterval}
	e.distances = make([]map[uint32]float64, len(q.Distances))
	e.corpus = newCorpus(ix, opts)
	return e
}

// spend counts work, and reports whether to continue.
func (e *evaluation) spend(work int) bool {
	if e.work += work; e.work >= e.nextCheck {
		e.nextCheck = e.work + checkInterval
		e.fail(e.ctx.Err())
	}
	return e.err == nil
}

// Estimates of the memory of a compiled clause, and of each term that a pattern matches.
const clauseBytes, expansionBytes = 256, 64

// reserve accounts for memory, and reports whether to continue.
func (e *evaluation) reserve(bytes int) bool {
	if !e.opts.Memory.Reserve(bytes) {
		e.fail(resp.ErrWorkingMemory)
	}
	return e.err == nil
}

func (e *evaluation) fail(err error) {
	if e.err == nil {
		e.err = err
	}
}

func (e *evaluation) failf(format string, args ...any) {
	e.fail(resp.Error(fmt.Sprintf(format, args...)))
}

func (e *evaluation) compile(n *query.Node) clause {
	if e.profiling != nil {
		return e.compileProfiled(n)
	}
	return e.compileClause(n)
}

func (e *evaluation) compileClause(n *query.Node) clause {
	if !e.spend(1) || !e.reserve(clauseBytes) || n.Kind == query.Nothing {
		return newSet(roaring.New())
	}
	switch n.Kind {
	case query.Everything:
		return &everything{e.all()}
	case query.Intersect:
		return e.compileIntersection(n)
	case query.Union:
		return newUnion(e.compileEach(n.Children), n.Weight)
	case query.Not:
		child := e.compile(n.Children[0])
		return &negation{plan{e.ix.Len(), e.all().cost + child.estimate().cost}, child}
	case query.Optional:
		return &optional{e.all(), e.compile(n.Children[0]), n.Weight}
	case query.Tag:
		return e.compileTags(n)
	case query.Numeric:
		return e.compileRange(n)
	case query.Geo:
		return e.compileCircle(n)
	case query.Shape:
		return e.compileShape(n)
	case query.Missing:
		return newSet(e.ix.fields[n.Field].missing)
	case query.Keys:
		return e.compileKeys(n.Keys)
	case query.Within:
		return &withinClause{newSet(e.within(n)), n.Vector.Distance}
	}
	return e.compileTerms(e.ix.words, n)
}

func (e *evaluation) compileEach(nodes []*query.Node) []clause {
	clauses := make([]clause, len(nodes))
	for i, n := range nodes {
		clauses[i] = e.compile(n)
	}
	return clauses
}

func (e *evaluation) compileKeys(keys []string) clause {
	var ids []uint32
	for _, key := range keys {
		if d := e.ix.docs.find(key); d != nil {
			ids = append(ids, d.id)
		}
	}
	e.spend(len(keys))
	return newSet(e.bitmapOf(ids))
}

// all returns the plan of a clause that matches every document.
func (e *evaluation) all() plan { return plan{e.ix.Len(), e.ix.Len() / bitmapSpeedup} }

// clone returns a copy of docs.
func (e *evaluation) clone(docs *roaring.Bitmap) *roaring.Bitmap {
	if !e.spend(1 + int(docs.GetCardinality())/bitmapSpeedup) {
		return roaring.New()
	}
	return docs.Clone()
}

// keep returns the documents in docs that match c.
func (e *evaluation) keep(docs *roaring.Bitmap, c clause) *roaring.Bitmap {
	kept := roaring.New()
	for it := docs.Iterator(); it.HasNext() && e.spend(1); {
		id := it.Next()
		if _, ok := c.visit(e, e.ix.docs.at(id)); ok {
			kept.Add(id)
		}
	}
	return kept
}
