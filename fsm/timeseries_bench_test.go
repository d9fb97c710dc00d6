package fsm

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/raftkv/raftkv/fsm/entry"
)

func BenchmarkSeriesRange(b *testing.B) {
	r := newRig(b)
	r.do("TS.CREATE k")
	r.addSamples("k", 1_000_000, func(int) float64 { return rand.Float64() })
	for b.Loop() {
		r.reads("TS.RANGE k - + AGGREGATION avg 10000000")
	}
}

func BenchmarkSeriesMAdd(b *testing.B) {
	r, keys := newRig(b), make([][]byte, 100_000)
	for i := range keys {
		keys[i] = fmt.Appendf(nil, "series:%012d", i)
		r.do(fmt.Sprintf("TS.ADD %s 1 1 DUPLICATE_POLICY LAST LABELS group %d", keys[i], i%1000))
	}
	args := words("TS.MADD")
	for range 10 {
		args = append(args, words("key * 1.5")...)
	}
	for b.Loop() {
		for i := 1; i < len(args); i += 3 {
			args[i] = keys[rand.IntN(len(keys))]
		}
		r.now++
		r.apply(entry.Proposal{Commands: []entry.Command{{Args: args}}})
	}
}
