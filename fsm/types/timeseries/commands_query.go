package timeseries

import (
	"slices"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/types/timeseries/aggregate"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

// Parts of the syntax of queries.
const (
	filterSyntax     = "filterExpr [filterExpr ...]"
	withLabelsSyntax = " [WITHLABELS | SELECTED_LABELS label [label ...]]"
	candidatesCost   = "O(N) with N the number of series that match the most selective filter"
)

var declQueryIndex = declareQuery(parseQueryIndex, spec.Command{
	Name: "TS.QUERYINDEX", Syntax: filterSyntax, Since: "1.0.0", Cost: candidatesCost, Differs: true,
	Summary: "Returns the keys of the time series whose labels match. Unlike in Redis, the user must be allowed to read them all.",
})

var declQueryLabels = func() command.Command {
	c := declareQuery(parseQueryLabels, spec.Command{
		Name: "TS.QUERYLABELS", Syntax: "<LABELS | VALUES label> [FILTER " + filterSyntax + "]", Arity: -2, Since: "8.10.0",
		Cost:    candidatesCost + ", or without a filter the number of all labels",
		Summary: "Returns the names of the labels, or the values of one label, in the time series that match and that the user may read.",
	})
	c.From, c.Query.Authorize = feature.Series810, nil
	return c
}()

var declMGet = declareQuery(parseMGet, spec.Command{
	Name: "TS.MGET", Syntax: "[LATEST]" + withLabelsSyntax + " FILTER " + filterSyntax, Since: "1.0.0", Cost: candidatesCost,
	Summary: "Returns the newest sample of each time series whose labels match.",
})

var (
	declMRange    = declareMRange("TS.MRANGE", "1.0.0", false)
	declMRevRange = declareMRange("TS.MREVRANGE", "1.4.0", true)
)

func declareMRange(name, since string, reverse bool) command.Command {
	parse := func(v *keyspace.View, args command.Args) (*query, error) { return parseMRange(v, args, reverse) }
	return declareQuery(parse, spec.Command{
		Name: name, Syntax: rangeSyntax + withLabelsSyntax + aggregationSyntax + " FILTER " + filterSyntax + " [GROUPBY label REDUCE reducer] [EXCLUDEEMPTY]",
		Arity: -4, Since: since, Cost: candidatesCost + ", plus the samples and empty buckets in their ranges",
		Summary: "Returns a range of each time series whose labels match, " + orderName(reverse) + ", and can combine those that share a label.",
	})
}

// A queryParser parses the calls of one command.
type queryParser func(*keyspace.View, command.Args) (*query, error)

func declareQuery(parse queryParser, decl spec.Command) command.Command {
	return command.Command{
		Command: decl, Read: parse.read, CountVisits: parse.visits, Unbounded: command.Always, ParseMemory: filterMemory,
		Query: &command.Query{Authorize: parse.authorize, Part: parse.part, Merge: parse.merge},
	}
}

func (parse queryParser) read(v *keyspace.View, args command.Args, w *resp.Writer) error {
	q, err := parse(v, args)
	if err != nil {
		return err
	}
	if v.Sharded() {
		return command.ErrQuerySharded
	}
	results, err := q.collect(v)
	if err != nil {
		return err
	}
	return q.reply(v, results, w)
}

func (parse queryParser) part(v *keyspace.View, args command.Args) ([]byte, error) {
	q, err := parse(v, args)
	if err != nil {
		return nil, err
	}
	results, err := q.collect(v)
	if err != nil {
		return nil, err
	}
	return encodeResults(v, results)
}

func (parse queryParser) merge(v *keyspace.View, args command.Args, parts [][]byte, w *resp.Writer) error {
	q, err := parse(v, args)
	var results []result
	for i := 0; i < len(parts) && err == nil; i++ {
		results, err = appendResults(v, results, parts[i])
	}
	if err != nil {
		return err
	}
	return q.reply(v, results, w)
}

func (parse queryParser) authorize(v *keyspace.View, args command.Args, mayRead func(key []byte) bool) (denied error) {
	if q, err := parse(v, args); err == nil {
		q.filter.each(v, func(key []byte, _ *Series) bool {
			if !mayRead(key) {
				denied = errPermission
			}
			return denied == nil
		})
	}
	return denied
}

// visits extrapolates from the first few series.
func (parse queryParser) visits(_ *command.Command, v *keyspace.View, args command.Args) int {
	const seriesVisits, maxSampled = 5, 4
	q, err := parse(v, args)
	if err != nil {
		return 1
	}
	if q.filter == nil {
		return v.CountLabels() * seriesVisits
	}
	_, candidates := q.filter.narrowest(v)
	visits := candidates * (seriesVisits + len(q.filter))
	if q.form != ranges || visits >= command.LongRead {
		return visits
	}
	sampled, sum := 0, 0
	q.filter.each(v, func(_ []byte, s *Series) bool {
		sampled, sum = sampled+1, sum+q.rangeOptions.visits(s)*q.width()
		return sampled < maxSampled
	})
	return visits + candidates*sum/max(sampled, 1)
}

func parseQueryIndex(v *keyspace.View, args command.Args) (q *query, err error) {
	q = &query{form: keysOnly}
	q.filter, err = parseFilter(v, args[1:])
	return q, err
}

func parseQueryLabels(v *keyspace.View, args command.Args) (q *query, err error) {
	rest := args[2:]
	switch {
	case command.Is(args[1], "LABELS"):
		q = &query{form: labelNames}
	case !command.Is(args[1], "VALUES"):
		return nil, errSubtype
	case len(rest) == 0:
		return nil, wrongArity(args)
	default:
		q, rest = &query{form: labelValues, label: rest[0]}, rest[1:]
	}
	switch {
	case len(rest) == 0:
	case !command.Is(rest[0], "FILTER"):
		err = errNotFilter
	case len(rest) == 1:
		err = errNoExpressions
	default:
		q.filter, err = parseFilter(v, rest[1:])
	}
	return q, err
}

func parseMGet(v *keyspace.View, args command.Args) (q *query, err error) {
	q = &query{form: newestSamples, rangeOptions: rangeOptions{latest: option(args, "LATEST") > 0}}
	at := option(args, "FILTER")
	if at < 0 {
		return nil, wrongArity(args)
	}
	if err = q.parseLabels(args); err == nil {
		q.filter, err = parseFilter(v, args[at+1:])
	}
	return q, err
}

func parseMRange(v *keyspace.View, args command.Args, reverse bool) (q *query, err error) {
	q = &query{form: ranges}
	if v.ClusterVersion >= feature.Series810 {
		args, q.excludeEmpty = cutExcludeEmpty(args)
	}
	if q.rangeOptions, err = parseRange(v, args, 1); err != nil {
		return nil, err
	}
	q.reverse = reverse
	at, end := option(args, "FILTER"), option(args, "GROUPBY")
	if at < 0 {
		return nil, errNoFilter
	}
	if end < 0 {
		end = len(args)
	}
	switch err = q.parseLabels(args); {
	case err != nil:
		return nil, err
	case end < at:
		return nil, errGroupPlace
	case end == at+1:
		return nil, errEmptyFilter
	}
	if q.filter, err = parseFilter(v, args[at+1:end]); err == nil && end < len(args) {
		if q.excludeEmpty {
			return nil, errGroupEmpty
		}
		err = q.parseGroups(args, end)
	}
	return q, err
}

// cutExcludeEmpty returns args without the option EXCLUDEEMPTY, which may come before or after the filters. Directly
// after GROUPBY, the word is a label and stays.
func cutExcludeEmpty(args command.Args) (rest command.Args, found bool) {
	at := 3 + option(args[3:], "EXCLUDEEMPTY")
	if at < 3 || command.Is(args[at-1], "GROUPBY") {
		return args, false
	}
	if rest = slices.Clone(args); at < option(args, "FILTER") {
		rest[at] = endOfLabels
		return rest, true
	}
	return slices.Delete(rest, at, at+1), true
}

// endOfLabels is a word that ends the list of SELECTED_LABELS, and has no other effect.
var endOfLabels = []byte("LIMIT")

// maxSelected is Redis's limit on SELECTED_LABELS.
const maxSelected = 50

// afterSelected holds the words that end the list of SELECTED_LABELS.
var afterSelected = [...]string{"WITHLABELS", "AGGREGATION", "LIMIT", "GROUPBY", "REDUCE", "FILTER", "FILTER_BY_VALUE", "FILTER_BY_TS", "COUNT"}

func (q *query) parseLabels(args command.Args) error {
	q.withLabels = option(args, "WITHLABELS") > 0
	at := option(args, "SELECTED_LABELS")
	if at < 0 {
		return nil
	}
	q.selected = args[at+1:]
	if end := slices.IndexFunc(q.selected, func(arg []byte) bool {
		return slices.ContainsFunc(afterSelected[:], func(word string) bool { return command.Is(arg, word) })
	}); end >= 0 {
		q.selected = q.selected[:end]
	}
	switch {
	case q.withLabels:
		return errBothLabels
	case len(q.selected) > maxSelected:
		return errManySelected
	case len(q.selected) == 0:
		return errNoneSelected
	}
	return nil
}

// parseGroups parses the GROUPBY at the given position.
func (q *query) parseGroups(args command.Args, at int) error {
	reduce := option(args, "REDUCE")
	if reduce < 0 || len(args) != at+4 {
		return wrongArity(args)
	}
	kind, ok := aggregate.ParseKind(argument(args, reduce+1))
	switch {
	case !ok, kind == aggregate.First, kind == aggregate.Last, kind == aggregate.TWA:
		return errReducer
	case len(q.Kinds) > 1:
		return errGroupKinds
	}
	q.groupBy, q.reducer = args[at+1], kind
	return nil
}
