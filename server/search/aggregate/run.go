package aggregate

import (
	"context"
	"errors"
	"slices"

	"github.com/raftkv/raftkv/fsm/search/schema/expr"
	"github.com/raftkv/raftkv/fsm/workmem"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/server/search/ftsearch"
	"github.com/raftkv/raftkv/server/search/index"
	"github.com/raftkv/raftkv/server/search/profile"
)

// A Part is the result of the first phase on some or all documents. It shares no memory that changes, and encoding/gob
// can carry it.
type Part struct {
	Total   int // the rows that have passed the filters
	Rows    []*Row
	Groups  []*Group // instead of Rows, if the phase ends with a GROUPBY
	Divisor float64  // see index.Matches; 0 if nothing matches

	bytes int
}

// Size returns the approximate memory in bytes of a Part that Run has returned.
func (p *Part) Size() int { return p.bytes }

// pointerBytes is what Matches.EachInOrder allocates for each match.
const pointerBytes = 8

// split returns the steps through which the first phase streams its rows, and the step that collects them, which is
// zero if there is none. The nearest neighbors and the highest score are known only once all parts are merged, so
// the first phase of a query that depends on them only loads.
func (r *Request) split() (streamed []step, collecting step) {
	if _, nearest := r.Query.KNN(); nearest || r.scorer == index.BM25StdNorm {
		return nil, step{}
	}
	i := slices.IndexFunc(r.steps, func(s step) bool { return s.compute == nil })
	if i < 0 {
		return r.steps, step{}
	}
	return r.steps[:i], r.steps[i]
}

// errEnough ends the first phase early.
var errEnough = errors.New("the remaining rows are beyond the limit")

// Run runs the first phase. The caller must keep the index and the source from changing. stats is the sum of all
// groups' statistics, or nil to use the index's own. If ctx ends, Run returns its error.
func (r *Request) Run(ctx context.Context, ix *index.Index, src ftsearch.Source, stats *index.Statistics) (*Part, error) {
	matches, err := ix.Match(ctx, r.Query, index.Options{Scorer: r.scorer, TanhFactor: r.tanhFactor, Statistics: stats, Vectors: src, Memory: src.Meter()})
	if err != nil || matches.Len() == 0 {
		return new(Part), err
	}
	c := collector{x: &execution{ctx: ctx, meter: src.Meter()}, Part: &Part{Divisor: matches.Divisor}}
	c.streamed, c.step = r.split()
	if c.group != nil {
		c.grouper = newGrouper(c.x, c.group)
	}
	each := matches.EachInOrder
	if c.arrange != nil && len(c.arrange.keys) > 0 {
		each = matches.Each
	} else if !src.Meter().Reserve(pointerBytes * matches.Len()) {
		return nil, resp.ErrWorkingMemory
	}
	filters := slices.ContainsFunc(c.streamed, func(s step) bool { return s.compute.target < 0 })
	row := &Row{Values: make([]expr.Value, len(r.first.columns))}
	err = each(func(hit *index.Hit) error {
		if !filters && c.full() {
			c.Total = matches.Len()
			return errEnough
		}
		r.loadRow(c.x, row, hit, src)
		c.add(row)
		return c.x.err
	})
	if err != nil && !errors.Is(err, errEnough) {
		return nil, err
	}
	if c.group != nil {
		c.grouper.trim()
		c.Groups = c.grouper.groups
	} else if c.arrange != nil {
		c.Rows = c.arrange.top(c.x, c.Rows)
	}
	profile.From(ctx).EndStage("Loader", c.Total)
	c.bytes = c.x.bytes
	return c.Part, c.x.err
}

// A collector builds a Part.
type collector struct {
	*Part
	step
	x        *execution
	streamed []step
	grouper  *grouper
	worst    *Row // no row that sorts after it can be kept; may be nil
}

