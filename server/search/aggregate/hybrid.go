package aggregate

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/raftkv/raftkv/fsm/search/schema"
	"github.com/raftkv/raftkv/fsm/search/schema/expr"
	"github.com/raftkv/raftkv/fsm/workmem"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/server/search/ftsearch"
	"github.com/raftkv/raftkv/server/search/index"
	"github.com/raftkv/raftkv/server/search/profile"
	"github.com/raftkv/raftkv/server/search/query"
)

// A Hybrid is a parsed FT.HYBRID command. It is immutable. Ranks are known only once all groups have answered, so its
// first phase only loads the best documents of each search:
//
//	group 1: text window, vector window ─┐
//	group 2: text window, vector window ─┴─ merge each ranking ─ fuse ─ all steps ─ reply
type Hybrid struct {
	*Request // its Query is the text search

	searches [2]ranking
	linear   bool    // else reciprocal rank fusion
	constant float64 // of reciprocal rank fusion

	explainer *scoreExplainer // nil without EXPLAINSCORE
}

// Positions in Hybrid.searches and in a HybridPart.
const (
	textSearch = iota
	vectorSearch
)

// A ranking is one of the two searches.
type ranking struct {
	query  *query.Query
	scorer index.Scorer
	window int           // the number of documents that it contributes
	weight float64       // in a linear combination
	metric schema.Metric // of the vector search
	column int           // that shows its score, or -1
}

// A HybridPart holds the best rows of each search, and is like a Part. A row's Distance is its negated score in the
// text search, so both rankings ascend.
type HybridPart [2][]*Row

// Size is like Part.Size.
func (p *HybridPart) Size() (n int) {
	for _, rows := range p {
		for _, row := range rows {
			n += row.size()
		}
	}
	return n
}

// Run is like Request.Run.
func (h *Hybrid) Run(ctx context.Context, ix *index.Index, src ftsearch.Source, stats *index.Statistics) (*HybridPart, error) {
	x, part := &execution{ctx: ctx, meter: src.Meter()}, new(HybridPart)
	for i, s := range h.searches {
		matches, err := ix.Match(ctx, s.query, index.Options{Scorer: s.scorer, TanhFactor: h.tanhFactor, Statistics: stats, Vectors: src, Memory: src.Meter()})
		if err != nil {
			return nil, err
		}
		for _, c := range bestHits(x, matches, s.window, i == vectorSearch) {
			row := &Row{Values: make([]expr.Value, len(h.first.columns))}
			if h.loadRow(x, row, &c.Hit, src); h.explainer != nil && i == textSearch {
				row.Explanation, err = c.Explain()
				x.fail(err)
			}
			row.Distance, part[i] = c.distance, appendReserved(x, part[i], row)
			if x.hold(row.size()); !x.spend(rowWork) {
				break
			}
		}
		if x.err != nil {
			return nil, x.err
		}
		profile.From(ctx).EndStage("Loader", len(part[i]))
	}
	return part, nil
}

// A candidate is a document whose row has not been loaded.
type candidate struct {
	index.Hit
	distance float64
}

// bestHits returns the first window matches in order.
func bestHits(x *execution, matches *index.Matches, window int, byDistance bool) (best []candidate) {
	compare := func(a, b candidate) int {
		if !x.spend(rowWork) {
			return 0 // ends the sort quickly
		}
		return cmp.Or(cmp.Compare(a.distance, b.distance), cmp.Compare(a.Version, b.Version), strings.Compare(a.Key, b.Key))
	}
	trimmed := false
	x.fail(matches.Each(func(hit *index.Hit) error {
		c := candidate{*hit, -hit.Score}
		if byDistance {
			c.distance, _ = hit.Distance(0)
		}
		if trimmed && compare(c, best[window-1]) > 0 {
			return x.err
		}
		if best = appendReserved(x, best, c); len(best)/2 >= window {
			slices.SortFunc(best, compare)
			best, trimmed = best[:window], true
		}
		return x.err
	}))
	slices.SortFunc(best, compare)
	return best[:min(len(best), window)]
}

