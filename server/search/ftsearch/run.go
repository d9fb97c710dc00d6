package ftsearch

import (
	"context"
	"math"
	"slices"
	"strconv"

	"github.com/raftkv/raftkv/fsm/search/schema"
	"github.com/raftkv/raftkv/fsm/workmem"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/server/search/index"
	"github.com/raftkv/raftkv/server/search/profile"
	"github.com/raftkv/raftkv/server/search/query"
)

// maxResultBytes limits the fields and sort keys that one search loads for its rows.
const maxResultBytes = 1 << 30

const errTooLarge resp.Error = "The result exceeds 1 GiB: ask for fewer rows with LIMIT, or fewer fields with RETURN"

// A Source reads the documents that the index holds. The caller may keep the strings that it returns.
//
// If multi is set, a JSON value is the text of the array of all matches. Otherwise it is the first
// match, without quotes if it is a string.
type Source interface {
	index.VectorSource
	// Meter returns the meter that is charged for the query's memory. A nil meter grants everything.
	Meter() *workmem.Meter
	// All returns the fields of a hash, or a JSON document as the field "$".
	All(key string, multi bool) ([]Field, error)
	// Load returns one hash field, or the value at a JSON path.
	Load(key, identifier string, multi bool) (value string, ok bool, err error)
}

// A search is one execution of a Request.
type search struct {
	*Request
	src    Source
	loaded int // bytes
}

// A candidate is a row whose fields have not been loaded.
type candidate struct {
	Row
	hit index.Hit
}

// Run executes r on an index that holds all documents. The caller must keep the index and the source
// from changing. If ctx ends, Run returns its error.
func (r *Request) Run(ctx context.Context, ix *index.Index, src Source) (*Result, error) {
	s := search{Request: r, src: src}
	result, best, err := s.find(ctx, ix, nil, r.offset+r.limit)
	if err != nil {
		return nil, err
	}
	return s.load(ctx, result, best[min(r.offset, len(best)):])
}

// RunPart is like Run for an index that holds some of the documents, and returns an input for Merge.
// stats is the sum of all parts' statistics, or nil unless NeedsStatistics reports true.
func (r *Request) RunPart(ctx context.Context, ix *index.Index, src Source, stats *index.Statistics) (*Result, error) {
	keep := r.offset + r.limit
	if k, ok := r.Query.KNN(); ok && r.limit > 0 && !r.sortsByNearest() {
		keep = k // only the merge can tell which neighbors remain
	}
	s := search{Request: r, src: src}
	result, best, err := s.find(ctx, ix, stats, keep)
	if err != nil {
		return nil, err
	}
	return s.load(ctx, result, best)
}

// sortsByNearest reports whether a KNN query returns its neighbors nearest first.
func (r *Request) sortsByNearest() bool {
	return r.sort != nil && r.sort.distance == 0 && !r.descending
}

// find counts the matches, and returns the first keep of them in order.
func (s *search) find(ctx context.Context, ix *index.Index, stats *index.Statistics, keep int) (*Result, []*candidate, error) {
	matches, err := ix.Match(ctx, s.Query, index.Options{Scorer: s.scorer, TanhFactor: s.tanhFactor, Statistics: stats, Vectors: s.src, Memory: s.src.Meter()})
	if err != nil {
		return nil, nil, err
	}
	result := &Result{Total: matches.Len(), Divisor: matches.Divisor}
	if s.limit == 0 {
		return result, nil, nil
	}
	_, knn := s.Query.KNN()
	size := min(keep, matches.Len())
	if !s.src.Meter().Reserve(size * sizeOf[*candidate]()) {
		return nil, nil, resp.ErrWorkingMemory
	}
	best := topK{limit: keep, compare: s.compare, kept: make([]*candidate, 0, size)}
	var c candidate
	err = matches.Each(func(hit *index.Hit) (err error) {
		c = candidate{Row{Key: hit.Key, Version: hit.Version, Score: hit.Score}, *hit}
		if knn {
			c.Distance, _ = hit.Distance(0)
		}
		if s.hamming {
			c.Score, _, err = s.hammingScore(hit.Key)
		}
		if s.sort != nil && err == nil {
			c.SortKey, err = s.sortKey(hit)
		}
		if err == nil && best.Len() < keep && !s.src.Meter().Reserve(sizeOf[candidate]()) {
			err = resp.ErrWorkingMemory
		}
		if best.offer(&c); best.sortKeyBytes > maxResultBytes {
			return errTooLarge
		}
		return err
	})
	sorted := best.sorted()
	if s.scorer != index.NoScore {
		profile.From(ctx).AddStage("Scorer", matches.Len(), matches.Scoring)
	}
	profile.From(ctx).EndStage("Sorter", len(sorted))
	return result, sorted, err
}

func (s *search) sortKey(hit *index.Hit) (SortKey, error) {
	var key SortKey
	var err error
	switch c := s.sort; {
	case c.distance >= 0:
		key.Number, key.Present = hit.Distance(c.distance)
	case c.field < 0:
		key.Text, key.Present, err = s.value(*c, hit)
	case s.def.Fields[c.field].Type == schema.Numeric:
		key.Number, key.Present = hit.Number(c.field)
	case s.def.Fields[c.field].Sortable:
		key.Text, key.Present = hit.SortKey(c.field)
	default:
		key.Text, key.Present, err = s.src.Load(hit.Key, c.identifier, false)
	}
	return key, err
}

