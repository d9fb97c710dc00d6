//go:build integration

package typetest

import (
	"math/rand/v2"
	"testing"

	"github.com/raftkv/raftkv/fsm/internal/base/dict"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/types"
	"github.com/raftkv/raftkv/tests/support/tier"
)

// The types that can go cold conform with everything cold, and where only some nodes spill, at random times.
func TestEveryTypeWithTiering(t *testing.T) {
	defer func(all []int) { tiering, sizes = nil, all }(sizes)
	for _, row := range types.Table().Rows() {
		switch {
		case row.New != nil && isPaged(row.New(new(dict.Workspace))):
			sizes = []int{1, 20, tier.Size(600, 10_000)}
		case row.Spills:
			sizes = []int{1, 20, tier.Size(150, 10_000)}
		default:
			continue
		}
		for name, random := range map[string]*rand.Rand{"everything cold": nil, "cold at random": rand.New(rand.NewPCG(1, 2))} {
			t.Run(row.Name+", "+name, func(t *testing.T) {
				tiering = &tieringMode{random: random}
				if conforms(t, types.Table(), row, samples[row.Name]); !tiering.spilled && tiering.checked {
					t.Error("nothing went cold")
				}
			})
		}
	}
}

func isPaged(c keyspace.Collection) bool {
	_, is := c.(keyspace.Paged)
	return is
}