// full reports whether no further row can be kept.
func (c *collector) full() bool {
	a := c.arrange
	return a != nil && (len(a.keys) == 0 || a.limit == 0) && len(c.Rows) >= a.offset+a.limit
}

// add streams a row, and copies it if it is kept.
func (c *collector) add(row *Row) {
	for _, s := range c.streamed {
		if c.x.err != nil || !s.compute.run(c.x, row) {
			return
		}
		if row.size() > maxBytes {
			c.x.fail(errTooLarge)
		}
	}
	switch c.Total++; {
	case !c.x.spend(rowWork), c.full():
	case c.group != nil:
		c.grouper.add(row)
	case c.worst == nil || c.arrange.compare(row, c.worst) < 0:
		kept := *row
		kept.Values = slices.Clone(row.Values)
		c.Rows = appendReserved(c.x, c.Rows, &kept)
		c.x.hold(kept.size())
		if a := c.arrange; a != nil && len(c.Rows) > 2*(a.offset+a.limit) {
			c.Rows = a.top(c.x, c.Rows)
			c.worst = c.Rows[len(c.Rows)-1]
		}
	}
}

// Merge runs the second phase on the parts of disjoint sets of documents, which it consumes.
func (r *Request) Merge(ctx context.Context, parts []*Part, meter *workmem.Meter) (*Result, error) {
	x, result := &execution{ctx: ctx, meter: meter}, &Result{layout: r.last, style: r.style}
	streamed, collecting := r.split()
	rest := r.steps[len(streamed):]
	if collecting.group != nil {
		g := newGrouper(x, collecting.group)
		for _, part := range parts {
			for i := 0; i < len(part.Groups) && x.err == nil; i++ {
				g.merge(part.Groups[i])
				part.Groups[i] = nil
			}
		}
		result.rows, result.total, rest = g.rows(), len(g.groups), rest[1:]
		profile.From(ctx).EndStage(collecting.name(), result.total)
	} else {
		result.rows, result.total = r.mergeRows(x, parts)
	}
	for i := 0; i < len(rest) && x.err == nil; i++ {
		result.run(x, rest[i])
	}
	if x.fail(ctx.Err()); x.err != nil {
		return nil, x.err
	}
	result.rows, result.bytes = result.rows[:min(len(result.rows), r.maxRows)], x.bytes
	return result, nil
}

func (r *Request) mergeRows(x *execution, parts []*Part) (rows []*Row, total int) {
	divisor := 0.0
	for _, part := range parts {
		divisor = max(divisor, part.Divisor)
	}
	for _, part := range parts {
		for _, row := range part.Rows {
			if x.hold(row.size()); r.scorer == index.BM25StdNorm {
				row.Values[r.first.byName[scoreProperty]].Number *= part.Divisor / divisor
			}
		}
		rows, total = appendReserved(x, rows, part.Rows...), total+part.Total
	}
	slices.SortFunc(rows, compareDistances)
	if k, nearest := r.Query.KNN(); nearest {
		return rows[:min(len(rows), k)], min(total, k)
	}
	return rows, total
}

// run applies a step to the rows so far.
func (r *Result) run(x *execution, s step) {
	switch {
	case s.group != nil:
		g := newGrouper(x, s.group)
		for i := 0; i < len(r.rows) && x.err == nil; i++ {
			x.hold(-r.rows[i].size())
			g.add(r.rows[i])
			r.rows[i] = nil
		}
		r.rows, r.total = g.rows(), len(g.groups)
	case s.arrange != nil:
		rows := s.arrange.top(x, r.rows)
		r.rows = slices.Delete(rows, 0, min(s.arrange.offset, len(rows)))
	default:
		r.rows = slices.DeleteFunc(r.rows, func(row *Row) bool {
			x.hold(-row.size())
			if x.err != nil || !s.compute.run(x, row) {
				r.total--
				return true
			}
			x.hold(row.size())
			return false
		})
	}
	profile.From(x.ctx).EndStage(s.name(), len(r.rows))
}