// load adds the rows to result, with their fields.
func (s *search) load(ctx context.Context, result *Result, rows []*candidate) (*Result, error) {
	if !s.src.Meter().Reserve(len(rows) * sizeOf[Row]()) {
		return nil, resp.ErrWorkingMemory
	}
	result.Rows = make([]Row, 0, len(rows))
	for i, c := range rows {
		result.Rows = append(result.Rows, c.Row)
		if err := s.explain(&result.Rows[i], &c.hit); err != nil {
			return nil, err
		}
		if s.withPayloads {
			var err error
			if result.Rows[i].Payload, err = s.loadPayload(c.Key); err != nil {
				return nil, err
			}
		}
		if s.noContent {
			continue
		}
		if err := s.loadFields(&result.Rows[i], &c.hit); err != nil {
			return nil, err
		}
		if err := ctx.Err(); err != nil {
			return nil, err
		}
	}
	if len(rows) > 0 && !s.noContent {
		profile.From(ctx).EndStage("Loader", len(rows))
	}
	return result, nil
}

// explain adds the explanation of its score to a row, if the request asks for it.
func (s *search) explain(row *Row, hit *index.Hit) (err error) {
	if !s.explainScores {
		return nil
	}
	if s.hamming {
		row.Explanation = new(index.Explanation)
		_, *row.Explanation, err = s.hammingScore(hit.Key)
	} else {
		row.Explanation, err = hit.Explain()
	}
	size := row.Explanation.Size()
	switch s.loaded += size; {
	case s.loaded > maxResultBytes:
		return errTooLarge
	case !s.src.Meter().Reserve(workmem.ReplyCopies * size):
		return resp.ErrWorkingMemory
	}
	return err
}

func (s *search) loadFields(row *Row, hit *index.Hit) error {
	for _, c := range s.columns {
		value, ok, err := s.value(c, hit)
		if ok && err == nil {
			err = s.addField(row, hit, Field{c.name, value})
		}
		if err != nil {
			return err
		}
	}
	if !s.allFields {
		return nil
	}
	all, err := s.src.All(hit.Key, s.multi)
	leading := len(row.Fields)
	row.Fields = slices.Grow(row.Fields, len(all))
	for _, f := range all {
		if err == nil && !s.def.Hides(f.Name) && !slices.ContainsFunc(row.Fields[:leading], func(g Field) bool { return g.Name == f.Name }) {
			err = s.addField(row, hit, f)
		}
	}
	return err
}

func (s *search) value(c column, hit *index.Hit) (value string, ok bool, err error) {
	switch {
	case c.distance >= 0:
		distance, ok := hit.Distance(c.distance)
		if s.format == Expand {
			return formatNumber(distance, -1), ok, nil
		}
		return formatComputed(distance), ok, nil
	case c.identifier == "":
		return "", false, nil
	case c.sortKey:
		value, ok = hit.SortKey(c.field)
		return value, ok, nil
	case c.identifier == keyProperty && s.def.On == schema.JSON:
		return hit.Key, true, nil
	}
	value, ok, err = s.src.Load(hit.Key, c.identifier, s.multi)
	switch {
	case !ok && c.identifier == keyProperty:
		return hit.Key, true, err
	case ok && c.field >= 0 && s.def.Fields[c.field].Type == schema.Numeric && (!s.allFields || c.identifier != c.name):
		value = normalizeNumber(value)
	}
	return value, ok, err
}

// normalizeNumber formats a stored number as Redis does, unless that would lose digits.
func normalizeNumber(stored string) string {
	const maxExactInteger = 1 << 53
	x, ok := query.ParseNumber(stored)
	formatted := formatComputed(x)
	if y, _ := query.ParseNumber(formatted); !ok || y != x || math.Abs(x) >= maxExactInteger && !math.IsInf(x, 0) {
		return stored
	}
	return formatted
}

func (s *search) addField(row *Row, hit *index.Hit, f Field) (err error) {
	if m := s.markups[f.Name]; m != nil {
		f.Value, err = m.apply(f.Value, hit, s.def)
	}
	if s.loaded += f.size(); s.loaded > maxResultBytes {
		return errTooLarge
	}
	row.Fields = append(row.Fields, f)
	return err
}

// formatComputed formats x as Redis formats a computed field: as an integer, or with 12 digits.
func formatComputed(x float64) string {
	if x == math.Trunc(x) && math.Abs(x) < 1<<63 {
		return strconv.FormatInt(int64(x), 10)
	}
	return formatNumber(x, 12)
}

// formatNumber formats x as C's %g does with a precision of digits.
func formatNumber(x float64, digits int) string {
	switch {
	case math.IsNaN(x):
		return "nan"
	case math.IsInf(x, 1):
		return "inf"
	case math.IsInf(x, -1):
		return "-inf"
	}
	return strconv.FormatFloat(x, 'g', digits, 64)
}
