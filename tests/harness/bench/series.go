//go:build linux

package bench

import (
	"context"
	"fmt"
	"iter"
	"math/rand/v2"
	"strconv"

	"github.com/raftkv/raftkv/tests/harness/bench/load"
	"github.com/raftkv/raftkv/tests/harness/bench/peers"
)

const (
	seriesRates  = "Time series: requests per second of 50 clients on one node"
	seriesMemory = "Time series: resident memory at rest, beyond that of the empty server"
	sampleMemory = "Time series: MEMORY USAGE of a long series"
)

// maxSampleRatio is the goal for the memory of samples, relative to the module's.
const maxSampleRatio = 1.15

// selectedSeries is how many series a query selects.
const selectedSeries = 100

// timeSeries measures time series.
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
		{what: "ten times the series", fill: labeledSeries(10 * many), items: 10 * many, loads: []moduleLoad{tenfold}, alone: true},
		{what: "a long series", fill: longSeries("long", long, randomValue), loads: []moduleLoad{{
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
	return r.sampleMemory(ctx)
}

func randomValue(int) float64 { return rand.Float64() }

// sampleMemory compares what the servers count. Resident memory would need billions of samples to outweigh the buffers of
// the log. The rows are by the thousand samples, because they have no fractions.
func (r *runner) sampleMemory(ctx context.Context) error {
	st := &rotation{runner: r}
	defer st.close()
	systems := []string{peers.RaftKV, peers.Redis8}
	if r.SeriesModule == "" {
		systems = systems[:1]
	}
	for _, system := range systems {
		if _, err := st.add(ctx, system, startOptions{nodes: 1, module: r.SeriesModule}); err != nil {
			return err
		}
	}
	for _, shape := range []struct {
		key   string
		value func(int) float64
	}{{"a constant", func(int) float64 { return 1 }}, {"a counter", func(i int) float64 { return float64(i) }}, {"random floats", randomValue}} {
		row, each := Comparison{Table: sampleMemory, What: "1,000 samples of " + shape.key + ", bytes", Absolute: true}, map[string]float64{}
		for _, s := range st.servers {
			bytes, err := st.usageOf(ctx, s, shape.key, longSeries(shape.key, r.Scale.Million, shape.value))
			if err != nil {
				return fmt.Errorf("%s, %s: %w", s.Name(), shape.key, err)
			}
			each[s.Name()] = 1000 * bytes / float64(r.Scale.Million)
			r.res.record(row, s.Name(), 0, each[s.Name()])
		}
		if row.What, row.Goal = row.What+", relative to the module", maxSampleRatio; each[peers.Redis8] > 0 {
			r.res.record(row, peers.RaftKV, 0, each[peers.RaftKV]/each[peers.Redis8])
		}
	}
	return nil
}

// usageOf runs commands on s, and returns the MEMORY USAGE of a key.
func (st *rotation) usageOf(ctx context.Context, s peers.Server, key string, commands iter.Seq[[]string]) (float64, error) {
	if err := st.activate(ctx, s); err != nil {
		return 0, err
	}
	addr, err := s.Addr(ctx)
	if err == nil {
		err = load.Feed(ctx, addr, 0, commands)
	}
	if err != nil {
		return 0, err
	}
	reply, err := peers.Do(ctx, addr, "MEMORY", "USAGE", key, "SAMPLES", "0")
	if err != nil {
		return 0, err
	}
	return strconv.ParseFloat(fmt.Sprint(reply), 64)
}

// labeledSeries returns the commands that create n series, in groups of selectedSeries.
func labeledSeries(n int) iter.Seq[[]string] {
	return repeated(n, func(i int) []string {
		return []string{"TS.ADD", digits("series:", i), "1", "1", "DUPLICATE_POLICY", "LAST", "LABELS", "group", digits("", i%(n/selectedSeries))}
	})
}

// longSeries returns the commands that store about n samples, a second apart.
func longSeries(key string, n int, value func(i int) float64) iter.Seq[[]string] {
	const perCommand = 100
	return repeated(1+n/perCommand, func(i int) []string {
		if i == 0 {
			return []string{"TS.CREATE", key}
		}
		command := []string{"TS.MADD"}
		for j := (i-1)*perCommand + 1; j <= i*perCommand; j++ {
			command = append(command, key, strconv.Itoa(1000*j), strconv.FormatFloat(value(j), 'f', -1, 64))
		}
		return command
	})
}
