//go:build integration

package sharding

import (
	"fmt"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

func TestGroupCommands(t *testing.T) {
	t.Parallel()
	home := proc.StartCluster(t, 1)
	refused := func(line, want string) {
		t.Helper()
		var args []any
		for word := range strings.FieldsSeq(line) {
			args = append(args, word)
		}
		if _, err := home.Leader().Do(args...); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want an error with %q", line, err, want)
		}
	}
	other := proc.StartCluster(t, 1).Nodes[0]
	refused("RAFT.GROUP ADD g2 "+other.Raft, "CONFIG SET cross-slot refuse")
	s := proc.ShardedOf(t, home)
	wantRanges := func(want string) {
		t.Helper()
		got := ""
		for _, g := range s.WaitBalanced() {
			got += fmt.Sprintf("%s[%s]", g.Name, g.Ranges)
		}
		if got != want {
			t.Fatalf("got %s, want %s", got, want)
		}
	}
	refused("RAFT.GROUP ADD g2 "+other.Raft, "--group g2")
	refused("RAFT.GROUP ADD G_2 "+other.Raft, "invalid group name")
	refused("RAFT.GROUP ADD home "+other.Raft, "choose another name")
	refused("RAFT.GROUP ADD g2 nowhere", "host:port")
	refused("RAFT.GROUP REMOVE home", "only one group")

	g2 := proc.NewNode(t, "node1", "--group", "g2", "--home", home.Nodes[0].Raft).Start()
	proc.Eventually(t, proc.Timeout, "g2 to add itself", func() error {
		if groups, err := home.Leader().Groups(); len(groups) != 2 {
			return fmt.Errorf("got %v, %v", groups, err)
		}
		return nil
	})
	wantRanges("g2[8192-16383]home[0-8191]")
	refused("CONFIG SET cross-slot allow", "several groups")
	refused("RAFT.GROUP MOVE 0 16384 g2", "out of range slot")
	refused("RAFT.GROUP MOVE 0 1 g3", "no such group")
	refused("RAFT.GROUP MOVE 0 1 g2 NOW", "syntax error")
	g2.MustDo("RAFT.GROUP", "MOVE", 7, 7, "g2")
	wantRanges("g2[7 8192-16383]home[0-6 8-8191]")

	g2.MustDo("RAFT.GROUP", "REMOVE", "g2")
	wantRanges("home[0-16383]")
	refused("RAFT.GROUP ADD g2 "+g2.Raft, "was removed")
	s.Admin("CONFIG", "SET", "cross-slot", "allow")
}
