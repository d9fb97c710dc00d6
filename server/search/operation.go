package search

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/raftkv/raftkv/fsm/search/schema"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/fsm/workmem"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/search/aggregate"
	"github.com/raftkv/raftkv/server/search/ftsearch"
	"github.com/raftkv/raftkv/server/search/index"
	"github.com/raftkv/raftkv/server/search/profile"
	"github.com/raftkv/raftkv/server/search/spell"
)

// An operation is the parsed form of a command. Each group runs it, and one node combines the parts.
type operation interface {
	// needsIndex reports whether the operation must run. If not, reply receives no usable parts.
	needsIndex() bool
	// needsStatistics reports whether scores depend on the documents of all groups.
	needsStatistics() bool
	// timeout returns the limit for run, or 0.
	timeout() time.Duration
	// dialect returns the dialect of the query that the operation runs, or 0.
	dialect() int
	run(ctx context.Context, t *target, p *part) error
	reply(ctx context.Context, j *job, parts []*part) (Reply, error)
}

// A scope is the role of one run among several groups. The zero value is the only run of an unsharded cluster.
type scope struct {
	Partial bool
	// Counting asks only for the statistics, whose sum the next run receives as Statistics.
	Counting   bool
	Statistics *index.Statistics
}

// A target is what an operation runs on.
type target struct {
	*build
	scope
	source *source
}

// A part is the result of one run. It travels between groups, so field names are part of the wire format.
type part struct {
	Slots []shard.Range // that the run covered

	Statistics *index.Statistics
	Search     *ftsearch.Result
	Aggregate  *aggregate.Part
	Hybrid     *aggregate.HybridPart
	Spelling   *spell.Part
	Tags       []string
	Info       *info
	Profile    *profile.Recording // in addition to the result
}

const stringHeaderBytes = 16

// size returns the approximate memory of p in bytes, once it is decoded on another node.
func (p *part) size() (n int) {
	switch {
	case p == nil:
		return 0
	case p.Search != nil:
		return p.Search.Size() + p.Profile.Size()
	case p.Aggregate != nil:
		return p.Aggregate.Size() + p.Profile.Size()
	case p.Hybrid != nil:
		return p.Hybrid.Size() + p.Profile.Size()
	case p.Spelling != nil:
		return p.Spelling.Size()
	}
	for _, tag := range p.Tags {
		n += stringHeaderBytes + len(tag)
	}
	return n
}

func parseOperation(args [][]byte, def *schema.Definition, settings schema.Settings, meter *workmem.Meter) (operation, error) {
	switch name := spec.Upper(args[0]); name {
	case "FT.INFO":
		return infoOperation{}, nil
	case "FT.TAGVALS":
		return parseTagValues(def, string(args[2]))
	case "FT.PROFILE":
		return parseProfile(args, def, settings, meter)
	case "FT.AGGREGATE":
		r, err := aggregate.Parse(args[2:], def, settings, meter)
		return aggregateOperation{Request: r}, err
	case "FT.HYBRID":
		h, err := aggregate.ParseHybrid(args[2:], def, settings, meter)
		if err != nil {
			return nil, err
		}
		return aggregateOperation{Request: h.Request, hybrid: h, start: time.Now()}, nil
	case "FT.SEARCH":
		r, err := ftsearch.Parse(args[2:], def, settings, meter)
		return searchOperation{r}, err
	case "FT.EXPLAIN", "FT.EXPLAINCLI":
		text, err := ftsearch.Explain(args[2:], def, settings, meter)
		return explainOperation{text: text, lines: name == "FT.EXPLAINCLI"}, err
	case "FT.SPELLCHECK":
		r, err := spell.Parse(args[2:], def, settings, meter)
		return spellOperation{request: r}, err
	}
	return nil, resp.UnknownCommand(args)
}

// unscored supplies the methods of an operation that has no scores, timeout or dialect.
type unscored struct{}

