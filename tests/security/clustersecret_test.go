//go:build integration

package security

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/raftkv/raftkv/cluster/datadir"
	clustersecret "github.com/raftkv/raftkv/cluster/secret"
	"github.com/raftkv/raftkv/cluster/transport"
	"github.com/raftkv/raftkv/tests/internal/proc"
)

// nodeWithPassword returns an unstarted node that has the password in its configuration.
func nodeWithPassword(t *testing.T, id string, flags ...string) *proc.Node {
	n := proc.NewNode(t, id, append([]string{"--requirepass", password}, flags...)...)
	n.Password = password
	return n
}

// wantRefused starts a learner with the given flags, and checks that it is refused and that leader does not list it.
func wantRefused(t *testing.T, leader *proc.Node, flags ...string) {
	t.Helper()
	n := proc.NewNode(t, "intruder", append(flags, "--join", leader.Raft, "--learner")...).Start()
	defer n.Kill()
	proc.Eventually(t, proc.Timeout, "the node is refused or admitted", func() error {
		if s, err := leader.Status(); err == nil && slices.ContainsFunc(s.Nodes, func(m proc.Member) bool { return m.ID == n.ID }) {
			t.Fatalf("a node with the flags %q was admitted", flags)
		}
		return n.Logged("not admitted", "requires a login")
	})
}

func TestJoiningNeedsAnAdministratorsLogin(t *testing.T) {
	t.Parallel()
	leader := nodeWithPassword(t, "node1").Start().WaitReady(proc.Timeout)
	wantRefused(t, leader) // before the node has started Raft
	leader.MustDo("SET", "k", "v")
	leader.MustDo("ACL", "SETUSER", "app", "on", ">app-password", "~*", "+@all", "-@admin")
	leader.MustDo("ACL", "SETUSER", "ops", "on", ">ops-password", "+raft.join")
	wantRefused(t, leader)
	wantRefused(t, leader, "--requirepass", "app-password")
	wantRefused(t, leader, "--join-token", "raftkv-join-GUESS")

	learner := func(id string, flags ...string) *proc.Node {
		return proc.NewNode(t, id, append(flags, "--join", leader.Raft, "--learner")...).Start()
	}
	acl := filepath.Join(t.TempDir(), "users.acl")
	proc.Must(t, os.WriteFile(acl, []byte("user default off\nuser ops on >ops-password +raft.join\n"), 0o600))
	for _, n := range []*proc.Node{
		learner("same", "--requirepass", password), learner("flag", "--join-password", "ops-password"), learner("file", "--aclfile", acl),
	} {
		n.WaitReady(proc.Timeout)
	}

	// The leader's configuration still has the old password, so it knows only the hash of the new one.
	leader.MustDo("CONFIG", "SET", "requirepass", "new")
	leader.SetPassword("new")
	wantRefused(t, leader, "--requirepass", password)
	for id, flags := range map[string][]string{"invited": {"--requirepass", "new"}, "open": nil} {
		n := proc.NewNode(t, id, flags...).Start().WaitReady(proc.Timeout)
		leader.MustDo("RAFT.JOIN", id, n.Raft, "LEARNER")
		n.SetPassword("new")
		proc.ClusterOf(t, leader).WaitCaughtUp(n)
	}
	for id, flags := range map[string][]string{"token": nil, "token-and-old-password": {"--requirepass", password}} {
		learner(id, append(flags, "--join-token", leader.MustDo("RAFT.TOKEN", "CREATE").(string))...).WaitReady(proc.Timeout)
	}
}

// A node with a password neither joins a cluster that lacks it, nor lets such a cluster take it over.
func TestEmptyNodeNeedsAProof(t *testing.T) {
	t.Parallel()
	other := proc.NewNode(t, "other").Start().WaitReady(proc.Timeout)
	n := nodeWithPassword(t, "node1").Start().WaitReady(proc.Timeout)
	if _, err := other.Do("RAFT.JOIN", n.ID, n.Raft); err == nil || !strings.Contains(err.Error(), "requires a login") {
		t.Errorf("RAFT.JOIN from a cluster without the password: %v", err)
	}
	nodeWithPassword(t, "node2", "--join", other.Raft).Start().AwaitLog(t, "not admitted", "has not proved")
}

