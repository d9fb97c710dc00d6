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

// Series is the series whose samples a Bucketer receives, including those outside the range.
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
	// Legacy selects two faults of Redis 8.8. First and Last follow the order of arrival, and only a time-weighted average
	// has empty buckets at the ends of the range.
	Legacy bool
	Series Series
	Output Output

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
		if b.createStates(); b.From <= b.To {
			b.fillEdge(entry, b.distance(entry, exit)+1)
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
	b.close()
	b.fillEdge(b.next(b.start), b.distance(b.start, exit))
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
		switch {
		case b.Legacy || !b.Reverse:
		case k == First:
			k = Last
		case k == Last:
			k = First
		}
		b.states = append(b.states, New(k, b.Reverse))
	}
}

// begin opens the bucket of the first sample.
func (b *Bucketer) begin(first Sample) {
	b.createStates()
	b.open(first)
	entry, _ := b.edges()
	if b.fillEdge(entry, b.distance(entry, b.start)); !b.weighted {
		return
	}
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
			b.emit(b.start, b.emptyResult(i, b.start))
		}
		b.states[i].Advance()
	}
}

// emptyResult returns the value of aggregator i for the empty bucket at start. It is not for a time-weighted average.
func (b *Bucketer) emptyResult(i int, start int64) float64 {
	switch kind := b.Kinds[i]; {
	case b.Legacy, kind != First && kind != Last:
		return b.states[i].EmptyResult()
	case kind == Last:
		if before := b.Series.Before(start); len(before) > 0 {
			return before[0].Value
		}
	}
	return math.NaN()
}

// fillEdge is like fill, for the empty buckets at either end of the range. Unless Legacy is set, it omits buckets that
// lie before the first sample of the whole series or after its last.
func (b *Bucketer) fillEdge(start int64, n uint64) {
	if !b.Empty || n == 0 || b.stopped || b.Legacy && !b.weighted {
		return
	}
	if at := max(start, b.From); b.Legacy || len(b.Series.Before(at)) > 0 && len(b.Series.After(at)) > 0 {
		b.fill(start, n)
	}
}

// fill reports n empty buckets, if the options ask for them.
func (b *Bucketer) fill(start int64, n uint64) {
	if !b.Empty || n == 0 || b.stopped {
		return
	}
	var before, after []Sample
	if b.weighted {
		at := max(start, b.From)
		if before, after = b.Series.Before(at), b.Series.After(at); b.Legacy && (len(before) == 0 || len(after) == 0) {
			return
		}
	}
	for b.stopped = !b.Output.Expect(n); n > 0 && !b.stopped; n, start = n-1, b.next(start) {
		for i := range b.states {
			if s := &b.states[i]; s.Kind == TWA {
				low, high := b.bounds(start)
				b.emit(start, emptyMean(low, high, before, after))
			} else {
				b.emit(start, b.emptyResult(i, start))
			}
		}
	}
}

func (b *Bucketer) emit(start int64, value float64) {
	b.stopped = b.stopped || !b.Output.Add(Sample{Time: max(start, 0) + b.Offset, Value: value})
}
