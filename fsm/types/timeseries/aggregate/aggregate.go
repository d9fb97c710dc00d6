// Package aggregate reduces samples to one value for each bucket of time, with the results of Redis. It does not know
// how samples are stored.
//
// Open buckets are replicated state, so every product is converted with float64, which forbids a fused multiply-add.
package aggregate

import (
	"math"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/fsm/types/timeseries/gorilla"
)

// Sample is a value at a time.
type Sample = gorilla.Sample

// Kind is an aggregator. Its number is stored in snapshots and RDB files.
type Kind uint8

// The aggregators.
const (
	Min Kind = iota + 1
	Max
	Sum
	Avg
	Count
	First
	Last
	Range
	StdP
	StdS
	VarP
	VarS
	TWA // the time-weighted average
	CountNaN
	CountAll
)

var names = [...]string{"", "min", "max", "sum", "avg", "count", "first", "last", "range", "std.p", "std.s", "var.p", "var.s", "twa", "countnan", "countall"}

// ParseKind looks up an aggregator by its name, in any case.
func ParseKind(name []byte) (k Kind, ok bool) {
	i := slices.IndexFunc(names[:], func(known string) bool { return len(known) == len(name) && strings.EqualFold(known, string(name)) })
	return Kind(i), i > 0
}

// String returns the name in lower case.
func (k Kind) String() string { return names[k] }

// Counts reports whether the result is a number of samples.
func (k Kind) Counts() bool { return k == Count || k == CountNaN || k == CountAll }

// Accepts reports whether a value takes part in the result.
func (k Kind) Accepts(value float64) bool {
	return k == CountAll || math.IsNaN(value) == (k == CountNaN)
}

// BucketStart returns the start of the bucket that contains a time. It is negative if the bucket begins before time 0.
func BucketStart(time, duration, align int64) int64 {
	offset := (time - align) % duration
	if offset < 0 {
		offset += duration
	}
	return time - offset
}

// State is an aggregator with the samples of one bucket so far.
type State struct {
	Kind Kind
	// Used is set once Add has accepted a sample.
	Used bool

	// The meaning of these fields depends on Kind:
	//
	//	                       x         y               n       flag
	//	Min, Max, Range        maximum   minimum
	//	Sum, Last, the counts  result
	//	First                  result                            no sample yet
	//	Avg                    sum       count                   x is the mean, because the sum has overflowed
	//	Std*, Var*             sum       sum of squares  count
	//	TWA                    area      last value      count   no sample precedes the bucket
	flag bool
	x, y float64
	n    uint64
	span span
}

// New returns the State of an empty bucket. reverse is set if samples arrive in descending order.
func New(k Kind, reverse bool) State {
	s := State{Kind: k, flag: k == First || k == TWA, span: span{reverse: reverse}}
	switch k {
	case Min, Max, Range:
		s.x, s.y = -math.MaxFloat64, math.MaxFloat64
	case Last:
		s.x = math.NaN()
	}
	return s
}

// Reset begins the next bucket. Last keeps its value for an empty bucket.
func (s *State) Reset() {
	if s.Used = false; s.Kind != Last {
		*s = New(s.Kind, s.span.reverse)
	}
}

// Add adds the samples that the aggregator accepts.
func (s *State) Add(samples []Sample) {
	for len(samples) > 0 {
		n := 0
		for n < len(samples) && s.Kind.Accepts(samples[n].Value) {
			n++
		}
		if n > 0 {
			s.AddAll(samples[:n])
			s.Used = true
		}
		samples = samples[min(n+1, len(samples)):]
	}
}

