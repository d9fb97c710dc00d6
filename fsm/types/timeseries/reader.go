package timeseries

import (
	"math"
	"slices"

	"github.com/raftkv/raftkv/fsm/keyspace"
)

// reader decodes the samples of a series that does not change meanwhile. It keeps the last chunk.
type reader struct {
	series *Series
	view   *keyspace.View // is charged for the work
	// expired includes the stored samples that are older than the retention.
	expired bool

	samples []sample // of the chunk; empty at first
}

// use points r at another series, and keeps its buffer.
func (r *reader) use(v *keyspace.View, s *Series) { r.view, r.series, r.samples = v, s, r.samples[:0] }

// scan passes the retained samples in p to fn, chunk by chunk, until fn returns false. The samples of a chunk are
// in ascending order even if the chunks are reversed. fn must not modify them.
func (r *reader) scan(p period, reverse bool, fn func([]sample) bool) {
	s := r.series
	if !r.expired {
		p = s.retained(p)
	}
	if s.count == 0 || p.from > p.to {
		return
	}
	first, last := s.rankOf(p.from), s.rankOf(p.to)
	for i := range last - first + 1 {
		rank := first + i
		if reverse {
			rank = last - i
		}
		if found := r.read(rank, p); r.view.Exhausted() || len(found) > 0 && !fn(found) {
			return
		}
	}
}

// read returns the samples of one chunk that are in p.
func (r *reader) read(rank int, p period) []sample {
	c := r.series.chunkAt(rank)
	if r.view.Spend(chunkSteps / 2); c.Last < p.from || c.First > p.to {
		return nil
	}
	if len(r.samples) == 0 || r.samples[0].Time != c.First {
		r.view.Spend(c.Count / 2)
		r.samples = decode(c, slices.Grow(r.samples[:0], c.Count)[:c.Count])
	}
	start, _ := search(r.samples, p.from)
	end, found := search(r.samples, p.to)
	if found {
		end++
	}
	return r.samples[start:end]
}

// nearest returns the first sample in p, or with reverse the last.
func (r *reader) nearest(p period, reverse bool) (x sample, ok bool) {
	r.scan(p, reverse, func(samples []sample) bool {
		if x, ok = samples[0], true; reverse {
			x = samples[len(samples)-1]
		}
		return false
	})
	return x, ok
}

// numberInChunk is like nearest, but skips samples that are NaN. It searches only one chunk.
func (r *reader) numberInChunk(p period, reverse bool) (x sample, ok bool) {
	r.scan(p, reverse, func(samples []sample) bool {
		for _, each := range samples {
			if !math.IsNaN(each.Value) && (reverse || !ok) {
				x, ok = each, true
			}
		}
		return false
	})
	return x, ok
}

// neighbors implements aggregate.Series.
type neighbors struct{ before, after side }

func newNeighbors(v *keyspace.View, s *Series, f sampleFilter) *neighbors {
	r := reader{series: s, view: v}
	return &neighbors{before: side{reader: r, filter: f, below: true}, after: side{reader: r, filter: f}}
}

// Before implements aggregate.Series.
func (n *neighbors) Before(time int64) []sample { return n.before.find(time - 1) }

// After implements aggregate.Series.
func (n *neighbors) After(time int64) []sample { return n.after.find(time) }

// side finds the nearest two numbers in one direction. It continues from its last result, because crossing a long run of
// NaNs for each bucket would take quadratic time.
type side struct {
	reader
	filter sampleFilter
	below  bool

	known bool
	at    int64
	found []sample // the result for at
}

// find returns the two samples nearest to time on this side that are not NaN and pass the filter. A sample at
// time itself counts.
func (s *side) find(time int64) []sample {
	var found, farther []sample
	switch {
	case !s.known:
		found = s.collect(s.from(time))
	case time == s.at:
		return s.found
	case (time > s.at) == s.below: // the last search began farther out
		p := period{time, s.at - 1}
		if s.below {
			p = period{s.at + 1, time}
		}
		found, farther = s.collect(p), s.found
	case len(s.found) == 0 || s.found[0].Time == time || (s.found[0].Time < time) == s.below:
		farther = s.found
	default:
		found = s.collect(s.from(time))
	}
	found = append(found, farther...)
	s.known, s.at, s.found = true, time, found[:min(len(found), 2)]
	return s.found
}

// from returns all times from the given one on.
func (s *side) from(time int64) period {
	if s.below {
		return period{0, time}
	}
	return period{time, math.MaxInt64}
}

func (s *side) collect(p period) (found []sample) {
	s.scan(s.filter.narrow(p), s.below, func(samples []sample) bool {
		for i := 0; i < len(samples) && len(found) < 2; i++ {
			x := samples[i]
			if s.below {
				x = samples[len(samples)-1-i]
			}
			if !math.IsNaN(x.Value) && s.filter.passes(x) {
				found = append(found, x)
			}
		}
		return len(found) < 2
	})
	return found
}
