//go:build integration

package regions

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/tier"
)

// twoGroups is a sharded cluster in which each group has one voter and one learner. The keys b and bar start in
// home, and a and foo in g2.
type twoGroups struct {
	*proc.Sharded
	east, west map[string]*proc.Node // by group
}

func startTwoGroups(t *testing.T) *twoGroups {
	s := &twoGroups{proc.StartSharded(t, 2, 1), map[string]*proc.Node{}, map[string]*proc.Node{}}
	s.west["home"] = addLearners(t, s.Home, 1)[0]
	s.west["g2"] = addLearners(t, s.Groups["g2"], 1, "--group", "g2")[0]
	for name, keys := range map[string][]string{"home": {"b", "bar"}, "g2": {"a", "foo"}} {
		s.east[name] = s.Groups[name].Nodes[0]
		for _, key := range keys {
			awaitReply(t, s.east[name], "OK", "SET", key, "old")
		}
		s.Groups[name].WaitCaughtUp(s.west[name])
	}
	return s
}

func both(nodes map[string]*proc.Node) []*proc.Node { return []*proc.Node{nodes["home"], nodes["g2"]} }

func slotMap(t *testing.T, n *proc.Node) (ranges []string) {
	t.Helper()
	groups, err := n.Groups()
	proc.Must(t, err)
	for _, g := range groups {
		ranges = append(ranges, fmt.Sprint(g.Name, g.Status, g.Ranges))
	}
	return ranges
}

// A slot moves while one of the two learners is down, so their logs end on different sides of the move.
func TestPromoteAllGroups(t *testing.T) {
	t.Parallel()
	for _, behind := range tier.Size([]string{"g2"}, []string{"g2", "home"}) { // the target and the source
		t.Run(behind, func(t *testing.T) {
			t.Parallel()
			s := startTwoGroups(t)
			s.Admin("CONFIG", "SET", "move-retention", 0)
			s.west[behind].Kill()
			s.Move(resp.Slot("bar"), resp.Slot("bar"), "g2")
			for name, n := range s.west {
				if name != behind {
					s.Groups[name].WaitCaughtUp(n)
				}
			}
			want := slotMap(t, s.east["home"])
			signal(syscall.SIGSTOP, both(s.east)...)
			awaitRole(t, "learner", s.west[behind].Start())

			if behind == "g2" {
				wantTool(t, 1, "group g2 does not serve either", both(s.west)[:1], "promote", "--isolated")
			}
			wantTool(t, 0, "accepts writes", both(s.west), "promote", "--isolated", "--wait", "1m")
			if got := slotMap(t, s.west["home"]); !slices.Equal(got, want) {
				t.Errorf("got slots %v, want %v", got, want)
			}
			awaitReply(t, s.west["home"], "old", "GET", "b")
			wantReply(t, s.west["home"], "MOVED", "GET", "bar")
			for _, key := range []string{"a", "foo", "bar"} {
				awaitReply(t, s.west["g2"], "old", "SET", key, "new", "GET")
			}

			signal(syscall.SIGCONT, both(s.east)...)
			wantNoSlots(t, both(s.east))
			wantTool(t, 0, "Group g2: the voters are node1", both(s.east), "failback", "--wait", "1m")
			awaitReply(t, s.east["g2"], "new", "GET", "bar")
			awaitReply(t, s.east["home"], s.east["g2"].RESP, "GET", "bar")
		})
	}
}

func TestPromoteOneGroup(t *testing.T) {
	t.Parallel()
	for _, lost := range tier.Size([]string{"home"}, []string{"home", "g2"}) {
		keys := map[string][2]string{"home": {"b", "a"}, "g2": {"a", "b"}}[lost]
		t.Run(lost, func(t *testing.T) {
			t.Parallel()
			s := startTwoGroups(t)
			live := s.east[map[string]string{"home": "g2", "g2": "home"}[lost]]
			kill(s.east[lost])
			wantTool(t, 1, "the old quorum still answers", both(s.west), "promote", "--isolated")
			awaitRole(t, "learner", both(s.west)...)
			wantTool(t, 0, "accepts writes", []*proc.Node{s.west[lost]}, "promote", "--isolated", "--wait", "1m")
			awaitReply(t, s.west[lost], "old", "SET", keys[0], "new", "GET")
			awaitReply(t, live, s.west[lost].RESP, "GET", keys[0])
			awaitReply(t, live, "old", "GET", keys[1])
		})
	}
}

// The home group's learner has missed that there is a second group, and must not serve that group's slots.
func TestHomeMissedTheFirstAdd(t *testing.T) {
	t.Parallel()
	s := proc.StartSharded(t, 1, 1)
	home := addLearners(t, s.Home, 1)[0]
	s.Admin("SET", "foo", "old")
	s.Home.WaitCaughtUp(home)
	home.MustDo("RAFT.SNAPSHOT")
	home.Term()
	before := t.TempDir()
	proc.Must(t, os.CopyFS(before, os.DirFS(home.Dir)))
	s.Home.WaitCaughtUp(home.Start())
	g2 := s.Add("g2", 1)
	s.WaitBalanced()
	west := []*proc.Node{home, addLearners(t, g2, 1, "--group", "g2")[0]}
	kill(home, s.Home.Nodes[0], g2.Nodes[0])
	home.Dir = before
	awaitRole(t, "learner", home.Start())

	wantTool(t, 1, "--no-other-groups", west[:1], "promote", "--isolated")
	wantTool(t, 0, "accepts writes", west, "promote", "--isolated", "--wait", "1m")
	awaitReply(t, west[1], "old", "GET", "foo")
	wantReply(t, home, "MOVED", "GET", "foo")
}

// wantNoSlots checks that nodes retire, and then offer no slots.
func wantNoSlots(t *testing.T, nodes []*proc.Node) {
	t.Helper()
	awaitRole(t, "retired", nodes...)
	for _, n := range nodes {
		wantReply(t, n, "cluster_state:fail", "CLUSTER", "INFO")
		for _, args := range [][]any{{"CLUSTER", "SLOTS"}, {"GET", "a"}, {"GET", "b"}} {
			wantReply(t, n, "CLUSTERDOWN This node is retired", args...)
		}
		if nodes := n.MustDo("CLUSTER", "NODES").(string); strings.Contains(nodes, "master") {
			t.Errorf("got a master: %s", nodes)
		}
	}
}
