//go:build nightly

package sharding

import (
	"fmt"
	"testing"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/tests/internal/proc"
)

// Clients have all of maxmemory, whether their group holds a part of a move that is then canceled, or the copy of
// a finished one.
func TestMovesTakeNoMemoryFromClients(t *testing.T) {
	t.Parallel()
	const maxMemory, own = 4 << 20, 4<<20 - 100_000
	for _, policy := range []string{"noeviction", "allkeys-lru"} {
		t.Run(policy, func(t *testing.T) {
			s := proc.StartSharded(t, 2, 1, "--maxmemory", fmt.Sprint(maxMemory), "--maxmemory-policy", policy)
			source, target, slot := s.Home.Leader(), s.Groups["g2"].Leader(), resp.Slot(largeKey)
			fill := func(n *proc.Node, tag string) {
				n.MustDo("SETRANGE", tag+"large", own, "x")
				n.MustDo("SET", tag+"small", "x")
				if got := n.MustDo("DBSIZE"); got != int64(2) {
					t.Fatalf("got %v keys, want 2", got)
				}
			}
			runPages(t, source, 2, keysOfPage("MSET", largeKey+"%d", "%01000d"))
			s.Admin("CONFIG", "SET", "move-rate", 1) // one payload, and no more
			s.Admin("RAFT.GROUP", "MOVE", slot, slot, "g2")
			awaitData(t, target, 200_000, 400_000)
			fill(target, "{foo}")
			s.Move(slot, slot, "home")
			replyHas(t, target, "2", "DEL", "{foo}large", "{foo}small")
			awaitData(t, target, 0, 0)

			s.Admin("CONFIG", "SET", "move-rate", "32mb")
			s.Move(slot, slot, "g2")
			replyHas(t, target, "1000", "DBSIZE")
			fill(source, "{bar}")
		})
	}
}
