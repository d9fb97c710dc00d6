package aggregate

import (
	"math"
	"slices"
)

// Options describes the buckets of a range.
type Options struct {
	Kinds           []Kind
	Duration, Align int64
	Offset          int64 // from the start of a bucket to its reported time
	Empty           bool  // report the empty buckets between samples
}

// Series is the series whose samples a Bucketer receives, without the range's filters.
type Series interface {
	// Before returns the nearest two samples below a time that are not NaN, nearest first. After returns those at or
	// above it. A result is valid until the next call of the same method.
	Before(time int64) []Sample
	After(time int64) []Sample
}

// Output receives the buckets.
type Output interface {
	// Add receives the result of one aggregator, and reports whether to continue.
	Add(Sample) bool
	// Expect announces a number of empty buckets, and reports whether to continue.
	Expect(buckets uint64) bool
}

// Bucketer aggregates the samples in [From, To]. Set its exported fields, and call Add and then Finish.
type Bucketer struct {
	Options
	From, To int64
	Reverse  bool
	Series   Series
	Output   Output

	states   []State // nil before the first sample
	weighted bool
	start    int64 // of the open bucket; may be negative
	stopped  bool
}

// Add consumes the next samples, and reports whether the Output wants more.
func (b *Bucketer) Add(samples []Sample) bool {
	for len(samples) > 0 && !b.stopped {
		if b.states == nil {
			b.begin(samples[0])
		} else if !b.contains(samples[0].Time) {
			b.advance(samples[0])
		}
		n := 1
		if b.contains(samples[len(samples)-1].Time) {
			n = len(samples)
		}
		for n < len(samples) && b.contains(samples[n].Time) {
			n++
		}
		for i := range b.states {
			b.states[i].Add(samples[:n])
		}
		samples = samples[n:]
	}
	return !b.stopped
}

// Finish reports the remaining buckets.
func (b *Bucketer) Finish() {
	if b.stopped {
		return
	}
	entry, exit := b.edges()
	if b.states == nil {
		if b.createStates(); b.weighted && b.From <= b.To {
			b.fill(entry, b.distance(entry, exit)+1)
		}
		return
	}
	for i := range b.states {
		if s := &b.states[i]; s.Kind == TWA && s.Used {
			if next := b.beyond(s.lastSample().Time, b.Reverse); len(next) > 0 {
				s.Follow(next[0])
			}
		}
	}
	if b.close(); b.weighted {
		b.fill(b.next(b.start), b.distance(b.start, exit))
	}
}

func (b *Bucketer) contains(time int64) bool {
	return time >= b.start && uint64(time-b.start) < uint64(b.Duration)
}

func (b *Bucketer) bucketOf(time int64) int64 { return BucketStart(time, b.Duration, b.Align) }

// edges returns the starts of the range's buckets that come first and last.
func (b *Bucketer) edges() (entry, exit int64) {
	if b.Reverse {
		return b.bucketOf(b.To), b.bucketOf(b.From)
	}
	return b.bucketOf(b.From), b.bucketOf(b.To)
}

func (b *Bucketer) next(start int64) int64 {
	if b.Reverse {
		return start - b.Duration
	}
	return start + b.Duration
}

// distance returns how many calls of next lead from one bucket to another.
func (b *Bucketer) distance(from, to int64) uint64 {
	return uint64(max(from, to)-min(from, to)) / uint64(b.Duration)
}

// bounds returns the part of a bucket that is in the range.
func (b *Bucketer) bounds(start int64) (low, high uint64) {
	return uint64(max(start, b.From)), min(uint64(start+b.Duration), uint64(b.To))
}

// beyond returns the nearest samples on one side of the open bucket, whose outermost sample there has the given time.
func (b *Bucketer) beyond(time int64, below bool) []Sample {
	low, high := b.bounds(b.start)
	switch {
	case below:
		return b.Series.Before(int64(low))
	case time == math.MaxInt64:
		return nil
	}
	return b.Series.After(max(time+1, int64(high)))
}

func (b *Bucketer) createStates() {
	b.weighted = slices.Contains(b.Kinds, TWA)
	for _, k := range b.Kinds {
		b.states = append(b.states, New(k, b.Reverse))
	}
}

// begin opens the bucket of the first sample. Only a time-weighted average has values before it.
func (b *Bucketer) begin(first Sample) {
	b.createStates()
	if b.open(first); !b.weighted {
		return
	}
	entry, _ := b.edges()
	b.fill(entry, b.distance(entry, b.start))
	if previous := b.beyond(first.Time, !b.Reverse); len(previous) > 0 {
		for i := range b.states {
			b.states[i].Precede(previous[0])
		}
	}
}

// advance moves on to the bucket of a sample.
func (b *Bucketer) advance(first Sample) {
	for i := range b.states {
		if !math.IsNaN(first.Value) {
			b.states[i].Follow(first)
		}
	}
	b.close()
	b.fill(b.next(b.start), b.distance(b.start, b.bucketOf(first.Time))-1)
	b.open(first)
}

func (b *Bucketer) open(first Sample) {
	b.start = b.bucketOf(first.Time)
	for i := range b.states {
		b.states[i].Bound(b.bounds(b.start))
	}
}

// close reports the open bucket, and resets the states.
func (b *Bucketer) close() {
	report := b.Empty || slices.ContainsFunc(b.states, func(s State) bool { return s.Used })
	for i := range b.states {
		switch s := &b.states[i]; {
		case !report:
		case s.Used:
			b.emit(b.start, s.Result())
		case s.Kind == TWA:
			low, high := b.bounds(b.start)
			b.emit(b.start, emptyMean(low, high, b.Series.Before(int64(low)), b.Series.After(int64(high))))
		default:
			b.emit(b.start, s.EmptyResult())
		}
		b.states[i].Advance()
	}
}

// fill reports n empty buckets, if the options ask for them. A time-weighted average needs samples on both sides.
func (b *Bucketer) fill(start int64, n uint64) {
	if !b.Empty || n == 0 || b.stopped {
		return
	}
	var before, after []Sample
	if b.weighted {
		at := max(start, b.From)
		if before, after = b.Series.Before(at), b.Series.After(at); len(before) == 0 || len(after) == 0 {
			return
		}
	}
	for b.stopped = !b.Output.Expect(n); n > 0 && !b.stopped; n, start = n-1, b.next(start) {
		for i := range b.states {
			if s := &b.states[i]; s.Kind == TWA {
				low, high := b.bounds(start)
				b.emit(start, emptyMean(low, high, before, after))
			} else {
				b.emit(start, s.EmptyResult())
			}
		}
	}
}

func (b *Bucketer) emit(start int64, value float64) {
	b.stopped = b.stopped || !b.Output.Add(Sample{Time: max(start, 0) + b.Offset, Value: value})
}
