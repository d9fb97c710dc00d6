package timeseries

import (
	"bytes"
	"slices"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/types/timeseries/aggregate"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

// Parts of the commands' syntax.
const (
	retentionSyntax = " [RETENTION retentionPeriod]"
	encodingSyntax  = " [ENCODING <COMPRESSED | UNCOMPRESSED>]"
	policies        = "<BLOCK | FIRST | LAST | MIN | MAX | SUM>"
	settingsSyntax  = " [CHUNK_SIZE size] [DUPLICATE_POLICY " + policies + "] [IGNORE ignoreMaxTimeDiff ignoreMaxValDiff]"
	labelsSyntax    = " [LABELS label value [label value ...]]"
)

var (
	readKey   = spec.OneKey(spec.RO | spec.Access)
	insertKey = spec.OneKey(spec.RW | spec.Insert)
	updateKey = spec.OneKey(spec.RW | spec.Update)
)

func ruleKeys(f spec.KeyFlags) []spec.KeySpec {
	return []spec.KeySpec{spec.KeyAt(1, f), spec.KeyAt(2, f)}
}

// find returns the series at key for reading.
func find(v *keyspace.View, key []byte) (*Series, error) {
	return seriesOrError(keyspace.Find[*Series](v, key))
}

// edit returns the series at key for writing.
func edit(t *keyspace.Txn, key []byte) (*Series, error) {
	return seriesOrError(keyspace.Edit[*Series](t, key))
}

// seriesOrError converts the result of a lookup for a command that needs an existing series. It returns an error if the
// key is missing or has another type.
func seriesOrError(s *Series, exists bool, err error) (*Series, error) {
	switch {
	case err != nil:
		return nil, errWrongType
	case !exists:
		return nil, errAbsent
	}
	return s, nil
}

var declCreate = command.Command{
	Command: spec.Command{
		Name: "TS.CREATE", Syntax: "key" + retentionSyntax + encodingSyntax + settingsSyntax + labelsSyntax,
		Keys: insertKey, Flags: spec.DenyOOM, Categories: spec.CatFast,
		Since: "1.0.0", Cost: "O(N) with N the number of labels",
		Summary: "Creates an empty time series.",
	},
	Write: cmdCreate, Grows: creationGrowth,
	Effects: command.Effect{Emit: func(t *keyspace.Txn, args command.Args) {
		if configured(&t.View).settings == defaults {
			command.EmitVerbatim(t, args)
		} else {
			command.EmitValues(t, args)
		}
	}},
}

// creationGrowth bounds the memory of a new series, or of new labels.
func creationGrowth(_ *keyspace.View, args command.Args) int64 {
	const objectOverhead = 64
	return int64(objectOverhead + seriesOverhead + keyspace.LabelCost*min(len(args)/2, maxLabels))
}

func cmdCreate(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
	s, err := parseSeries(t, args)
	if err != nil {
		return err
	}
	if t.Exists(args[1]) {
		return errExists
	}
	t.Set(args[1], s, 0)
	t.Notify(keyspace.Modules, "ts.create", args[1])
	w.OK()
	return nil
}

var declAlter = command.Command{
	Command: spec.Command{
		Name: "TS.ALTER", Syntax: "key" + retentionSyntax + settingsSyntax + labelsSyntax,
		Keys: updateKey, Flags: spec.DenyOOM,
		Since: "1.0.0", Cost: "O(N) with N the number of labels",
		Summary: "Changes the settings of a time series, or replaces its labels.",
	},
	Write: cmdAlter, Effects: command.AsVerbatim, Grows: creationGrowth,
}

func cmdAlter(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
	next, err := parseSeries(t, args)
	if err != nil {
		return err
	}
	s, err := edit(t, args[1])
	if err != nil {
		return err
	}
	s.touch()
	uncompressed := s.uncompressed // cannot be altered
	_ = s.settings.parse(&t.View, args)
	s.uncompressed = uncompressed
	if before := s.labels; option(args, "LABELS") > 0 {
		s.labels = next.labels
		if s.tracked != nil {
			s.tracked.log.Charge(len(before))
		}
		t.Relabeled(args[1], before)
	}
	command.MarkChanged(t, command.Event{Class: keyspace.Modules, Name: "ts.alter", Key: args[1]})
	w.OK()
	return nil
}

var declCreateRule = command.Command{
	Command: spec.Command{
		Name: "TS.CREATERULE", Syntax: "sourceKey destKey AGGREGATION aggregator bucketDuration [alignTimestamp]",
		Keys: ruleKeys(spec.RW | spec.Access | spec.Update), Flags: spec.Fast,
		Since: "1.0.0", Cost: "O(N) with N the number of the source's rules",
		Summary: "Creates a compaction rule, which aggregates the new samples of one time series into another.",
	},
	Write: cmdCreateRule, Effects: command.AsVerbatim,
	Grows:      func(*keyspace.View, command.Args) int64 { return 2*linksOverhead + ruleOverhead },
	GrowsAgain: command.Always,
}

func cmdCreateRule(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
	r, err := parseRule(args)
	if err != nil {
		return err
	}
	v, from, to := &t.View, args[1], args[2]
	source, err := edit(t, from)
	if err != nil {
		return err
	}
	if other, _ := source.sourceOf(v, from); other != nil {
		return errSourceIsDest
	}
	dest, err := edit(t, to)
	if err != nil {
		return err
	}
	rules := source.liveRules(v, from)
	switch other, _ := dest.sourceOf(v, to); {
	case len(dest.liveRules(v, to)) > 0:
		return errDestIsSource
	case other != nil:
		return errDestHasSource
	case len(rules) == maxRules:
		return errManyRules
	case max(len(from), len(to)) > maxLinkedName:
		return errLinkedName
	}
	r.dest = bytes.Clone(to)
	source.setRules(slices.Concat(rules, []rule{r}))
	dest.setSource(from)
	return replyLinked(t, args, "ts.createrule", w)
}

func parseRule(args command.Args) (r rule, err error) {
	at := option(args, "AGGREGATION")
	if len(args) > 7 || at < 0 {
		return r, wrongArity(args)
	}
	o, err := parseAggregators(args, at)
	if err != nil {
		return r, err
	}
	if len(args) == 7 {
		if r.align, err = command.ParseIntMin(argument(args, at+3), 0, errRuleAlign); err != nil {
			return r, err
		}
	}
	switch {
	case len(o.Kinds) != 1:
		return r, errRuleKinds
	case bytes.Equal(args[1], args[2]):
		return r, errSameKey
	}
	r.duration, r.start, r.open = o.Duration, notStarted, aggregate.New(o.Kinds[0], false)
	return r, nil
}

// replyLinked ends a command that has changed both ends of a rule.
func replyLinked(t *keyspace.Txn, args command.Args, event string, w *resp.Writer) error {
	command.MarkChanged(t, command.Event{Class: keyspace.Modules, Name: event + ":src", Key: args[1]})
	command.MarkChanged(t, command.Event{Class: keyspace.Modules, Name: event + ":dest", Key: args[2]})
	w.OK()
	return nil
}

var declDeleteRule = command.Command{
	Command: spec.Command{
		Name: "TS.DELETERULE", Syntax: "sourceKey destKey",
		Keys: ruleKeys(spec.RW | spec.Update), Categories: spec.CatFast,
		Since: "1.0.0", Cost: "O(N) with N the number of the source's rules",
		Summary: "Deletes a compaction rule. The destination keeps its samples.",
	},
	Write: cmdDeleteRule, Effects: command.AsVerbatim,
}

func cmdDeleteRule(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
	source, err := edit(t, args[1])
	if err != nil {
		return err
	}
	rules := source.liveRules(&t.View, args[1])
	i := slices.IndexFunc(rules, func(r rule) bool { return bytes.Equal(r.dest, args[2]) })
	if i < 0 {
		return errNoRule
	}
	source.setRules(slices.Delete(rules, i, i+1))
	editLinked(t, args[2]).setRules(nil)
	return replyLinked(t, args, "ts.deleterule", w)
}