// storedSecrets reads a node's cluster secrets from its disk.
func storedSecrets(t *testing.T, n *proc.Node) clustersecret.Set {
	t.Helper()
	id, err := datadir.ReadIdentity(filepath.Join(n.Dir, datadir.IdentityFile))
	proc.Must(t, err)
	id, err = id.OpenSecrets(nil)
	proc.Must(t, err)
	return id.Secrets()
}

// opensPort reports whether someone who has read a node's disk gets a handshake from n.
func opensPort(t *testing.T, disk clustersecret.Set, n *proc.Node) bool {
	t.Helper()
	access := &clustersecret.Access{Secrets: disk.Secrets, Open: true, Empty: true, Admins: func() []clustersecret.Hash { return []clustersecret.Hash{hashOf(password)} }}
	thief, err := transport.New(transport.Config{
		Addr: "127.0.0.1:0", Self: transport.Identity{ID: "thief"}, Resolve: func(string) (string, bool) { return "", false },
		Auth: transport.Auth{Access: func() *clustersecret.Access { return access }},
	})
	proc.Must(t, err)
	defer thief.Close()
	var refused *transport.HandshakeError
	proc.Eventually(t, proc.Timeout, "a handshake or a refusal", func() error {
		if _, err := thief.Identify(t.Context(), n.Raft); err != nil && !errors.As(err, &refused) {
			return err
		}
		return nil
	})
	return refused == nil
}

func hashOf(text string) clustersecret.Hash { return sha256.Sum256([]byte(text)) }

// keepWriting writes to many slots through n's forwarding port until the returned function is called. Any error fails
// the test.
func keepWriting(t *testing.T, n *proc.Node) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	wg.Go(func() {
		for i := 0; ctx.Err() == nil; i++ {
			if _, err := n.Do("INCR", fmt.Sprint("counter", i%16)); err != nil {
				t.Errorf("INCR through %s: %v", n.ID, err)
				return
			}
		}
	})
	return func() { cancel(); wg.Wait() }
}

func TestRotateSecret(t *testing.T) {
	t.Parallel()
	flags := []string{"--follower-mode", "forward", "--leader-wait", "1m"}
	home := proc.StartClusterOf(t, nodeWithPassword(t, "node1", flags...), nodeWithPassword(t, "node2", flags...), nodeWithPassword(t, "node3", flags...))
	s := proc.ShardedOf(t, home, append([]string{"--requirepass", password}, flags...)...)
	g2 := s.StartGroup("g2", 2)
	wantRefused(t, g2.Leader(), "--group", "g2") // a waiting group would pass the data on to its members
	s.Admin("RAFT.GROUP", "ADD", "g2", g2.Nodes[0].Raft)
	s.WaitBalanced()

	removed := home.Follower()
	removed.Kill()
	disk := storedSecrets(t, removed)
	if _, err := home.Leader().Do("RAFT.ROTATESECRET"); err == nil || !strings.Contains(err.Error(), removed.ID) {
		t.Errorf("a rotation while %s is down: %v", removed.ID, err)
	}
	s.Admin("RAFT.LEAVE", removed.ID)
	nodes := slices.DeleteFunc(slices.Concat(home.Nodes, g2.Nodes), func(n *proc.Node) bool { return n == removed })
	for _, n := range nodes {
		if !opensPort(t, disk, n) {
			t.Errorf("before the rotation, the secret does not open %s", n.Raft)
		}
	}

	stopHome, stopG2 := keepWriting(t, home.Follower()), keepWriting(t, g2.Follower())
	for range 2 {
		g2.Follower().MustDo("RAFT.ROTATESECRET")
	}
	stopHome()
	stopG2()
	current := storedSecrets(t, nodes[0])
	for _, n := range nodes {
		if opensPort(t, disk, n) {
			t.Errorf("after the rotation, the removed node's disk still opens %s", n.Raft)
		}
		if got := storedSecrets(t, n); len(got.Secrets) != 1 || clustersecret.Compare(got.Newest(), current.Newest()) != 0 {
			t.Errorf("%s has %d secrets, want only the one that the other nodes have", n.Raft, len(got.Secrets))
		}
	}

	// A token of the home group admits a node without the password to another group.
	token := home.Leader().MustDo("RAFT.TOKEN", "CREATE").(string)
	proc.NewNode(t, "node9", "--group", "g2", "--join", g2.Follower().Raft, "--learner", "--join-token", token).Start().WaitReady(proc.Timeout)
}

