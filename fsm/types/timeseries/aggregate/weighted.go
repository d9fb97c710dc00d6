package aggregate

import "math"

// The time-weighted average is the area under the straight lines between samples, divided by the time that they cover.
// The samples next to a bucket extend the lines to its edges. The methods in this file do nothing for other aggregators.

// span holds the times of a time-weighted average. Entry, first and previous refer to the order in which samples arrive.
type span struct {
	entry, exit uint64 // the bucket's edges
	first, last uint64 // the part that the area covers
	previous    uint64 // the time of the last value
	reverse     bool
}

// Bound sets the edges of the bucket.
func (s *State) Bound(low, high uint64) {
	if s.span.entry, s.span.exit = low, high; s.span.reverse {
		s.span.entry, s.span.exit = high, low
	}
}

// Precede supplies the sample that arrived last before the bucket.
func (s *State) Precede(p Sample) {
	if s.Kind == TWA {
		s.span.previous, s.y, s.flag = uint64(p.Time), p.Value, false
	}
}

// Follow supplies the sample that arrives first after the bucket.
func (s *State) Follow(p Sample) {
	if s.Kind != TWA {
		return
	}
	early, late := s.lineTo(p)
	edge := Sample{Time: int64(s.span.exit), Value: interpolate(early, late, s.span.exit)}
	if s.span.last = s.span.exit; s.span.reverse {
		s.x += area(edge, late)
	} else {
		s.x += area(early, edge)
	}
}

// Advance begins the bucket after the one that s holds, whose last sample then precedes it.
func (s *State) Advance() {
	last, used := s.lastSample(), s.Used
	if s.Reset(); used && !math.IsNaN(last.Value) {
		s.Precede(last)
	}
}

func (s *State) lastSample() Sample { return Sample{Time: int64(s.span.previous), Value: s.y} }

// lineTo returns the last sample and p, in ascending order.
func (s *State) lineTo(p Sample) (early, late Sample) {
	if s.span.reverse {
		return p, s.lastSample()
	}
	return s.lastSample(), p
}

func (s *State) addArea(p Sample) {
	switch early, late := s.lineTo(p); {
	case s.n > 0:
		s.x += area(early, late)
	case s.flag:
		s.span.first = uint64(p.Time)
	default:
		edge := Sample{Time: int64(s.span.entry), Value: interpolate(early, late, s.span.entry)}
		if s.span.first = s.span.entry; s.span.reverse {
			s.x += area(early, edge)
		} else {
			s.x += area(edge, late)
		}
	}
	s.span.last, s.span.previous, s.y, s.n = uint64(p.Time), uint64(p.Time), p.Value, s.n+1
}

func (s *State) weightedMean() float64 {
	if s.span.first == s.span.last {
		return s.y
	}
	return s.x / math.Abs(float64(int64(s.span.last-s.span.first)))
}

func area(early, late Sample) float64 {
	return float64(float64((early.Value+late.Value)*float64(uint64(late.Time-early.Time))) / 2)
}

// interpolate returns the value at a time on the line through two samples.
func interpolate(early, late Sample, at uint64) float64 {
	return early.Value + float64(int64(at)-early.Time)*(late.Value-early.Value)/float64(late.Time-early.Time)
}

// emptyMean returns the average of a bucket without samples, from the nearest two on each side. Beyond the last or first
// sample, its value lasts for half of the distance to its neighbor.
func emptyMean(low, high uint64, before, after []Sample) float64 {
	switch {
	case len(before) > 0 && len(after) > 0:
		return (interpolate(before[0], after[0], low) + interpolate(before[0], after[0], high)) / 2
	case len(after) > 1 && high+uint64(after[1].Time-after[0].Time)/2 > uint64(after[0].Time):
		return after[0].Value
	case len(before) > 1 && uint64(before[0].Time)+uint64(before[0].Time-before[1].Time)/2 > low:
		return before[0].Value
	}
	return math.NaN()
}
