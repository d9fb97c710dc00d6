package gorilla

import (
	"encoding/binary"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
)

func decodeAll(c Chunk) (samples []Sample, ok bool) {
	d := NewDecoder(c)
	var buf [7]Sample
	for part := d.Read(buf[:]); len(part) > 0; part = d.Read(buf[:]) {
		samples = append(samples, part...)
	}
	return samples, d.Done()
}

func sameSamples(a, b []Sample) bool {
	return slices.EqualFunc(a, b, func(x, y Sample) bool { return x.Time == y.Time && Bits(x.Value) == Bits(y.Value) })
}

func encodeAll(samples []Sample) (e Encoder) {
	for _, s := range samples {
		e.Append(s, math.MaxInt32)
	}
	return e
}

// randomSamples uses every width of both codes.
func randomSamples(rng *rand.Rand, n int) (samples []Sample) {
	s, step := Sample{Time: rng.Int64N(1 << 41)}, int64(1)
	for range n {
		switch rng.IntN(6) {
		case 0:
			step = 1 + rng.Int64N(1<<rng.IntN(50))
		case 1:
			s.Value = math.Float64frombits(rng.Uint64())
		case 2:
			s.Value = math.Float64frombits(math.Float64bits(s.Value) ^ 1<<rng.IntN(64))
		case 3:
			s.Value = float64(rng.IntN(100))
		}
		s.Time += step
		samples = append(samples, s)
	}
	return samples
}

func TestRoundTrip(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	for range 500 {
		want := randomSamples(rng, 1+rng.IntN(200))
		half := encodeAll(want[:1+rng.IntN(len(want))])
		stored, _ := Parse(half.First, half.AppendTo(nil))
		e := Reopen(stored)
		for _, s := range want[half.Count:] {
			e.Append(s, math.MaxInt32)
		}
		if got, ok := decodeAll(e.Chunk); !ok || !sameSamples(got, want) {
			t.Fatalf("got %v, %v; want %v", got, ok, want)
		}
		if whole := encodeAll(want); !slices.Equal(e.AppendTo(nil), whole.AppendTo(nil)) {
			t.Fatalf("reopening changes the encoding of %v", want)
		}
	}
}

func TestAppendKeepsItsLimitAndEarlierCopies(t *testing.T) {
	const limit = 100
	samples := randomSamples(rand.New(rand.NewPCG(3, 4)), 200)
	e := encodeAll(samples[:5])
	fork := e.Fork()
	fork.Append(Sample{Time: math.MaxInt64, Value: -1}, limit)
	for e.Append(samples[e.Count], limit) {
	}
	if got, ok := decodeAll(e.Chunk); !ok || !sameSamples(got, samples[:e.Count]) || e.StreamLen() > limit {
		t.Errorf("got %v in %d bytes", got, e.StreamLen())
	}
	if got, ok := decodeAll(fork.Chunk); !ok || !sameSamples(got, append(samples[:5:5], Sample{math.MaxInt64, -1})) {
		t.Errorf("the fork has %v", got)
	}
}

// A chunk is refused, or holds ascending samples that survive another encoding.
func FuzzDecoder(f *testing.F) {
	rng := rand.New(rand.NewPCG(5, 6))
	for n := range 40 {
		e := encodeAll(randomSamples(rng, 1+n))
		data := e.AppendTo(nil)
		f.Add(e.First, slices.Clone(data))
		data[rng.IntN(len(data))] ^= 1 << rng.IntN(8)
		f.Add(e.First, data)
	}
	f.Add(int64(0), append(binary.AppendUvarint(nil, math.MaxInt64), make([]byte, 10)...))
	f.Fuzz(func(t *testing.T, first int64, data []byte) {
		c, ok := Parse(first, data)
		if !ok {
			return
		}
		samples, ok := decodeAll(c)
		if len(samples) > 1+4*len(data) {
			t.Fatalf("%d samples from %d bytes", len(samples), len(data))
		}
		if !ok {
			return
		}
		for i, s := range samples {
			if s.Time < 0 || i > 0 && s.Time <= samples[i-1].Time {
				t.Fatalf("out of order: %v", samples)
			}
		}
		if again, ok := decodeAll(encodeAll(samples).Chunk); !ok || !sameSamples(again, samples) {
			t.Fatalf("got %v, want %v", again, samples)
		}
		if e := Reopen(c); c.Last < math.MaxInt64 && e.Append(Sample{math.MaxInt64, 0.1}, math.MaxInt32) {
			if more, ok := decodeAll(e.Chunk); !ok || !sameSamples(more, append(samples, Sample{math.MaxInt64, 0.1})) {
				t.Fatalf("after an append: got %v", more)
			}
		}
	})
}
