//go:build linux

package bench

import (
	"context"
	"fmt"
	"iter"
	"math/rand/v2"
	"strconv"

	"github.com/raftkv/raftkv/tests/harness/bench/peers"
)

const (
	seriesRates  = "Time series: requests per second of 50 clients on one node"
	seriesMemory = "Time series: resident memory at rest, beyond that of the empty server"
)

// selectedSeries is how many series a query selects.
const selectedSeries = 100

// timeSeries measures time series. The memory of samples is by the thousand, because rows have no fractions.
func (r *runner) timeSeries(ctx context.Context) error {
	const random = "__rand_int__"
	many, long, both := max(r.Scale.Million/10, selectedSeries), r.Scale.Million, []int{1, 16}
	add := []string{"series:" + random, "*", "1.5"}
	batch := []string{"TS.MADD"}
	for range 10 {
		batch = append(batch, add...)
	}
	query := func(what string, series int) moduleLoad {
		return moduleLoad{what, []string{"TS.MRANGE", "-", "+", "FILTER", "group=" + random}, series / selectedSeries, []int{1}}
	}
	few, tenfold := query(fmt.Sprintf("TS.MRANGE of %d among %d series", selectedSeries, many), many),
		query(fmt.Sprintf("TS.MRANGE of %d among %d series", selectedSeries, 10*many), 10*many)
	sets := []moduleData{
		{what: "series of one sample and one label", fill: labeledSeries(many), items: many, loads: []moduleLoad{
			few, {"TS.ADD", append([]string{"TS.ADD"}, add...), many, both}, {"TS.MADD of 10 samples", batch, many, both},
		}},
		{what: "ten times the series", fill: labeledSeries(10 * many), loads: []moduleLoad{tenfold}, alone: true},
		{what: "1,000 constant samples", fill: longSeries(10*long, func(int) float64 { return 1 }), items: long / 100},
		{what: "1,000 samples of a counter", fill: longSeries(10*long, func(i int) float64 { return float64(i) }), items: long / 100},
		{what: "1,000 random samples", fill: longSeries(10*long, func(int) float64 { return rand.Float64() }), items: long / 100, loads: []moduleLoad{{
			fmt.Sprintf("TS.RANGE with avg over %d samples", long),
			[]string{"TS.RANGE", "long", "1", strconv.Itoa(1000 * long), "AGGREGATION", "avg", strconv.Itoa(10 * long)}, 1, []int{1},
		}}},
	}
	rates := map[string][]float64{}
	for _, data := range sets {
		data.module = modulePeer{peers.Redis8, r.SeriesModule, "SERIES_MODULE", seriesRates, seriesMemory}
		if err := r.measureModuleData(ctx, data, rates); err != nil {
			return fmt.Errorf("%s: %w", data.what, err)
		}
	}
	for round, rate := range rates[few.what] {
		row := Comparison{Table: seriesRates, What: "time of TS.MRANGE with ten times the series", Goal: maxSelectiveGrowth, Absolute: true}
		r.res.record(row, peers.RaftKV, round, rate/rates[tenfold.what][round])
	}
	return nil
}

// labeledSeries returns the commands that create n series, in groups of selectedSeries.
func labeledSeries(n int) iter.Seq[[]string] {
	return repeated(n, func(i int) []string {
		return []string{"TS.ADD", digits("series:", i), "1", "1", "DUPLICATE_POLICY", "LAST", "LABELS", "group", digits("", i%(n/selectedSeries))}
	})
}

// longSeries returns the commands that store about n samples, a second apart.
func longSeries(n int, value func(i int) float64) iter.Seq[[]string] {
	const perCommand = 100
	return repeated(1+n/perCommand, func(i int) []string {
		if i == 0 {
			return []string{"TS.CREATE", "long"}
		}
		command := []string{"TS.MADD"}
		for j := (i-1)*perCommand + 1; j <= i*perCommand; j++ {
			command = append(command, "long", strconv.Itoa(1000*j), strconv.FormatFloat(value(j), 'f', -1, 64))
		}
		return command
	})
}