// Merge is like Request.Merge.
func (h *Hybrid) Merge(ctx context.Context, parts []*HybridPart, meter *workmem.Meter) (*Result, error) {
	found := 0
	for _, part := range parts {
		found += len(part[0]) + len(part[1])
	}
	rowBytes := fuseBytes
	if h.explainer != nil {
		rowBytes += explanationBytes
	}
	if !meter.Reserve(rowBytes * found) {
		return nil, resp.ErrWorkingMemory
	}
	x, result := &execution{ctx: ctx, meter: meter}, &Result{layout: h.last, style: h.style, rows: h.fuse(parts)}
	result.total = len(result.rows)
	profile.From(ctx).EndStage("Hybrid Merger", result.total)
	for _, row := range result.rows {
		x.hold(row.size())
	}
	for i := 0; i < len(h.steps) && x.err == nil; i++ {
		result.run(x, h.steps[i])
	}
	if x.fail(ctx.Err()); x.err != nil {
		return nil, x.err
	}
	result.rows = result.rows[:min(len(result.rows), h.maxRows)]
	return result, nil
}

// fuseBytes is about what fuse allocates for each row, as its maps and lists grow.
const fuseBytes = 256

// fuse returns one row for each document in either window, with its scores, by descending combined score.
func (h *Hybrid) fuse(parts []*HybridPart) (rows []*Row) {
	byKey, combined := make(map[string]*Row), make(map[*Row]float64)
	places := make(map[*Row][2]placement) // only with EXPLAINSCORE
	for i, s := range h.searches {
		var ranked []*Row
		for _, part := range parts {
			ranked = append(ranked, part[i]...)
		}
		slices.SortFunc(ranked, compareDistances)
		for rank, found := range ranked[:min(len(ranked), s.window)] {
			row, score := byKey[found.Key], h.score(i, found.Distance, ranked[0].Distance)
			if row == nil {
				row, byKey[found.Key], rows = found, found, append(rows, found)
			}
			if s.column >= 0 {
				row.Values[s.column] = expr.NumberValue(score)
			}
			if h.explainer != nil {
				both := places[row]
				both[i] = placement{rank + 1, score}
				if places[row] = both; i == textSearch && h.scorer == index.BM25StdNorm {
					row.Explanation.Normalize(score, -ranked[0].Distance)
				}
			}
			if h.linear {
				combined[row] += float64(s.weight * score) // the conversion prevents a fused multiply-add
			} else {
				combined[row] += 1 / (h.constant + float64(rank+1))
			}
		}
	}
	for _, row := range rows {
		if row.Distance = -combined[row]; h.explainer != nil {
			row.Explanation = h.explainer.explain(combined[row], places[row], row.Explanation)
		}
		for _, l := range h.loads {
			if l.source == fromScore {
				row.Values[l.column] = expr.NumberValue(combined[row])
			}
		}
	}
	slices.SortFunc(rows, compareDistances)
	return rows
}

func compareDistances(a, b *Row) int {
	return cmp.Or(cmp.Compare(a.Distance, b.Distance), compareWrites(a, b))
}

// score converts a Distance in one search, whose lowest is best.
func (h *Hybrid) score(search int, distance, best float64) float64 {
	switch {
	case search == vectorSearch && h.searches[search].metric == schema.L2:
		return 1 / (1 + distance)
	case search == vectorSearch:
		return 1 - distance/2
	case h.scorer == index.BM25StdNorm && best != 0:
		return distance / best
	}
	return -distance
}

// WriteHybrid writes the reply of an FT.HYBRID that took the given time. writeProfile is nil except for FT.PROFILE.
func (r *Result) WriteHybrid(w *resp.Writer, elapsed time.Duration, writeProfile func(*resp.Writer)) {
	const pairs = 4
	switch {
	case writeProfile == nil:
		w.Map(pairs)
	case w.Proto() == 2: // as in Redis, the profile has no name
		w.Array(2*pairs + 1)
	default:
		w.Map(pairs + 1)
	}
	w.Simple("total_results")
	w.Int(int64(r.total))
	w.Simple("results")
	w.Array(len(r.rows))
	for _, row := range r.rows {
		r.writeRow(w, row)
	}
	w.Simple("warnings")
	w.Array(0)
	w.Simple("execution_time")
	w.Double(float64(elapsed) / float64(time.Millisecond))
	if writeProfile != nil {
		if w.Proto() != 2 {
			w.Simple("Profile")
		}
		writeProfile(w)
	}
}