// AddAll adds at least one sample, without regard to Accepts, and does not set Used.
func (s *State) AddAll(samples []Sample) {
	x, y := s.x, s.y
	switch s.Kind {
	case Min, Max, Range:
		for _, p := range samples {
			if p.Value > x {
				x = p.Value
			}
			if p.Value < y {
				y = p.Value
			}
		}
	case Sum:
		for _, p := range samples {
			x += p.Value
		}
	case Avg:
		x, y = s.addToMean(samples)
	case Count, CountNaN, CountAll:
		x += float64(len(samples))
	case First:
		if s.flag {
			x, s.flag = samples[0].Value, false
		}
	case Last:
		x = samples[len(samples)-1].Value
	case TWA:
		for _, p := range samples {
			s.addArea(p)
		}
		return
	default:
		for _, p := range samples {
			x, y = x+p.Value, y+float64(p.Value*p.Value)
		}
		s.n += uint64(len(samples))
	}
	s.x, s.y = x, y
}

func (s *State) addToMean(samples []Sample) (x, count float64) {
	x, count = s.x, s.y
	for _, p := range samples {
		switch count++; {
		case s.flag:
			x = float64(x*((count-1)/count)) + p.Value/count
		case math.Abs(x) > math.MaxFloat64-math.Abs(p.Value) && (x < 0) == (p.Value < 0):
			x, s.flag = x/count+p.Value/count, true
		default:
			x += p.Value
		}
	}
	return x, count
}

// Result returns the value of a bucket that has samples.
func (s *State) Result() float64 {
	switch s.Kind {
	case Min:
		return s.y
	case Range:
		return s.x - s.y
	case Avg:
		if !s.flag {
			return s.x / s.y
		}
	case VarP, VarS:
		return s.variance(s.Kind == VarS)
	case StdP, StdS:
		return math.Sqrt(s.variance(s.Kind == StdS))
	case TWA:
		return s.weightedMean()
	}
	return s.x
}

// Undefined reports whether Result would divide by a count of zero.
func (s *State) Undefined() bool {
	switch s.Kind {
	case Avg:
		return s.y == 0
	case StdP, StdS, VarP, VarS:
		return s.n == 0
	}
	return false
}

// HasResult reports whether Result means something. Unlike Used, it also counts the samples of AddAll.
func (s *State) HasResult() bool {
	switch s.Kind {
	case Min, Max, Range: // in Redis's files, Min and Max have only their own extreme
		return s.Used || s.x > -math.MaxFloat64 || s.y < math.MaxFloat64
	case First:
		return !s.flag
	case Last:
		return !math.IsNaN(s.x)
	case TWA:
		return s.n > 0
	}
	return !s.Undefined()
}

// EmptyResult returns the value of a bucket without samples.
func (s *State) EmptyResult() float64 {
	switch {
	case s.Kind == Last:
		return s.x
	case s.Kind == Sum, s.Kind.Counts():
		return 0
	}
	return math.NaN()
}

func (s *State) variance(ofSample bool) float64 {
	if s.n == 0 || ofSample && s.n == 1 {
		return 0
	}
	n := float64(s.n)
	mean := s.x / n
	v := (s.y - float64(2*s.x)*s.x/n + float64(float64(mean*mean)*n)) / n
	if ofSample {
		return v * n / (n - 1)
	}
	return v
}

// A Codec reads or writes fields.
type Codec interface {
	Double(*float64)
	Uint(*uint64)
	Bool(*bool)
}

// Code passes the fields that s.Kind uses to c, apart from Used, in the order of Redis's RDB files.
func (s *State) Code(c Codec) {
	switch c.Double(&s.x); s.Kind {
	case Min, Max, Range:
		c.Double(&s.y)
	case First:
		c.Bool(&s.flag)
	case Avg:
		c.Double(&s.y)
		c.Bool(&s.flag)
	case StdP, StdS, VarP, VarS:
		c.Double(&s.y)
		c.Uint(&s.n)
	case TWA:
		c.Uint(&s.span.previous)
		c.Double(&s.y)
		for _, time := range [...]*uint64{&s.span.entry, &s.span.exit, &s.span.first, &s.span.last} {
			c.Uint(time)
		}
		c.Bool(&s.flag)
		c.Uint(&s.n)
		c.Bool(&s.span.reverse)
	}
}
