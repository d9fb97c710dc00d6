package hll

import (
	"bytes"
	"fmt"
	"math/rand"
	"testing"
	"time"

	"github.com/raftkv/raftkv/tests/support/cputime"
	"github.com/raftkv/raftkv/tests/support/tier"
)

const sparseMax = 3000

// model is the reference: one byte for each register.
type model struct{ ranks [registers]uint8 }

func (u *model) Count() uint64 {
	var counts [64]int
	for _, rank := range u.ranks {
		counts[rank]++
	}
	return estimate(&counts)
}

func (u *model) merge(b []byte) {
	b, _ = ToDense(b)
	for i := range u.ranks {
		u.ranks[i] = max(u.ranks[i], getDense(b[header:], i))
	}
}

// add updates the reference registers and reports whether they changed.
func (u *model) add(element []byte) bool {
	register, rank := Place(element)
	changed := u.ranks[register] < rank
	u.ranks[register] = max(u.ranks[register], rank)
	return changed
}

func element(r *rand.Rand, among int) []byte { return fmt.Appendf(nil, "element:%d", r.Intn(among)) }

func check(t *testing.T, b []byte, want *model) {
	t.Helper()
	got, err := Registers(b)
	if err != nil || !bytes.Equal(got, want.ranks[:]) {
		t.Fatalf("%v, its registers are not what was added", err)
	}
	Stale(b)
	if n, err := Count(b); err != nil || n != want.Count() {
		t.Fatalf("Count = %d, %v, want %d", n, err, want.Count())
	}
	if !Valid(b, len(b)) || !Dense(b) && len(b) > sparseMax {
		t.Fatalf("%d bytes, dense: %v", len(b), Dense(b))
	}
}

// TestAgainstModel compares a sparse-then-dense HyperLogLog, and a dense one updated by patches,
// with an array of registers.
func TestAgainstModel(t *testing.T) {
	r := rand.New(rand.NewSource(1))
	for _, among := range []int{1, 10, 500, 3000, 100_000} {
		var want model
		b := New()
		wide, _ := ToDense(New())
		for i := range min(among*2, 8000) {
			e := element(r, among)
			before := len(b)
			raised := want.add(e)
			var changed bool
			var err error
			if b, changed, err = Add(b, e, sparseMax); err != nil || changed != raised {
				t.Fatalf("Add: %v, %v, want %v", changed, err, raised)
			}
			if !Dense(b) && len(b) > before+MaxSparseGrowth {
				t.Fatalf("it grew from %d to %d bytes", before, len(b))
			}
			p, ok := Raise(wide, e)
			if ok != raised {
				t.Fatalf("Raise: %v, want %v", ok, raised)
			}
			if ok {
				copy(wide[p.Offset:], p.Bytes)
				p = Invalidate(wide)
				copy(wide[p.Offset:], p.Bytes)
			}
			if i%500 == 0 {
				check(t, b, &want)
			}
		}
		check(t, b, &want)
		check(t, wide, &want)
		if made, _ := ToDense(b); !bytes.Equal(made, wide) {
			t.Fatal("the sparse one, made dense, is not the dense one")
		}
	}
}

// Merging a union into a sparse HyperLogLog equals adding its elements one by one.
func TestInto(t *testing.T) {
	r := rand.New(rand.NewSource(2))
	for _, among := range []int{1, 5, 100, 700, 1500, 5000} {
		for range tier.Size(5, 20) {
			var u Union
			var all model
			b := New()
			for range r.Intn(among) + 1 {
				b, _, _ = Add(b, element(r, among), sparseMax)
			}
			other := New()
			for range r.Intn(among) + 1 {
				e := element(r, among)
				other, _, _ = Add(other, e, sparseMax)
			}
			for _, one := range [][]byte{b, other} {
				if err := u.Merge(one); err != nil {
					t.Fatal(err)
				}
				all.merge(one)
			}
			if u.Count() != all.Count() {
				t.Fatalf("Count = %d, want %d", u.Count(), all.Count())
			}
			want := bytes.Clone(b)
			if u.dense {
				want, _ = ToDense(want)
			}
			for register, rank := range all.ranks {
				if rank > 0 && Dense(want) {
					setDense(want[header:], register, rank)
				} else if rank > 0 {
					want, _, _ = setSparse(want, register, rank, sparseMax) // without resuming
				}
			}
			Stale(want)
			got, err := u.Into(b, sparseMax)
			if err != nil || !bytes.Equal(got, want) {
				t.Fatalf("%v: %d bytes, want %d", err, len(got), len(want))
			}
			check(t, got, &all)
		}
	}
}

