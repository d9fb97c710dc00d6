//go:build integration

package typetest

import (
	"testing"

	"github.com/raftkv/raftkv/fsm/types"
	"github.com/raftkv/raftkv/tests/support/tier"
)

func TestEveryTypeWithManyMembers(t *testing.T) {
	defer func(all []int) { sizes = all }(sizes)
	sizes = []int{tier.Size(1000, 10_000)}
	for _, row := range types.Table().Rows() {
		t.Run(row.Name, func(t *testing.T) { conforms(t, types.Table(), row, samples[row.Name]) })
	}
}
