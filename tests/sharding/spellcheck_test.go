//go:build integration

package sharding

import (
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

func testSpellCheckCoversAllGroups(t *testing.T, s *proc.Sharded) {
	g2 := s.Groups["g2"].Leader()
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
