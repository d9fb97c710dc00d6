package timeseries

import (
	"bytes"
	"math"
	"slices"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/types/timeseries/aggregate"
	"github.com/raftkv/raftkv/resp/decimal"
)

// Redis's limits on the aggregators of a query, and on the times of FILTER_BY_TS. Further times are ignored.
const maxKinds, maxFilterTimes = 16, 128

// rangeOptions selects and aggregates the samples of a series.
type rangeOptions struct {
	period
	aggregate.Options // has no Kinds without AGGREGATION

	latest, reverse bool
	count           int64 // of rows
	sampleFilter
}

// sampleFilter is FILTER_BY_TS and FILTER_BY_VALUE. The zero value passes all samples.
type sampleFilter struct {
	times     []int64 // sorted; nil selects all
	byValue   bool
	low, high float64
}

func (f *sampleFilter) passes(x sample) bool {
	if f.byValue && !(f.low <= x.Value && x.Value <= f.high) {
		return false
	}
	_, listed := slices.BinarySearch(f.times, x.Time)
	return listed || f.times == nil
}

// narrow returns the part of p in which samples can pass.
func (f *sampleFilter) narrow(p period) period {
	if f.times != nil {
		p = period{max(p.from, f.times[0]), min(p.to, f.times[len(f.times)-1])}
	}
	return p
}

// width returns the number of values in a row.
func (o *rangeOptions) width() int { return max(len(o.Kinds), 1) }

// parseRange parses a call whose range begins at the given position. It checks the options in Redis's order.
func parseRange(v *keyspace.View, args command.Args, at int) (o rangeOptions, err error) {
	if at > 1 && v.ClusterVersion >= feature.Series810 { // drop the keys, so that none is mistaken for an option
		args, at = slices.Concat(args[:1], args[at:]), 1
	}
	o = rangeOptions{period: allTime, latest: option(args, "LATEST") > 0}
	openFrom, openTo := command.Is(args[at], "-"), command.Is(args[at+1], "+")
	if !openFrom {
		o.from, err = command.ParseIntMin(args[at], 0, errFrom)
	}
	if !openTo && err == nil {
		o.to, err = command.ParseIntMin(args[at+1], 0, errTo)
	}
	if err == nil {
		o.count, err = parseCount(args)
	}
	if err == nil {
		o.Options, err = parseAggregation(args)
		if err == errKind && v.ClusterVersion >= feature.Series810 && len(args[option(args, "AGGREGATION")+1]) == 0 {
			err = errEmptyKind
		}
	}
	if err == nil {
		err = o.parseAlign(args, openFrom, openTo)
	}
	if err == nil {
		err = o.parseValues(v, args)
	}
	if err == nil {
		o.times, err = parseTimes(args)
	}
	return o, err
}

func parseCount(args command.Args) (int64, error) {
	at := option(args, "COUNT")
	for _, word := range [...]string{"AGGREGATION", "REDUCE"} { // count is also an aggregator
		if at > 1 && at == option(args, word)+1 {
			if next := option(args[at+1:], "COUNT"); next >= 0 {
				at += 1 + next
			} else {
				at = -1
			}
		}
	}
	if at < 0 {
		return math.MaxInt64, nil
	}
	switch n, ok := decimal.ParseInt(argument(args, at+1)); {
	case at+1 == len(args):
		return 0, errNoCount
	case !ok:
		return 0, errCount
	case n < 1:
		return 0, errCountRange
	default:
		return n, nil
	}
}

func parseAggregation(args command.Args) (o aggregate.Options, err error) {
	at := option(args, "AGGREGATION")
	if at < 0 {
		return o, nil
	}
	if o, err = parseAggregators(args, at); err != nil {
		return o, err
	}
	empty := option(args, "EMPTY")
	if o.Empty = empty > 0; o.Empty && empty != at+3 && empty != at+5 {
		return o, errEmptyPlace
	}
	switch i := option(args, "BUCKETTIMESTAMP"); {
	case i < 0:
	case i != at+3 && i != at+4:
		return o, errOffsetPlace
	case i+1 == len(args):
		return o, wrongArity(args)
	case isEither(args[i+1], "MID", "~"):
		o.Offset = o.Duration / 2
	case isEither(args[i+1], "END", "+"):
		o.Offset = o.Duration
	case !isEither(args[i+1], "START", "-"):
		return o, errOffset
	}
	return o, nil
}

func isEither(arg []byte, word, symbol string) bool {
	return command.Is(arg, word) || command.Is(arg, symbol)
}

// parseAggregators parses the two arguments after the word AGGREGATION at the given position.
func parseAggregators(args command.Args, at int) (o aggregate.Options, err error) {
	var ok bool
	if o.Duration, ok = decimal.ParseInt(argument(args, at+2)); !ok {
		return o, errAggregation
	}
	if o.Kinds, err = parseKinds(args[at+1]); err == nil && o.Duration <= 0 {
		err = errDuration
	}
	return o, err
}

// parseKinds parses a list of aggregators with commas between them.
func parseKinds(list []byte) (kinds []aggregate.Kind, err error) {
	if len(list) == 0 {
		return nil, errKind
	}
	for name := range bytes.SplitSeq(list, []byte(",")) {
		kind, ok := aggregate.ParseKind(name)
		switch {
		case len(name) == 0:
			return nil, errEmptyKind
		case len(kinds) == maxKinds:
			return nil, errManyKinds
		case !ok:
			return nil, errKind
		}
		kinds = append(kinds, kind)
	}
	return kinds, nil
}

func (o *rangeOptions) parseAlign(args command.Args, openFrom, openTo bool) (err error) {
	at := option(args, "ALIGN")
	if at < 0 {
		return nil
	}
	if at+1 == len(args) {
		return wrongArity(args)
	}
	toStart, toEnd := isEither(args[at+1], "START", "-"), isEither(args[at+1], "END", "+")
	switch {
	case toStart:
		o.Align = o.from
	case toEnd:
		o.Align = o.to
	default:
		o.Align, err = command.ParseIntMin(args[at+1], 0, errAlign)
	}
	switch {
	case err != nil:
		return err
	case len(o.Kinds) == 0:
		return errAlignAlone
	case toStart && openFrom:
		return errAlignStart
	case toEnd && openTo:
		return errAlignEnd
	}
	return nil
}

func (o *rangeOptions) parseValues(v *keyspace.View, args command.Args) (err error) {
	at := option(args, "FILTER_BY_VALUE")
	if o.byValue = at > 0; !o.byValue {
		return nil
	}
	if at+2 >= len(args) {
		return errNoValueRange
	}
	if o.low, err = parseDouble(v, args[at+1], errMinValue); err == nil {
		o.high, err = parseDouble(v, args[at+2], errMaxValue)
	}
	return err
}

func parseTimes(args command.Args) (times []int64, err error) {
	at := option(args, "FILTER_BY_TS")
	if at < 0 {
		return nil, nil
	}
	for _, arg := range args[at+1:] {
		time, ok := decimal.ParseInt(arg)
		if !ok || time < 0 || len(times) == maxFilterTimes {
			break
		}
		times = append(times, time)
	}
	if len(times) == 0 {
		return nil, errNoTimes
	}
	slices.Sort(times)
	return slices.Compact(times), nil
}
