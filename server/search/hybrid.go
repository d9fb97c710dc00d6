package search

import (
	"context"
	"time"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/server/search/aggregate"
)

// hybridOperation is FT.HYBRID.
type hybridOperation struct {
	*aggregate.Hybrid
	start time.Time
}

func (hybridOperation) needsIndex() bool         { return true }
func (o hybridOperation) needsStatistics() bool  { return o.NeedsStatistics() }
func (o hybridOperation) timeout() time.Duration { return o.Timeout }

func (o hybridOperation) run(ctx context.Context, t *target, p *part) (err error) {
	if t.Counting {
		p.Statistics, err = t.index.Statistics(ctx, o.Query)
	} else {
		p.Hybrid, err = o.Run(ctx, t.index, t.source, t.Statistics)
	}
	return err
}

func (o hybridOperation) reply(ctx context.Context, j *job, parts []*part) (Reply, error) {
	if o.Timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, o.Timeout, errTimeout)
		defer cancel()
	}
	inputs := make([]*aggregate.HybridPart, len(parts))
	for i, p := range parts {
		inputs[i] = p.Hybrid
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
	elapsed := time.Since(o.start)
	return func(w *resp.Writer) error {
		result.WriteHybrid(w, elapsed)
		return nil
	}, nil
}
