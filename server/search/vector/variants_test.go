package vector

import (
	"bytes"
	"testing"

	"github.com/raftkv/raftkv/fsm/search/schema"
)

func TestVamanaScansUntilItsThreshold(t *testing.T) {
	f := newFixture(t, Config{
		Algorithm: schema.Vamana, Dim: 40, M: 2, EFConstruction: 4, EFRuntime: 10, Vamana: schema.VamanaOptions{TrainingThreshold: graphSize},
	})
	f.fill(graphSize - 1)
	f.settle()
	f.wantRecall("below the threshold", 1, nil)
	f.put(graphSize, f.random(1))
	f.settle()
	if got := f.recall(nil); got == 1 {
		t.Error("recall = 1 at the threshold, so the sparse graph is not in use")
	}
}

func TestIntegerElements(t *testing.T) {
	const dim = 37
	for kind, highest := range map[schema.ElementType]float64{schema.Int8: -1, schema.Uint8: 255} {
		c := Config{Type: kind, Dim: dim}
		got, err := c.Distance(bytes.Repeat(c.AppendElement(nil, highest), dim), bytes.Repeat([]byte{2}, dim))
		if want := dim * (highest - 2) * (highest - 2); got != want || err != nil {
			t.Errorf("%v: got %v, %v, want %v", kind, got, err, want)
		}
		if !c.Accepts(highest) || c.Accepts(0.5) || c.Accepts(256) || c.Accepts(-129) {
			t.Errorf("%v accepts the wrong numbers", kind)
		}
	}
}
