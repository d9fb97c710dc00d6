package search

import (
	"context"
	"time"

	"github.com/raftkv/raftkv/fsm/workmem"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/server/search/aggregate"
)

// aggregateOperation is FT.AGGREGATE, or FT.HYBRID, which runs the same steps on the rows of two searches.
type aggregateOperation struct {
	*aggregate.Request
	hybrid *aggregate.Hybrid // nil for FT.AGGREGATE
	start  time.Time         // of FT.HYBRID, whose reply includes its duration
	// writeProfile, if set, adds the profile to the reply of FT.HYBRID.
	writeProfile func(*resp.Writer)
}

func (aggregateOperation) needsIndex() bool         { return true }
func (o aggregateOperation) needsStatistics() bool  { return o.NeedsStatistics() }
func (o aggregateOperation) timeout() time.Duration { return o.Timeout }
func (o aggregateOperation) dialect() int           { return o.Query.Dialect }

func (o aggregateOperation) run(ctx context.Context, t *target, p *part) (err error) {
	switch {
	case t.Counting:
		p.Statistics, err = t.index.Statistics(ctx, o.Query, t.source.meter)
	case o.hybrid != nil:
		p.Hybrid, err = o.hybrid.Run(ctx, t.index, t.source, t.Statistics)
	default:
		p.Aggregate, err = o.Run(ctx, t.index, t.source, t.Statistics)
	}
	return err
}

func (o aggregateOperation) reply(ctx context.Context, j *job, parts []*part) (Reply, error) {
	if o.Timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, o.Timeout, errTimeout)
		defer cancel()
	}
	meter := j.engine.Machine.NewMeter()
	defer meter.Finish()
	result, err := o.merge(ctx, parts, meter)
	switch {
	case ctx.Err() != nil:
		return nil, context.Cause(ctx)
	case err != nil:
		return nil, err
	}
	elapsed := time.Since(o.start)
	return func(w *resp.Writer) error {
		switch err := o.CheckFormat(w.Proto()); {
		case err != nil:
			return err
		case o.hybrid != nil:
			result.WriteHybrid(w, elapsed, o.writeProfile)
		case o.Cursor != nil:
			return j.engine.cursors.open(aggregate.Owner{User: j.User, Revision: j.indexer.def.Revision()}, result, o.Cursor, w)
		default:
			result.Write(w)
		}
		return nil
	}, nil
}

func (o aggregateOperation) merge(ctx context.Context, parts []*part, meter *workmem.Meter) (*aggregate.Result, error) {
	plain, hybrid := make([]*aggregate.Part, len(parts)), make([]*aggregate.HybridPart, len(parts))
	for i, p := range parts {
		plain[i], hybrid[i] = p.Aggregate, p.Hybrid
	}
	if o.hybrid != nil {
		return o.hybrid.Merge(ctx, hybrid, meter)
	}
	return o.Merge(ctx, plain, meter)
}
