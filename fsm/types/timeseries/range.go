package timeseries

import (
	"cmp"
	"slices"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/types/timeseries/aggregate"
	"github.com/raftkv/raftkv/resp"
)

// ranger computes a range of one series after another. A row of the result is width samples with the same time.
type ranger struct {
	rangeOptions
	view *keyspace.View

	reader   reader
	selected []sample // the samples of a chunk that pass the filters
	rows     []sample
	empty    uint64 // values that EMPTY has added, in all series
	err      error
}

// run returns the rows of the series at key.
func (r *ranger) run(key []byte, s *Series) ([]sample, error) {
	r.rows = nil
	if len(r.Kinds) == 0 {
		r.each(key, s, func(samples []sample) bool {
			return !slices.ContainsFunc(samples, func(x sample) bool { return !r.Add(x) })
		})
	} else {
		b := aggregate.Bucketer{Options: r.Options, From: r.from, To: r.to, Reverse: r.reverse, Output: r}
		filters := r.sampleFilter
		if b.Legacy = r.view.ClusterVersion < feature.Series810; b.Legacy {
			filters = sampleFilter{}
		}
		b.Series = newNeighbors(r.view, s, filters)
		r.each(key, s, func(samples []sample) bool {
			r.view.Spend(len(samples) * len(r.Kinds) / 4)
			return b.Add(samples)
		})
		b.Finish()
	}
	return r.rows, cmp.Or(r.err, command.Prepay(r.view, 0))
}

// each passes the samples that the range selects to fn, in the range's order, until fn returns false.
func (r *ranger) each(key []byte, s *Series, fn func([]sample) bool) {
	more := true
	visit := func(samples []sample) bool {
		if more && len(samples) > 0 {
			more = fn(r.filter(samples))
		}
		return more
	}
	var open []sample
	if p := s.retained(r.period); r.latest && p.to > s.head.Last {
		if x, ok := s.latest(r.view, key); ok && p.from <= x.Time && x.Time <= p.to && !s.isLate(x.Time) {
			open = []sample{x}
		}
	}
	if r.reverse && !visit(open) {
		return
	}
	r.reader.use(r.view, s)
	if r.reader.scan(r.narrow(r.period), r.reverse, visit); !r.reverse {
		visit(open)
	}
}

// filter returns the samples that pass the filters, in the range's order.
func (r *ranger) filter(samples []sample) []sample {
	if !r.reverse && !r.byValue && r.times == nil {
		return samples
	}
	r.selected = r.selected[:0]
	for _, x := range samples {
		if r.passes(x) {
			r.selected = append(r.selected, x)
		}
	}
	if r.reverse {
		slices.Reverse(r.selected)
	}
	return r.selected
}

// Add implements aggregate.Output.
func (r *ranger) Add(x sample) bool {
	const formatSteps = 5
	r.view.Spend(formatSteps)
	r.rows = command.AppendReserved(r.view, r.rows, x, rawSampleSize)
	return r.rowsLeft() > 0 && !r.view.Exhausted()
}

// Expect implements aggregate.Output.
func (r *ranger) Expect(buckets uint64) bool {
	r.empty += min(buckets, uint64(r.rowsLeft()), maxEmptyValues+1) * uint64(r.width())
	if r.empty > maxEmptyValues {
		r.err = errManyEmpty
	}
	return r.err == nil
}

func (r *ranger) rowsLeft() int64 {
	if len(r.Kinds) <= 1 { // spares a division for each sample
		return r.count - int64(len(r.rows))
	}
	return r.count - int64(len(r.rows)/len(r.Kinds))
}

// writeRows writes the result of a range.
func writeRows(w *resp.Writer, rows []sample, width int) {
	w.Array(len(rows) / width)
	for ; len(rows) >= width && w != nil && !w.Over(); rows = rows[width:] {
		writeSample(w, rows[:width])
	}
}

// visits estimates the samples that a range of s reads or returns.
func (o *rangeOptions) visits(s *Series) int {
	const decodedPerVisit = 8
	samples := s.samplesIn(o.period)
	if o.byValue && (o.Empty || slices.Contains(o.Kinds, aggregate.TWA)) { // the neighbors that pass the filter may be anywhere
		samples = s.count
	}
	switch {
	case o.Empty:
		return samples + int(min(max(min(o.to, s.head.Last)-o.from, 0)/o.Duration, maxEmptyValues))
	case len(o.Kinds) > 0 || o.byValue || o.times != nil:
		return samples
	}
	return int(min(int64(samples), o.count)) + maxChunkSamples/decodedPerVisit
}
