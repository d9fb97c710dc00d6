package search

import (
	"context"
	"time"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/server/search/aggregate"
)

// aggregateOperation is FT.AGGREGATE.
type aggregateOperation struct{ *aggregate.Request }

func (aggregateOperation) needsIndex() bool         { return true }
func (o aggregateOperation) needsStatistics() bool  { return o.NeedsStatistics() }
func (o aggregateOperation) timeout() time.Duration { return o.Timeout }

func (o aggregateOperation) run(ctx context.Context, t *target, p *part) (err error) {
	if t.Counting {
		p.Statistics, err = t.index.Statistics(ctx, o.Query)
	} else {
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
	inputs := make([]*aggregate.Part, len(parts))
	for i, p := range parts {
		inputs[i] = p.Aggregate
	}
	meter := j.engine.Machine.NewMeter()
	defer meter.Finish()
	result, err := o.Merge(ctx, inputs, memory{meter})
	switch {
	case ctx.Err() != nil:
		return nil, context.Cause(ctx)
	case err != nil:
		return nil, err
	}
	return func(w *resp.Writer) error {
		if o.Cursor == nil {
			result.Write(w)
			return nil
		}
		return j.engine.cursors.open(aggregate.Owner{User: j.User, Revision: j.indexer.def.Revision}, result, o.Cursor, w)
	}, nil
}
