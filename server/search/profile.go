package search

import (
	"context"
	"slices"
	"time"

	"github.com/raftkv/raftkv/fsm/search/schema"
	"github.com/raftkv/raftkv/fsm/workmem"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/search/profile"
)

// profileOperation is FT.PROFILE. It runs another operation, and adds a profile to the reply.
type profileOperation struct {
	operation
	parsing time.Duration
	limited bool
}

// parseProfile parses FT.PROFILE index <SEARCH | AGGREGATE | HYBRID> [LIMITED] QUERY argument [argument ...].
func parseProfile(args [][]byte, def *schema.Definition, settings schema.Settings, meter *workmem.Meter) (operation, error) {
	start, w := time.Now(), schema.NewWords(args[3:])
	name, limited := spec.Upper(args[2]), w.Accept("LIMITED")
	switch {
	case !slices.Contains([]string{"SEARCH", "AGGREGATE", "HYBRID"}, name):
		return nil, resp.Error("No `SEARCH`, `AGGREGATE`, or `HYBRID` provided")
	case !w.Accept("QUERY"):
		return nil, resp.Error("The QUERY keyword is expected")
	}
	op, err := parseOperation(append([][]byte{[]byte("FT." + name), args[1]}, args[len(args)-w.Len():]...), def, settings, meter)
	if err != nil {
		return nil, err
	}
	if a, ok := op.(aggregateOperation); ok && a.Cursor != nil {
		return nil, resp.Error("FT.PROFILE does not support cursor")
	}
	return profileOperation{op, time.Since(start), limited}, nil
}

func (o profileOperation) run(ctx context.Context, t *target, p *part) error {
	if t.Counting {
		return o.operation.run(ctx, t, p)
	}
	p.Profile = new(profile.Recording)
	if err := o.operation.run(profile.Record(ctx, p.Profile), t, p); err != nil {
		return err
	}
	if !t.source.meter.Reserve(workmem.ReplyCopies * p.Profile.Size()) {
		return resp.ErrWorkingMemory
	}
	return nil
}

func (o profileOperation) reply(ctx context.Context, j *job, parts []*part) (Reply, error) {
	report := &profile.Report{Parsing: o.parsing, Limited: o.limited}
	for _, p := range parts {
		report.Groups = append(report.Groups, p.Profile)
	}
	a, _ := o.operation.(aggregateOperation)
	merge := parts[0].Profile
	if j.partial || a.hybrid != nil {
		merge = new(profile.Recording)
		report.Merge = merge
	}
	ctx = profile.Record(ctx, merge)
	if a.hybrid != nil { // its reply is a map, which gets another pair
		a.writeProfile = report.Write
		return a.reply(ctx, j, parts)
	}
	results, err := o.operation.reply(ctx, j, parts)
	return func(w *resp.Writer) error {
		label, start := w.Simple, w.Mark()
		if w.Proto() == 2 {
			w.Array(2)
			label = func(string) {}
		} else {
			w.Map(2)
		}
		label("Results")
		if err := results(w); err != nil {
			w.Truncate(start)
			return err
		}
		label("Profile")
		report.Write(w)
		return nil
	}, err
}
