//go:build nightly

package sharding

import (
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/ports"
)

func TestGroupsReconnectAtNewAddresses(t *testing.T) {
	t.Parallel()
	s := proc.StartSharded(t, 3, 1)
	for _, g := range s.Groups {
		g.Nodes[0].Kill()
		g.Nodes[0].Raft = ports.Free(t)
	}
	home := s.Home.Nodes[0].Start()
	s.Groups["g2"].Nodes[0].Start("--home", home.Raft)
	s.Groups["g3"].Nodes[0].Start("--home", home.Raft)
	s.Admin("RAFT.GROUP", "REMOVE", "g3")
	if groups := s.WaitBalanced(); len(groups) != 2 {
		t.Errorf("got %+v, want two groups", groups)
	}
}
