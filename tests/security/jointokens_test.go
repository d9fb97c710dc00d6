//go:build integration

package security

import (
	"fmt"
	"testing"
	"time"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

const byJoining = "joining"

// TestJoinTokens checks that joining requires a token once the first token exists. Each token
// admits one node through any member, even after a full restart.
func TestJoinTokens(t *testing.T) {
	t.Parallel()
	c := proc.StartCluster(t, 3)
	w := observe(t, c)
	follower := c.Follower()
	first := token(t, follower) // created on a follower, valid on all nodes
	for _, try := range []struct{ name, token, want string }{
		{"without a token", "", "a join token is needed"},
		{"with a guessed token", "raftkv-join-GUESSED", "unknown here, or was used already"},
	} {
		w.attack(t, byJoining, try.name, func(t *testing.T) (_, did string) {
			for _, at := range []*proc.Node{w.leader, follower} {
				did = refused(t, joiner(t, "node4", at.Raft, try.token), at.Raft, try.want)
			}
			return "raftkv --join, at the leader and at a follower", did
		})
	}
	w.leader.AwaitLog(t, "rejected a join request", "member=node4")

	n4 := joiner(t, "node4", follower.Raft, first).Start()
	c.Add(n4)
	c.WaitVoters(4)
	w = w.refresh(t)
	w.attack(t, byJoining, "with a used token", func(t *testing.T) (string, string) {
		return "the token of a node that is in, by a fresh node", refused(t, joiner(t, "node5", w.leader.Raft, first), "unknown here, or was used already")
	})

	// Expiry follows the log's clock, so the test has to wait for it.
	second := token(t, w.leader, 1)
	proc.Eventually(t, proc.Timeout, "the token expires", func() error {
		open := w.leader.MustDo("RAFT.TOKEN", "LIST").(map[any]any)["tokens"].([]any)
		expires := open[0].(map[any]any)["expires"].(int64)
		if time.Now().Unix() <= expires+1 {
			return fmt.Errorf("it expires %d", expires)
		}
		return nil
	})
	w.attack(t, byJoining, "with an expired token", func(t *testing.T) (string, string) {
		return "a token of one second, two seconds later", refused(t, joiner(t, "node5", w.leader.Raft, second), "has expired")
	})
	w.stop()

	// Tokens remain required and valid after a snapshot and a full restart.
	third := token(t, w.leader)
	for _, n := range c.Nodes {
		n.MustDo("RAFT.SNAPSHOT")
	}
	for _, n := range c.Nodes {
		n.Kill()
	}
	for _, n := range c.Nodes {
		n.Start() // node4's token is spent, but it is already a member
	}
	c.WaitVoters(4)
	leader := c.Leader()
	did := refused(t, joiner(t, "node5", leader.Raft, ""), "a join token is needed")
	table.Add(byJoining, "without a token, after a restart", "kill -9 of all nodes, then raftkv --join", did, "–", "–")
	n5 := joiner(t, "node5", leader.Raft, third).Start()
	c.Add(n5)
	c.WaitVoters(5)

	noSecrets(t, c, first, second, third)

	// An operator needs no token, and can turn tokens off.
	n6 := proc.NewNode(t, "node6").Start().WaitReady(proc.Timeout)
	leader.MustDo("RAFT.JOIN", "node6", n6.Raft)
	c.Add(n6)
	c.WaitVoters(6)
	leader.MustDo("RAFT.TOKEN", "OFF")
	n7 := joiner(t, "node7", leader.Raft, "").Start()
	c.Add(n7)
	c.WaitVoters(7)
}

// joinersWithToken checks that a node needs both the certificate and the token.
func (w *observer) joinersWithToken(t *testing.T, a, foreign authority) {
	secret := token(t, w.leader)
	const where = "joining, TLS"
	w.attack(t, where, "a good token and a foreign certificate", func(t *testing.T) (string, string) {
		outsider := joiner(t, "node4", w.leader.Raft, secret)
		outsider.Flags = append(outsider.Flags, foreign.flags("node4")...)
		outsider.Start()
		outsider.AwaitLog(t, "not admitted to a cluster yet", "is not accepted")
		outsider.Kill()
		return "raftkv --join", "does not let it in; the token stays unspent"
	})
	w.attack(t, where, "a good certificate and no token", func(t *testing.T) (string, string) {
		uninvited := joiner(t, "node4", w.leader.Raft, "")
		uninvited.Flags = append(uninvited.Flags, a.flags("node4")...)
		return "raftkv --join", refused(t, uninvited, "a join token is needed")
	})
	w.stop()
	n := a.node(t, "node4", "--join", w.leader.Raft, "--join-token", secret).Start()
	w.c.Add(n)
	w.c.WaitVoters(4)
}
