//go:build integration

package sharding

import (
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

func TestSpellCheckCoversAllGroups(t *testing.T) {
	t.Parallel()
	s := proc.StartSharded(t, 1, 1)
	g2 := s.Add("g2", 1).Leader()
	s.WaitBalanced()
	g2.MustDo("FT.CREATE", "i", "SCHEMA", "t", "TEXT")
	g2.MustDo("FT.DICTADD", "d", "goat")
	for key, word := range map[string]string{"a": "boat", "b": "boat", "c": "boat", "d": "coat"} { // b and c are in the lower slots
		if err := s.Client().HSet(t.Context(), key, "t", word).Err(); err != nil {
			t.Fatal(err)
		}
	}
	for _, n := range []*proc.Node{g2, s.Home.Leader()} {
		replyHas(t, n, "map[results:map[moat:[map[boat:0.75] map[coat:0.25] map[goat:0]]]]", "FT.SPELLCHECK", "i", "coat moat", "TERMS", "INCLUDE", "d")
	}
}