// A member that was restored from a copy older than the secret is refused, until an administrator adds it again.
func TestCopyFromBeforeARotation(t *testing.T) {
	t.Parallel()
	c := proc.StartClusterOf(t, nodeWithPassword(t, "node1"), nodeWithPassword(t, "node2"), nodeWithPassword(t, "node3"))
	stale := c.Follower()
	stale.Term()
	copied := proc.CopyDir(t, stale.Dir)
	stale.Start().WaitReady(proc.Timeout)
	c.Leader().MustDo("RAFT.ROTATESECRET")
	stale.Term()
	c.Leader().MustDo("SET", "k", "v")
	stale.Dir = copied
	stale.Start().AwaitLog(t, "do not have the same cluster secret")
	c.Leader().MustDo("RAFT.JOIN", stale.ID, stale.Raft)
	stale.WaitReady(proc.Timeout)
}

// A home group that was recovered from such a copy gets back in with the password. The cluster then watches its lost
// member, and keeps the secret that this takes.
func TestHomeRecoveredFromBeforeARotation(t *testing.T) {
	t.Parallel()
	home := proc.StartClusterOf(t, nodeWithPassword(t, "node1"), nodeWithPassword(t, "node2"))
	s := proc.ShardedOf(t, home, "--requirepass", password)
	g2 := s.Add("g2", 1).Nodes[0]
	s.WaitBalanced()
	survivor, lost := home.Nodes[0], home.Nodes[1]
	survivor.Term()
	copied := proc.CopyDir(t, survivor.Dir)
	survivor.Start().WaitReady(proc.Timeout)
	s.Admin("RAFT.ROTATESECRET")
	survivor.Kill()
	lost.Kill()

	survivor.Dir = copied
	mustRun(t, "recover", "--yes", "--data-dir", copied)
	survivor.Start()
	awaitReply(t, survivor, "OK", "RAFT.GROUP", "ADD", "home", survivor.Raft)
	awaitReply(t, g2, "OK", "CONFIG", "SET", "maxmemory", "1gb")
	awaitReply(t, survivor, "RAFT.PROMOTE FORGET node2", "RAFT.ROTATESECRET")
	s.Admin("RAFT.PROMOTE", "FORGET", "node2")
	s.Admin("RAFT.ROTATESECRET")
}

// The cluster keeps serving while the nodes are replaced and the upgrade is finalized, and is closed from then on.
func TestUpgradeCreatesTheSecret(t *testing.T) {
	t.Parallel()
	flags := []string{"--follower-mode", "forward", "--leader-wait", "1m"}
	group := func(extra ...string) *proc.Cluster {
		nodes := []*proc.Node{nodeWithPassword(t, "node1", append(extra, flags...)...), nodeWithPassword(t, "node2", append(extra, flags...)...)}
		for _, n := range nodes {
			n.Binary = proc.BuildPrevious(t)
		}
		return proc.StartClusterOf(t, nodes...)
	}
	home, g2 := group(), group("--group", "g2")
	s := proc.ShardedOf(t, home, append([]string{"--requirepass", password}, flags...)...)
	s.Admin("RAFT.GROUP", "ADD", "g2", g2.Nodes[0].Raft)
	s.WaitBalanced()
	nodes := slices.Concat(home.Nodes, g2.Nodes)
	for _, n := range nodes {
		n.Term()
		n.Binary = ""
		n.Start().WaitReady(proc.Timeout)
	}
	// New nodes and groups need no secret while the cluster has none.
	nodes = append(nodes, s.Add("g3", 2).Nodes...)
	s.WaitBalanced()
	late := nodeWithPassword(t, "node3", append(flags, "--join", home.Leader().Raft)...).Start()
	home.Add(late)
	home.WaitVoters(3)

	stop := keepWriting(t, g2.Follower())
	s.Admin("RAFT.UPGRADE")
	stop()
	for _, n := range append(nodes, late) {
		if opensPort(t, clustersecret.Set{}, n) || !opensPort(t, storedSecrets(t, late), n) {
			t.Errorf("%s does not require the cluster's secret", n.Raft)
		}
	}
	wantRefused(t, home.Leader())
}
