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

// A node that stalls for 1.5 s misses no message, even while leadership moves. A busy machine would
// stretch the stall past the 2 s that nodes wait.
func TestMessagesOutlastAStall(t *testing.T) {
	c := proc.StartCluster(t, 5, proc.ShortTimeouts...)
	var stalled *proc.Node
	for i, move := range []func(leader, follower *proc.Node) (stalled *proc.Node){
		func(_, follower *proc.Node) *proc.Node {
			time.Sleep(1800 * time.Millisecond) // an idle leader's last poll may now be old
			follower.Signal(syscall.SIGSTOP)
			return follower
		},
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
		leader := c.Leader()
		// Two stalls in a row would count as one.
		follower := c.Nodes[slices.IndexFunc(c.Nodes, func(n *proc.Node) bool { return n != leader && n != stalled })]
		stay := proc.ClusterOf(t, slices.DeleteFunc(slices.Clone(c.Nodes), func(n *proc.Node) bool { return n == leader })...)
		channel := fmt.Sprint("news", i)
		listeners := listenEverywhere(t, stay, channel)
		p := publish(stay, channel)
		p.more(t)
		stalled = move(leader, follower)
		time.Sleep(1500 * time.Millisecond)
		stalled.Signal(syscall.SIGCONT)
		p.more(t)
		p.wantAllDelivered(t, listeners)
	}
}
