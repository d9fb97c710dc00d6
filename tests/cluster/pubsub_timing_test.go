//go:build timing

package cluster

import (
	"fmt"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// A node that stalls for 1.5 s while leadership moves misses no message. A busy machine would stretch
// the stall past the 2 s that nodes wait.
func TestMessagesOutlastAStall(t *testing.T) {
	c := proc.StartCluster(t, 5, strict.network())
	for i, move := range []func(leader, follower *proc.Node) (stalled *proc.Node){
		func(leader, _ *proc.Node) *proc.Node { // the others elect a new leader
			leader.Signal(syscall.SIGSTOP)
			return leader
		},
		func(leader, follower *proc.Node) *proc.Node {
			next := slices.IndexFunc(c.Nodes, func(n *proc.Node) bool { return n != leader && n != follower })
			follower.Signal(syscall.SIGSTOP)
			leader.MustDo("RAFT.TRANSFER", c.Nodes[next].ID)
			return follower
		},
		func(leader, follower *proc.Node) *proc.Node {
			follower.Signal(syscall.SIGSTOP)
			leader.Signal(syscall.SIGTERM)
			return follower
		},
	} {
		leader, follower := c.Leader(), c.Follower()
		stay := proc.ClusterOf(t, slices.DeleteFunc(slices.Clone(c.Nodes), func(n *proc.Node) bool { return n == leader })...)
		channel := fmt.Sprint("news", i)
		listeners := listenEverywhere(t, stay, channel)
		p := publish(stay, channel)
		p.more(t)
		stalled := move(leader, follower)
		time.Sleep(1500 * time.Millisecond)
		stalled.Signal(syscall.SIGCONT)
		p.more(t)
		p.wantAllDelivered(t, listeners)
	}
}
