package index

import (
	"testing"

	"github.com/raftkv/raftkv/server/search/query"
)

// Short ranges are walked, and long ones are counted by rank.
func TestNumberTreeCount(t *testing.T) {
	tree := newNumberTree()
	for i := range 2 * maxWalkedCount {
		tree.Set(numberEntry{key: float64(i), doc: uint32(i)})
	}
	for _, n := range []int{0, 1, maxWalkedCount, maxWalkedCount + 1, maxWalkedCount + 2} {
		if got := tree.count(query.Range{Min: 5, ExcludeMin: true, Max: float64(5 + n)}); got != n {
			t.Errorf("count of (5, %d] = %d, want %d", 5+n, got, n)
		}
	}
}