// Any bytes are dense registers, so every pair of ranks meets at every position of a block.
func TestMergeDense(t *testing.T) {
	r := rand.New(rand.NewSource(3))
	for range 100 {
		var u Union
		var want model
		for range 2 {
			b, _ := ToDense(New())
			r.Read(b[header:])
			if err := u.Merge(b); err != nil {
				t.Fatal(err)
			}
			want.merge(b)
		}
		got, err := u.Into(New(), sparseMax)
		if err != nil {
			t.Fatal(err)
		}
		check(t, got, &want)
	}
}

// A union of two inputs takes less time than merging one of them register by register.
func TestUnionSkipsSingleRegisters(t *testing.T) {
	r := rand.New(rand.NewSource(4))
	for _, tt := range []struct {
		elements int
		finish   func(u *Union, dest []byte)
	}{
		{20, func(u *Union, _ []byte) { u.Count() }},
		{20_000, func(u *Union, dest []byte) { _, _ = u.Into(dest, sparseMax) }},
	} {
		b := New()
		for range tt.elements {
			b, _, _ = Add(b, element(r, 1<<30), sparseMax)
		}
		wide, _ := ToDense(b)
		m, u := new(model), new(Union)
		dest := append(make([]byte, 0, DenseSize), b...)
		got, pass := minCPU(func() {
			*u = Union{}
			_, _ = u.Merge(b), u.Merge(b)
			tt.finish(u, dest)
		}), minCPU(func() { m.merge(wide) })
		if got > pass {
			t.Errorf("%d elements: the unions took %v, and the passes %v", tt.elements, got, pass)
		}
	}
}

// minCPU returns the CPU time of the fastest of several rounds of calls.
func minCPU(f func()) time.Duration {
	return cputime.Best(5, func() {
		for range 200 {
			f()
		}
	})
}

func TestSelfTest(t *testing.T) {
	if err := SelfTest(); err != nil {
		t.Error(err)
	}
}

// FuzzAnyString checks that arbitrary strings yield an error or registers that stay valid.
func FuzzAnyString(f *testing.F) {
	f.Add([]byte("\x7f\xff"), []byte("a"))
	f.Add([]byte("\x7f\xfe\x80"), []byte("a"))
	f.Add([]byte("\x7f"), []byte("a"))
	f.Add([]byte("\x7f\xfe\x81"), []byte("a"))
	f.Add([]byte("\x7f\xff\x00"), []byte("a"))
	f.Add([]byte("\x84\x3f\x7f\xbb"), []byte("abc"))
	f.Fuzz(func(t *testing.T, runs, e []byte) {
		b := append(New()[:header], runs...)
		if !Valid(b, len(b)) {
			t.Fatal("it is not valid")
		}
		before, err := Registers(b)
		if err2 := new(Union).Merge(b); (err == nil) != (err2 == nil) {
			t.Fatalf("%v, but Merge: %v", err, err2)
		}
		if text, err2 := Decode(b); (err == nil) != (err2 == nil) || err == nil && text == "" {
			t.Fatalf("%v, decoded %q, %v", err, text, err2)
		}
		sum, changed, err2 := Add(bytes.Clone(b), e, sparseMax)
		if err != nil || err2 != nil {
			return // the corruption may lie after this register
		}
		var want model
		copy(want.ranks[:], before)
		if want.add(e) != changed {
			t.Fatalf("Add: %v", changed)
		}
		after, err := Registers(sum)
		if err != nil || !bytes.Equal(after, want.ranks[:]) {
			t.Fatalf("%v: other registers came out", err)
		}
		if n, err := Count(sum); err != nil || n != want.Count() && changed {
			t.Fatalf("Count = %d, %v", n, err)
		}
		var u Union
		if err := u.Merge(b); err != nil {
			t.Fatal(err)
		}
		if _, err := u.Into(New(), sparseMax); err != nil {
			t.Fatal(err)
		}
	})
}

func BenchmarkAdd(b *testing.B) {
	for _, elements := range []int{100, 1_000, 1_000_000} {
		b.Run(fmt.Sprint(elements), func(b *testing.B) {
			r := rand.New(rand.NewSource(1))
			s := New()
			for range elements {
				s, _, _ = Add(s, element(r, elements), sparseMax)
			}
			e := make([][]byte, 1000)
			for i := range e {
				e[i] = element(r, elements)
			}
			b.ResetTimer()
			for i := range b.N {
				s, _, _ = Add(s, e[i%len(e)], sparseMax)
			}
		})
	}
}

func BenchmarkCount(b *testing.B) {
	for _, elements := range []int{100, 1_000, 1_000_000} {
		r := rand.New(rand.NewSource(1))
		s := New()
		for range elements {
			s, _, _ = Add(s, element(r, elements), sparseMax)
		}
		b.Run(fmt.Sprint(elements), func(b *testing.B) {
			for range b.N {
				_, _ = Count(s)
			}
		})
		b.Run(fmt.Sprint("two of ", elements), func(b *testing.B) {
			for range b.N {
				var u Union
				_ = u.Merge(s)
				_ = u.Merge(s)
				u.Count()
			}
		})
	}
}
