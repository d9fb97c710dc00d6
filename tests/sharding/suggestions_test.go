//go:build integration

package sharding

import (
	"fmt"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// Unlike an index, a suggestion dictionary belongs to the group that has its slot.
func testSuggestionsAreOrdinaryKeys(t *testing.T, s *proc.Sharded) {
	client := s.Client()
	for _, key := range []string{"a", "b"} { // b is in the lower slots
		owner, err := client.MasterForKey(ctx, key)
		proc.Must(t, err)
		conn := owner.Conn()
		defer conn.Close()
		for _, step := range []struct {
			args []any
			want string
		}{
			{[]any{"FT.SUGADD", key, "raft", 1}, "1"},
			{[]any{"EVAL", "return redis.call('FT.SUGADD', KEYS[1], 'rafter', 1)", 1, key}, "2"},
			{[]any{"MULTI"}, "OK"},
			{[]any{"FT.SUGADD", key, "river", 1}, "QUEUED"},
			{[]any{"EXEC"}, "[3]"},
			{[]any{"FT.SUGDEL", key, "raft"}, "1"},
			{[]any{"FT.SUGGET", key, "ra"}, "[rafter]"},
		} {
			if got, err := conn.Do(ctx, step.args...).Result(); fmt.Sprint(got) != step.want {
				t.Errorf("%v: got %v, %v, want %s", step.args, got, err, step.want)
			}
		}
	}
}
