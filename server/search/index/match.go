package index

import (
	"context"
	"slices"
	"time"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/raftkv/raftkv/fsm/search/schema"
	"github.com/raftkv/raftkv/fsm/workmem"
	"github.com/raftkv/raftkv/server/search/profile"
	"github.com/raftkv/raftkv/server/search/query"
)

// Options holds what Match needs besides the query.
type Options struct {
	Scorer     Scorer
	TanhFactor int // divides the scores of BM25StdTanh before they are mapped; 0 for the default
	// Statistics replaces the index's own, so that scores are comparable with those of other indexes.
	Statistics *Statistics
	Vectors    VectorSource   // required for a query with a vector clause
	Memory     *workmem.Meter // is charged for the compiled query; may be nil
}

// A VectorSource reads the vectors of documents. The index keeps only approximations.
type VectorSource interface {
	// Vector returns the nth vector of a field, as Analyze received it. The result need only be valid
	// until the next call.
	Vector(key string, field, nth int) []byte
}

// Matches is the set of the documents that match a query. It is valid until the index changes, and
// is not safe for concurrent use.
type Matches struct {
	// Divisor has been applied to every score. It is the highest score for BM25StdNorm, and else 1.
	Divisor float64
	// Scoring is the time that Each has spent on scores. It is measured only for a profile.
	Scoring time.Duration

	e    *evaluation
	docs *roaring.Bitmap
	root clause // yields the scores; nil for a KNN query without a filter
}

// A Hit is one matching document. It is valid as long as its Matches.
type Hit struct {
	Key     string
	Version uint64
	Score   float64

	doc *document
	m   *Matches
}

// Match finds the documents that match q. If ctx ends, Match and the methods of its result return
// the context's error. Errors in the query are of type resp.Error.
func (ix *Index) Match(ctx context.Context, q *query.Query, opts Options) (*Matches, error) {
	e := newEvaluation(ctx, ix, q, opts)
	m := &Matches{Divisor: 1, e: e}
	recording := profile.From(ctx)
	if recording != nil {
		e.profiling = new(profile.Clause)
	}
	switch {
	case q.Root.Kind != query.Nearest:
		m.root = e.compile(q.Root)
		m.docs = m.root.collect(e)
	case recording == nil:
		m.findNearest(q.Root)
	default:
		record := e.measure(q.Root, func() { m.findNearest(q.Root) })
		record.Estimate, record.Reads = min(q.Root.Vector.K, ix.Len()), m.Len()
	}
	if e.matched = true; e.err != nil {
		return nil, e.err
	}
	if recording != nil {
		recording.AddSearch(e.profiling.Children[0])
		recording.EndStage("Index", m.Len())
	}
	if opts.Scorer == BM25StdNorm {
		return m, m.normalize()
	}
	return m, nil
}

func (m *Matches) findNearest(n *query.Node) {
	var filter *roaring.Bitmap
	if len(n.Children) > 0 {
		m.root = m.e.compile(n.Children[0])
		filter = m.root.collect(m.e)
	}
	m.docs = m.e.nearest(n, filter)
}

// Len returns the number of matching documents.
func (m *Matches) Len() int { return int(m.docs.GetCardinality()) }

// Each calls f for each matching document, in an order that differs between nodes, until f returns
// an error. The next call overwrites the Hit, which f may copy.
func (m *Matches) Each(f func(*Hit) error) error {
	var hit Hit
	for it := m.docs.Iterator(); it.HasNext(); {
		if err := m.yield(&hit, m.e.ix.docs.at(it.Next()), f); err != nil {
			return err
		}
	}
	return nil
}

// EachInOrder is like Each, but orders the documents by version and then by key.
func (m *Matches) EachInOrder(f func(*Hit) error) error {
	docs := make([]*document, 0, m.Len())
	for it := m.docs.Iterator(); it.HasNext(); {
		docs = append(docs, m.e.ix.docs.at(it.Next()))
	}
	slices.SortFunc(docs, compareDocuments)
	var hit Hit
	for _, d := range docs {
		if err := m.yield(&hit, d, f); err != nil {
			return err
		}
	}
	return nil
}

func (m *Matches) yield(hit *Hit, d *document, f func(*Hit) error) error {
	*hit = Hit{Key: d.key, Version: d.version, doc: d, m: m}
	switch {
	case m.root == nil || m.e.opts.Scorer == NoScore:
	case m.e.profiling == nil:
		hit.Score = m.e.score(m.root, d) / m.Divisor
	default:
		start := time.Now()
		hit.Score = m.e.score(m.root, d) / m.Divisor
		m.Scoring += time.Since(start)
	}
	if !m.e.spend(1) {
		return m.e.err
	}
	return f(hit)
}

func (m *Matches) normalize() error {
	highest := 0.0
	err := m.Each(func(h *Hit) error {
		highest = max(highest, h.Score)
		return nil
	})
	if highest > 0 {
		m.Divisor = highest
	}
	return err
}

// Distance returns the distance that the query calls Distances[i], if the document has one. It has none from an
// alternative that it does not match as a whole.
func (h *Hit) Distance(i int) (float64, bool) {
	e := h.m.e
	distance, ok := e.distances[i][h.doc.id]
	if _, knn := e.query.KNN(); !ok || !(knn && i == 0) && !e.yields(h.m.root, h.doc, i) {
		return 0, false
	}
	return distance, true
}

// Number returns the first value of a numeric field.
func (h *Hit) Number(field int) (float64, bool) {
	if numbers := h.doc.numbersOf(field); len(numbers) > 0 {
		return numbers[0].value, true
	}
	return 0, false
}

// SortKey returns the first value of a sortable field that is not numeric. It is in lowercase unless
// the field is unnormalized.
func (h *Hit) SortKey(field int) (string, bool) {
	for _, k := range h.doc.sortKeys {
		if k.field == field {
			return k.value, true
		}
	}
	return "", false
}

// Segmented reports how the document's texts were split; see text.Split.
func (h *Hit) Segmented() bool { return h.m.e.ix.segmented.Contains(h.doc.id) }

// MatchedWords returns the words of a hash's text field that the query matches, in order. Words are
// numbered from 0, and stop words are not counted.
func (h *Hit) MatchedWords(field int) []int {
	e := h.m.e
	if h.m.root == nil || e.ix.fields[field].Type != schema.Text {
		return nil
	}
	first, last := uint32(maxPosition), uint32(0)
	for _, o := range h.doc.occurrences {
		if o.field() == e.ix.fields[field].nth && o.position() > 0 {
			first, last = min(first, o.position()), max(last, o.position())
		}
	}
	f := e.enter(true)
	defer e.leave(f, false)
	h.m.root.visit(e, h.doc)
	var words []int
	for _, position := range e.positions {
		if first <= position && position <= last {
			words = append(words, int(position-first))
		}
	}
	slices.Sort(words)
	return slices.Compact(words)
}
