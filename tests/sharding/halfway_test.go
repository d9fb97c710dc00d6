//go:build integration

package sharding

import (
	"fmt"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/tier"
)

func TestNewGroupNeedsTheArchive(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s := proc.ShardedOf(t, proc.StartCluster(t, 1, "--backup-to", dir))
	home, g2 := s.Home.Leader(), s.StartGroup("g2", 1).Leader()
	awaitReply(t, home, "--backup-to", "RAFT.GROUP", "ADD", "g2", g2.Raft)
	g2.Kill()
	g2.Start("--backup-to", dir).WaitReady(proc.Timeout)
	s.Admin("RAFT.GROUP", "ADD", "g2", g2.Raft)
}

// Each change stops halfway, because its target runs out of memory or dies. The command line reports that, and a
// cancellation names the finished moves.
func TestChangesFailHalfway(t *testing.T) {
	t.Parallel()
	for _, tt := range tier.Sample(4, []struct {
		name, prepare, change, source string
		dies                          bool
	}{
		{"add", "", "add g2 ADDR", "home", true},
		{"remove", "add g2 ADDR", "remove g2", "g2", false},
		{"move", "add g2 ADDR", "move 0 16383 g2", "home", false},
		{"unpin", "add g2 ADDR,move 0 16383 home", "move 0 16383 *", "home", true},
	}) {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			s := proc.ShardedOf(t, proc.StartCluster(t, 1))
			home, g2 := operator{t, s.Home.Leader()}, s.StartGroup("g2", 1).Leader()
			line := func(text string) string { return "group " + strings.Replace(text, "ADDR", g2.Raft, 1) }
			for step := range strings.SplitSeq(tt.prepare, ",") {
				home.run(line(step), 0, "")
			}
			// Empty slots move at any rate, and the first with data takes until the test ends.
			client, value := s.Client(), strings.Repeat("v", 128<<10)
			var keys []string
			for i := range 16 {
				keys = append(keys, fmt.Sprint("{foo}", i), fmt.Sprint("{bar}", i))
			}
			for _, key := range keys {
				proc.Must(t, client.Set(ctx, key, value, 0).Err())
			}
			s.Admin("CONFIG", "SET", "move-rate", "1kb")
			moved := "Moved from " + tt.source + ": slots "
			home.run(line(tt.change+" --wait 1s"), 1, moved, "raftkv group cancel")
			home.run("group list", 0, "of about 2")

			cause := "does not have the memory"
			if tt.dies {
				cause = "A change to the groups is waiting for it"
				g2.Kill()
			} else {
				s.Admin("CONFIG", "SET", "maxmemory", "3mb")
			}
			_, _ = home.node.Do("CONFIG", "SET", "move-rate", "32mb") // a dead group does not confirm it
			if text := home.run("status", anyExitCode, cause, moved, "raftkv group cancel"); strings.Contains(text, "HEALTHY") {
				t.Error(text)
			}
			home.run("group cancel --wait 20s", 0, "Canceled", moved)
			if tt.dies {
				g2.Start().WaitReady(proc.Timeout)
			}
			if groups := s.WaitBalanced(); len(groups) != 2 || groups[0].Slots%8192 == 0 {
				t.Errorf("got %+v, want the finished moves to stay", groups)
			}
			for _, key := range keys {
				if got, err := client.Get(ctx, key).Result(); got != value {
					t.Errorf("GET %s: got %d bytes, %v", key, len(got), err)
				}
			}
		})
	}
}
