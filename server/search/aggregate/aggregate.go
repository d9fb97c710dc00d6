// Package aggregate implements FT.AGGREGATE on one index: its arguments, its pipeline, the merging of several groups'
// results, its reply and its cursors. It knows nothing of the keyspace, Raft or connections. FT.HYBRID shares the
// pipeline; see [Hybrid].
//
// A request runs in two phases. The first holds the index: it loads a row from each matching document, and streams
// the rows through the leading APPLY and FILTER steps into the first GROUPBY, SORTBY or LIMIT. Its result is a [Part].
// The second merges the parts of all groups, and runs the remaining steps in memory.
//
//	group 1: match ─ load ─ APPLY, FILTER ─ partial GROUPBY ─┐
//	group 2: match ─ load ─ APPLY, FILTER ─ partial GROUPBY ─┴─ merge ─ remaining steps ─ reply or cursor
package aggregate

import (
	"context"
	"reflect"
	"time"

	"github.com/raftkv/raftkv/fsm/search/schema"
	"github.com/raftkv/raftkv/fsm/search/schema/expr"
	"github.com/raftkv/raftkv/fsm/workmem"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/server/search/ftsearch"
	"github.com/raftkv/raftkv/server/search/index"
	"github.com/raftkv/raftkv/server/search/query"
)

// Limits of a request.
const (
	maxSteps        = 256
	maxColumns      = 4096      // properties between two GROUPBY steps
	maxSortKeys     = 8         // as in Redis
	maxCombinations = 1 << 16   // groups that the lists of one row may expand to
	maxBytes        = 256 << 20 // of the rows and groups that are held at one time
)

const errTooLarge resp.Error = "The aggregation needs more than 256 MiB: narrow the query, load fewer fields, or add a LIMIT"

// A Request is a parsed FT.AGGREGATE command. It is immutable.
type Request struct {
	Query   *query.Query
	Timeout time.Duration  // 0 means no limit
	Cursor  *CursorOptions // nil without WITHCURSOR

	def         *schema.Definition
	scorer      index.Scorer
	loads       []load // in the first layout
	loadAll     bool
	collectsAll bool // a COLLECT of the first GROUPBY returns what LOAD * adds
	multi       bool // LOAD returns the array of all matches of a JSON path
	steps       []step
	first       *layout // of the rows of documents
	last        *layout // of the rows of the reply
	maxRows     int

	tanhFactor int // see index.Options
	style
}

// A step is one stage of the pipeline. Exactly one field is set.
type step struct {
	compute *computation
	group   *grouping
	arrange *arrangement
}

// name returns what Redis's profiles call s.
func (s step) name() string {
	switch {
	case s.group != nil:
		return "Grouper"
	case s.arrange != nil && len(s.arrange.keys) > 0:
		return "Sorter"
	case s.arrange != nil:
		return "Pager/Limiter"
	case s.compute.target < 0:
		return "Filter"
	}
	return "Projector"
}

// A Row is a document or a group on its way through the pipeline.
type Row struct {
	Values []expr.Value     // by column
	Extra  []ftsearch.Field // what LOAD * adds
	// Version and Key order rows that are otherwise equal.
	Version uint64
	Key     string
	// Distance is that of a KNN query.
	Distance float64
	// Explanation explains the score. It is set only by FT.HYBRID with EXPLAINSCORE.
	Explanation *index.Explanation
}

func (r *Row) size() int {
	const header, fieldHeader = 96, 32
	n := header + len(r.Key) + r.Explanation.Size()
	for i := range r.Values {
		n += r.Values[i].Size()
	}
	for _, f := range r.Extra {
		n += fieldHeader + len(f.Name) + len(f.Value)
	}
	return n
}

// NeedsStatistics reports whether the result depends on the statistics of other groups' documents.
func (r *Request) NeedsStatistics() bool {
	root := r.Query.Root
	unfiltered := root.Kind == query.Nearest && len(root.Children) == 0
	return !unfiltered && r.scorer != index.NoScore && r.scorer != index.DocScore && r.scorer != index.DisMax
}

// CheckFormat returns an error unless the result can be written in a version of RESP.
func (r *Request) CheckFormat(proto int) error { return r.format.Check(r.def, proto) }

// An execution holds the state and enforces the limits of one phase. Its first error ends the phase.
type execution struct {
	ctx        context.Context
	meter      *workmem.Meter
	err        error
	bytes      int
	work       int // since ctx was last checked
	evaluator  expr.Evaluator
	properties []expr.Value
	key        []byte // scratch space
}

// rowWork is the work of passing one row or value, in the unit of expr.Evaluator.Work.
const rowWork = 256

// spend accounts for work, and reports whether the phase may continue.
func (x *execution) spend(work int) bool {
	const checkEvery = 64 * rowWork
	if x.work += work; x.work >= checkEvery {
		x.work = 0
		x.fail(x.ctx.Err())
	}
	return x.err == nil
}

// hold accounts for memory, which is negative if it is freed.
func (x *execution) hold(bytes int) {
	if x.bytes += bytes; x.bytes > maxBytes {
		x.fail(errTooLarge)
	} else if bytes > 0 {
		x.reserve(bytes)
	}
}

// reserve accounts for bytes that x is about to allocate, and reports whether they fit.
func (x *execution) reserve(bytes int) bool {
	ok := x.meter.Reserve(bytes)
	if !ok {
		x.fail(resp.ErrWorkingMemory)
	}
	return ok
}

// appendReserved is append for a slice whose length depends on the data. It appends nothing if x runs out of memory.
func appendReserved[T any](x *execution, s []T, values ...T) []T {
	if cap(s)-len(s) < len(values) {
		size := max(len(s)+len(values), cap(s)+cap(s)/2)
		if !x.reserve(size * int(reflect.TypeFor[T]().Size())) {
			return s
		}
		s = append(make([]T, 0, size), s...)
	}
	return append(s, values...)
}

func (x *execution) fail(err error) {
	if x.err == nil {
		x.err = err
	}
}

// A computation is an APPLY or FILTER step.
type computation struct {
	expr    *expr.Expr
	columns []int // of expr.Properties
	target  int   // the column of APPLY's result, or -1 for FILTER
}

// run applies c to a row, and reports whether the row passes.
func (c *computation) run(x *execution, row *Row) bool {
	x.properties = x.properties[:0]
	for _, column := range c.columns {
		x.properties = append(x.properties, row.Values[column])
	}
	v, err := x.evaluator.Eval(c.expr, x.properties)
	if x.fail(err); c.target >= 0 {
		row.Values[c.target] = v
		x.reserve(v.Size()) // a row may grow large before it is held
	}
	return x.spend(x.evaluator.Work) && (c.target >= 0 || v.True())
}
