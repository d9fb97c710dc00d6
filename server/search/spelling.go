package search

import (
	"context"
	"time"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/server/search/spell"
)

// spellOperation is FT.SPELLCHECK.
type spellOperation struct {
	unscored
	request *spell.Request
}

func (o spellOperation) timeout() time.Duration { return o.request.Timeout }
func (o spellOperation) dialect() int           { return o.request.Dialect }

func (o spellOperation) run(ctx context.Context, t *target, p *part) (err error) {
	p.Spelling, err = o.request.Run(ctx, t.index, t.source.meter)
	return err
}

func (o spellOperation) reply(ctx context.Context, j *job, parts []*part) (Reply, error) {
	if o.timeout() > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, o.timeout(), errTimeout)
		defer cancel()
	}
	meter := j.engine.Machine.NewMeter()
	defer meter.Finish()
	var found []*spell.Part
	for _, p := range parts {
		found = append(found, p.Spelling)
	}
	result, err := o.request.Merge(ctx, found, j.table.catalog, meter)
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	return func(w *resp.Writer) error {
		result.Write(w)
		return nil
	}, err
}
