package stdlib

import (
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/support/tier"
)

// TestIndexOf compares with strings.Index on nearly periodic strings.
func TestIndexOf(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	flawed := func(s string, flaws int) string {
		b := []byte(s)
		for range flaws {
			b[r.IntN(len(b))] = "abc"[r.IntN(3)]
		}
		return string(b)
	}
	for range tier.Size(5000, 50_000) {
		size := 1 + r.IntN(1<<r.IntN(10))
		unit := flawed(strings.Repeat("a", size), r.IntN(size+1))
		s := flawed(strings.Repeat(unit, 1+1500/size), r.IntN(8))
		from := r.IntN(1000)
		p := flawed(s[from:from+shortNeedle+1+r.IntN(240)], r.IntN(2))
		if got, want := indexOf(s, p), strings.Index(s, p); got != want {
			t.Fatalf("%q in %q: got %d, want %d", p, s, got, want)
		}
	}
}