func (unscored) needsIndex() bool       { return true }
func (unscored) needsStatistics() bool  { return false }
func (unscored) timeout() time.Duration { return 0 }
func (unscored) dialect() int           { return 0 }

// searchOperation is FT.SEARCH.
type searchOperation struct{ *ftsearch.Request }

func (searchOperation) needsIndex() bool         { return true }
func (o searchOperation) needsStatistics() bool  { return o.NeedsStatistics() }
func (o searchOperation) timeout() time.Duration { return o.Timeout }
func (o searchOperation) dialect() int           { return o.Query.Dialect }

func (o searchOperation) run(ctx context.Context, t *target, p *part) (err error) {
	switch {
	case t.Counting:
		p.Statistics, err = t.index.Statistics(ctx, o.Query, t.source.meter)
	case t.Partial:
		p.Search, err = o.RunPart(ctx, t.index, t.source, t.Statistics)
	default:
		p.Search, err = o.Run(ctx, t.index, t.source)
	}
	return err
}

func (o searchOperation) reply(_ context.Context, j *job, parts []*part) (Reply, error) {
	result := parts[0].Search
	if j.partial {
		results := make([]*ftsearch.Result, len(parts))
		for i, p := range parts {
			results[i] = p.Search
		}
		meter := j.engine.Machine.NewMeter()
		defer meter.Finish()
		var err error
		if result, err = o.Merge(results, meter); err != nil {
			return nil, err
		}
	}
	return func(w *resp.Writer) error {
		err := o.CheckFormat(w.Proto())
		if err == nil {
			o.Write(w, result)
		}
		return err
	}, nil
}

// tagsOperation is FT.TAGVALS.
type tagsOperation struct {
	unscored
	field int
}

func parseTagValues(def *schema.Definition, name string) (operation, error) {
	switch i := def.Field(name); {
	case i < 0:
		return nil, resp.Error("No such field")
	case def.Fields[i].Type != schema.Tag:
		return nil, resp.Error("Not a tag field")
	default:
		return tagsOperation{field: i}, nil
	}
}

func (o tagsOperation) run(_ context.Context, t *target, p *part) error {
	if !t.source.meter.Reserve(stringHeaderBytes * t.index.NumTagValues(o.field)) { // the index holds the text
		return resp.ErrWorkingMemory
	}
	p.Tags = t.index.TagValues(o.field)
	return nil
}

func (tagsOperation) reply(_ context.Context, j *job, parts []*part) (Reply, error) {
	tags := parts[0].Tags
	if len(parts) > 1 {
		lists, count := make([][]string, len(parts)), 0
		for i, p := range parts {
			lists[i], count = p.Tags, count+len(p.Tags)
		}
		meter := j.engine.Machine.NewMeter()
		defer meter.Finish()
		if !meter.Reserve(stringHeaderBytes * count) {
			return nil, resp.ErrWorkingMemory
		}
		tags = slices.Concat(lists...)
	}
	slices.Sort(tags)
	tags = slices.Compact(tags)
	return func(w *resp.Writer) error {
		w.Set(len(tags))
		for _, tag := range tags {
			w.BulkString(tag)
		}
		return nil
	}, nil
}

// explainOperation is FT.EXPLAIN, or with lines FT.EXPLAINCLI.
type explainOperation struct {
	unscored
	text  string
	lines bool
}

func (explainOperation) needsIndex() bool                          { return false }
func (explainOperation) run(context.Context, *target, *part) error { return nil }

func (o explainOperation) reply(context.Context, *job, []*part) (Reply, error) {
	return func(w *resp.Writer) error {
		if !o.lines {
			w.BulkString(o.text)
			return nil
		}
		w.Array(strings.Count(o.text, "\n") + 1)
		for line := range strings.SplitSeq(o.text, "\n") {
			w.BulkString(line)
		}
		return nil
	}, nil
}
