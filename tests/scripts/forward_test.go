//go:build integration

package scripts

import (
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/internal/script"
)

// throughFollower is threeNodes with clients that ignore redirects and stay connected to one
// follower.
type throughFollower struct {
	*threeNodes
	node *proc.Node
}

func (f *throughFollower) open() (client, error) { return f.Dial("a") }

func (f *throughFollower) Dial(string) (*script.Conn, error) { return script.Dial("tcp", f.node.RESP) }

func (f *throughFollower) between(t *testing.T, st *script.Step) {
	if what, due := f.faults[f.step]; due && what == kill && f.leader == f.node {
		f.faults[f.step] = transfer
	}
	f.threeNodes.between(t, st)
}

// leaderChanged returns false, because leader changes must be invisible to these clients.
func (f *throughFollower) leaderChanged(string) bool { return false }

// TestThroughFollower runs the scripts on a forwarding follower, except scripts that query the
// cluster.
func TestThroughFollower(t *testing.T) {
	t.Parallel()
	c := &threeNodes{cluster: startThreeNodes(t, "--follower-mode", "forward")}
	for _, s := range clusterCorpus(t, 1) {
		if s.Has("cluster") {
			continue
		}
		t.Run(s.Path, func(t *testing.T) {
			c.find()
			c.plan(s)
			run(t, &throughFollower{c, c.cluster.Follower()}, s)
		})
		c.restartKilled()
	}
}
