package timeseries

import (
	"math"
	"slices"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/types/timeseries/aggregate"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/decimal"
	"github.com/raftkv/raftkv/resp/spec"
)

var (
	declNRange    = declareNRange("TS.NRANGE", false)
	declNRevRange = declareNRange("TS.NREVRANGE", true)
)

func declareNRange(name string, reverse bool) command.Command {
	return command.Command{
		Command: spec.Command{
			Name: name, Keys: command.CountedKeys(1, spec.RO|spec.Access),
			Syntax: "numkeys key [key ...] " + rangeSyntax +
				" [COUNT count] [ALIGN align] [AGGREGATION aggregators [aggregators ...] bucketDuration [BUCKETTIMESTAMP bt] [EMPTY]]",
			Since: "8.10.0", Cost: "O(N*M) with N the number of keys and M the number of samples and empty buckets in their ranges",
			Summary: "Returns a range of several time series with one row for each timestamp, " + orderName(reverse) + ".",
		},
		From: feature.Series810,
		Read: func(v *keyspace.View, args command.Args, w *resp.Writer) error {
			j, err := parseJoin(v, args)
			if err != nil {
				return err
			}
			j.reverse = reverse
			return j.run(v, w)
		},
		CountVisits: joinVisits, Unbounded: command.Always,
		ParseMemory: func(args command.Args) int { return len(args) * (columnSize + maxKinds) },
	}
}

// join is a parsed call of TS.NRANGE.
type join struct {
	rangeOptions
	columns []column
}

// column is one key of a join.
type column struct {
	key   []byte
	kinds []aggregate.Kind
	rows  []sample // the samples that the reply does not have yet
}

const columnSize = 3 * command.SliceBytes

func (c *column) width() int { return max(len(c.kinds), 1) }

func parseJoin(v *keyspace.View, args command.Args) (j join, err error) {
	n, ok := decimal.ParseInt(args[1])
	switch {
	case !ok || n <= 0:
		return j, errNumKeys
	case n > int64(len(args)-4):
		return j, wrongArity(args)
	}
	j.columns = make([]column, n)
	for i := range j.columns {
		j.columns[i].key = args[2+i]
	}
	options := slices.Concat(args[:1], args[2+n:])
	if at := option(options, "AGGREGATION"); at > 0 && n > 1 {
		if err := j.parseLists(options[at+1:]); err != nil {
			return j, err
		}
		options = slices.Delete(options, at+2, at+1+int(n))
	}
	j.rangeOptions, err = parseRange(v, options, 1)
	j.columns[0].kinds = j.Kinds
	return j, err
}

// parseLists parses the aggregators of each key, with which args must begin.
func (j *join) parseLists(args command.Args) (err error) {
	for i := range j.columns {
		if _, isNumber := decimal.ParseInt(argument(args, i)); isNumber || i == len(args) {
			return errKindLists
		}
		if j.columns[i].kinds, err = parseKinds(args[i]); err != nil {
			return err
		}
	}
	if _, isKind := aggregate.ParseKind(argument(args, len(j.columns))); isKind {
		return errKindLists
	}
	return nil
}

func joinVisits(_ *command.Command, v *keyspace.View, args command.Args) int {
	if len(args) >= command.LongRead {
		return len(args)
	}
	j, err := parseJoin(v, args)
	rows, width := 1, 0
	for i := 0; i < len(j.columns) && err == nil; i++ {
		if s := peek(v, j.columns[i].key); s != nil {
			rows, width = rows+j.visits(s), width+j.columns[i].width()
		}
	}
	return rows * max(width, 1)
}

func (j *join) run(v *keyspace.View, w *resp.Writer) error {
	times, err := j.collect(v)
	if err != nil {
		return err
	}
	width := 0
	for i := range j.columns {
		width += j.columns[i].width()
	}
	if err := command.Prepay(v, 2*len(times)*width); err != nil {
		return err
	}
	w.Array(len(times))
	for i := 0; i < len(times) && w != nil && !w.Over(); i++ {
		w.Array(2)
		w.Int(times[i])
		w.Array(width)
		for k := range j.columns {
			j.columns[k].write(w, times[i])
		}
	}
	return nil
}

// collect fills in the rows of the columns, and returns the times of the reply.
func (j *join) collect(v *keyspace.View) (times []int64, err error) {
	const timeSize = 8
	r := ranger{rangeOptions: j.rangeOptions, view: v}
	for i := range j.columns {
		c := &j.columns[i]
		s, err := find(v, c.key)
		if err != nil {
			return nil, err
		}
		r.Kinds = c.kinds
		if c.rows, err = r.run(c.key, s); err != nil {
			return nil, err
		}
		reserveShortRows(v, c.rows)
		for row := range slices.Chunk(c.rows, c.width()) {
			times = command.AppendReserved(v, times, row[0].Time, timeSize)
		}
	}
	if err := command.Prepay(v, command.SortSteps(len(times))/4); err != nil {
		return nil, err
	}
	slices.Sort(times)
	if times = slices.Compact(times); j.reverse {
		slices.Reverse(times)
	}
	return times[:min(int64(len(times)), j.count)], nil
}

// write writes the column's values at the given time, or NaNs if it has no row there.
func (c *column) write(w *resp.Writer, time int64) {
	width := c.width()
	if len(c.rows) < width || c.rows[0].Time != time {
		for range width {
			writeValue(w, math.NaN())
		}
		return
	}
	for _, x := range c.rows[:width] {
		writeValue(w, x.Value)
	}
	c.rows = c.rows[width:]
}
