//go:build integration

package histories

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/respclient"
	"github.com/raftkv/raftkv/tests/support/tier"
)

// A fork is a cluster of three voters, two of which were rolled back and have continued without the third.
type fork struct {
	t        *testing.T
	majority *proc.Cluster
	third    *proc.Node    // has "abandoned" in the key balance, and the majority "acknowledged"
	sharded  *proc.Sharded // nil unless the cluster is a group
	// The two logs part after index kept, and no later than at index lost.
	kept, lost int64
}

// forkOptions describes how the two histories of a fork relate.
type forkOptions struct {
	snapshot bool   // the third voter has compacted the entries that differ
	terms    int64  // the majority's last term minus the third voter's
	binary   string // of the majority, or "" for this build
	group    string // the cluster's name in a sharded cluster of the groups home and g2, or ""
}

// newFork returns a fork whose third voter is stopped.
func newFork(t *testing.T, o forkOptions) *fork {
	nodes := []*proc.Node{proc.NewNode(t, "node1"), proc.NewNode(t, "node2"), proc.NewNode(t, "node3", "--leader-wait", "200ms")}
	pair := nodes[:2]
	for _, n := range pair {
		n.Binary = o.binary
	}
	if o.group == "g2" {
		for _, n := range nodes {
			n.Flags = append(n.Flags, "--group", o.group)
		}
	}
	all := proc.StartClusterOf(t, nodes...)
	f := &fork{t: t, majority: proc.ClusterOf(t, pair...), third: nodes[2]}
	if o.group != "" {
		f.shard(all, o.group)
	}
	all.Leader().MustDo("SET", "balance", "common")
	f.kept = statusOf(t, all.Leader()).CommitIndex
	for _, n := range nodes {
		all.WaitCaughtUp(n)
	}
	copyTerm := statusOf(t, all.Leader()).Term
	kill(pair...)
	copies := copyDirs(t, pair)

	start(pair...)
	all.WaitVoters(3)
	term := raiseTerm(t, all, copyTerm+5) // leaves the majority terms to spare for its own elections
	all.Leader().MustDo("SET", "balance", "abandoned")
	f.lost = statusOf(t, all.Leader()).CommitIndex
	if all.WaitCaughtUp(f.third); o.snapshot {
		f.third.MustDo("RAFT.SNAPSHOT")
	}
	kill(nodes...)

	restoreDirs(t, pair, copies)
	start(pair...)
	raiseTerm(t, f.majority, term+o.terms)
	f.majority.Leader().MustDo("SET", "balance", "acknowledged")
	for i := range 40 {
		f.majority.Leader().MustDo("SET", fmt.Sprint("{balance}", i), i)
	}
	return f
}

// shard makes c one of two groups. It gets the slot of the key balance, and keeps a hidden copy of the key moved.
func (f *fork) shard(c *proc.Cluster, name string) {
	other := "g2"
	if name == "home" {
		f.sharded = proc.ShardedOf(f.t, c)
		f.sharded.Add(other, 1)
	} else {
		other, f.sharded = "home", proc.ShardedOf(f.t, proc.StartCluster(f.t, 1))
		f.sharded.Groups[name] = c
		f.sharded.Admin("RAFT.GROUP", "ADD", name, c.Nodes[0].Raft)
	}
	f.sharded.WaitBalanced()
	balance, moved := resp.Slot([]byte("balance")), resp.Slot([]byte("moved"))
	f.sharded.Move(balance, balance, name)
	f.sharded.Move(moved, moved, name)
	c.Leader().MustDo("SET", "moved", "away")
	f.sharded.Move(moved, moved, other)
}

// Two of three voters are rolled back and continue. The third has committed other entries at the same indexes.
// TestInspectAndDiscardFork has the case of a reused term without a snapshot.
func TestForkIsFound(t *testing.T) {
	t.Parallel()
	cases := []struct {
		name string
		forkOptions
	}{
		{"later term, snapshot", forkOptions{terms: 2, snapshot: true}},
		{"earlier term", forkOptions{terms: -2}},
		{"reused term, snapshot", forkOptions{snapshot: true}},
	}
	for _, c := range tier.Sample(3, cases) {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			newFork(t, c.forkOptions).check()
		})
	}
}

// check starts the third voter, and checks that it stays out of the cluster, also after a restart. It returns
// the index of the fork.
func (f *fork) check() (index int64) {
	t := f.t
	for range 2 {
		f.third.Kill()
		f.third.Start()
		index = awaitFork(t, f.third, f.kept, f.lost)
		checkServesNothing(t, f.third, "balance")
		for _, n := range []*proc.Node{f.majority.Leader(), f.third} {
			want := fmt.Sprintf("node3 holds another history than the leader from log index %d", index)
			proc.Eventually(t, proc.Timeout, "the diagnosis of "+n.ID, proc.WithBackoff(func() error {
				out, err := runCommand(t, "status", "--node", n.RESP)
				if err == nil || strings.Contains(out, "HEALTHY") || !strings.Contains(strings.Join(strings.Fields(out), " "), want) {
					return fmt.Errorf("got %s, %v, want a failure with %q", out, err, want)
				}
				return nil
			}))
		}
	}
	for _, command := range []string{"RAFT.TRANSFER", "RAFT.REBUILD"} {
		if _, err := f.majority.Leader().Do(command, f.third.ID); err == nil || strings.Contains(err.Error(), "RAFT.REBUILD") {
			t.Errorf("%s %s: got %v, want a refusal that does not advise a rebuild", command, f.third.ID, err)
		}
	}
	if got := fmt.Sprint(f.majority.Leader().MustDo("RAFT.AUDIT")); !strings.Contains(got, "id:node3 verdict:differs") {
		t.Errorf("RAFT.AUDIT: got %s, want that node3 differs", got)
	}
	for _, n := range f.majority.Nodes {
		if got := n.WaitReady(proc.Timeout).MustDo("RAFT.READ", "LOCAL", "GET", "balance"); got != "acknowledged" {
			t.Errorf("%s has the balance %v, want acknowledged", n.ID, got)
		}
	}
	return index
}

// The operator reads the abandoned data from a copy, and then discards it, as troubleshooting.md describes.
func TestInspectAndDiscardFork(t *testing.T) {
	t.Parallel()
	f := newFork(t, forkOptions{})
	index := f.check()
	f.third.Term()
	if out, err := runCommand(t, "check", "--data-dir", f.third.Dir); err == nil || !strings.Contains(out, fmt.Sprint("from log index ", index)) {
		t.Errorf("raftkv check: got %s, %v, want a failure that names index %d", out, err, index)
	}
	f.inspect(f.third.Dir)

	mustRun(t, "members", "remove", f.third.ID, "--node", f.majority.Leader().RESP)
	all := proc.ClusterOf(t, append(slices.Clone(f.majority.Nodes), f.third.Start())...)
	all.WaitVoters(3)
	if got := f.third.MustDo("RAFT.READ", "LOCAL", "GET", "balance"); got != "acknowledged" {
		t.Errorf("the new member has the balance %v, want acknowledged", got)
	}
	proc.Eventually(t, proc.Timeout, "a healthy cluster", proc.WithBackoff(func() error {
		_, err := runCommand(t, "status", "--node", f.third.RESP)
		return err
	}))
}

// inspect moves a directory of the third voter aside, and reads its data while the majority runs.
func (f *fork) inspect(dir string) {
	t := f.t
	aside := proc.NewNode(t, f.third.ID)
	proc.Must(t, os.Rename(dir, aside.Dir))
	if out, err := runCommand(t, "recover", "--yes", "--data-dir", aside.Dir); err != nil || strings.Contains(out, "GROUP ADD") || strings.Contains(out, "join the other") {
		t.Errorf("raftkv recover: got %s, %v, want no advice on rejoining", out, err)
	}
	if got := aside.Start().WaitReady(proc.Timeout).MustDo("GET", "balance"); got != "abandoned" {
		t.Errorf("the recovered node has the balance %v, want abandoned", got)
	}
	if got := fmt.Sprint(aside.MustDo("KEYS", "*")); got != "[balance]" {
		t.Errorf("the recovered node has the keys %s, want only balance", got)
	}
	mustRun(t, "backup", "--node", aside.RESP, t.TempDir()+"/abandoned.rdb")
	if out, _ := runCommand(t, "status", "--node", aside.RESP); !strings.Contains(out, "since raftkv recover") {
		t.Errorf("raftkv status: got %s, want a history since raftkv recover", out)
	}
}

// In a sharded cluster, the operator reads the abandoned data of one group, and then prefers it.
func TestInspectAndKeepForkOfGroup(t *testing.T) {
	t.Parallel()
	for _, name := range tier.Sample(2, []string{"g2", "home"}) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFork(t, forkOptions{group: name})
			awaitFork(t, f.third.Start(), f.kept, f.lost)
			f.third.Term()
			f.inspect(proc.CopyDir(t, f.third.Dir))

			kill(f.majority.Nodes...)
			mustRun(t, "recover", "--yes", "--data-dir", f.third.Dir)
			f.third.Start()
			f.sharded.Admin("RAFT.GROUP", "ADD", name, f.third.Raft)
			proc.Eventually(t, proc.Timeout, "the group serves the abandoned data", func() error {
				if got, err := f.third.Do("GET", "balance"); got != "abandoned" {
					return fmt.Errorf("got %v, %v", got, err)
				}
				return nil
			})
		})
	}
}

// The operator prefers the history of the third voter.
func TestKeepFork(t *testing.T) {
	t.Parallel()
	f := newFork(t, forkOptions{})
	kill(f.majority.Nodes...)
	var subscriber *respclient.Conn
	f.third.Start()
	proc.Eventually(t, proc.Timeout, "a connection", func() (err error) {
		subscriber, err = respclient.Dial("tcp", f.third.RESP, proc.Timeout)
		return err
	})
	defer subscriber.Close()
	proc.Must(t, subscriber.RoundTrip("SUBSCRIBE news\r\n", "*3\r\n$9\r\nsubscribe\r\n$4\r\nnews\r\n:1\r\n"))
	start(f.majority.Nodes...)
	awaitFork(t, f.third, f.kept, f.lost)
	if got, err := subscriber.ReadAll(); errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("a subscriber from before the fork was found is still connected, and got %q", got)
	}
	kill(f.third, f.majority.Nodes[0], f.majority.Nodes[1])
	mustRun(t, "recover", "--yes", "--data-dir", f.third.Dir)
	f.third.Start().WaitReady(proc.Timeout)
	for _, n := range f.majority.Nodes {
		proc.Must(t, os.RemoveAll(n.Dir))
		n.Flags = []string{"--join", f.third.Raft}
		n.Start()
	}
	f.majority.Add(f.third)
	f.majority.WaitVoters(3)
	for _, n := range f.majority.Nodes {
		if got := n.MustDo("RAFT.READ", "LOCAL", "GET", "balance"); got != "abandoned" {
			t.Errorf("%s has the balance %v, want abandoned", n.ID, got)
		}
	}
}

// awaitFork waits until n reports that it parts from its leader at an index in (after, upTo], and returns that index.
func awaitFork(t *testing.T, n *proc.Node, after, upTo int64) (index int64) {
	t.Helper()
	proc.Eventually(t, proc.Timeout, n.ID+" finds that it has another history", func() error {
		s, err := n.Status()
		if err != nil {
			return err
		}
		self, _ := s.Member(n.ID)
		if index = self.ForkIndex; s.Role != "diverged" || index < 0 {
			return fmt.Errorf("it is %s of %q, has applied index %d, and /readyz returns %v", s.Role, s.LeaderID, s.AppliedIndex, n.Ready())
		}
		return nil
	})
	if index <= after || index > upTo {
		t.Errorf("%s reports the fork at index %d, want %d to %d", n.ID, index, after+1, upTo)
	}
	return index
}

// checkServesNothing checks that a node with another history is not ready, and refuses data and admin commands.
func checkServesNothing(t *testing.T, n *proc.Node, key string) {
	t.Helper()
	for _, args := range [][]any{
		{"GET", key}, {"RAFT.READ", "LOCAL", "GET", key}, {"SET", key, "mixed"}, {"BLPOP", "queue", 0}, {"SUBSCRIBE", "news"},
		{"ACL", "LIST"}, {"SLOWLOG", "GET"}, {"RAFT.SNAPSHOT"}, {"RAFT.LEAVE", "node1"},
	} {
		if reply, err := n.Do(args...); !strings.HasPrefix(fmt.Sprint(err), "CLUSTERDOWN This node holds another history") {
			t.Errorf("%s: %v: got %v, %v, want CLUSTERDOWN with the reason", n.ID, args, reply, err)
		}
	}
	client, done := n.HTTPClient()
	defer done()
	res, err := client.Get(n.URL("/readyz"))
	proc.Must(t, err)
	defer res.Body.Close()
	if body, _ := io.ReadAll(res.Body); res.StatusCode != http.StatusServiceUnavailable || !strings.Contains(string(body), "from log index") {
		t.Errorf("%s: /readyz: got %s, %s, want 503 with the index", n.ID, res.Status, body)
	}
}

// raiseTerm transfers leadership between the first two nodes until the term is at least want, and returns the term.
func raiseTerm(t *testing.T, c *proc.Cluster, want int64) (term int64) {
	t.Helper()
	proc.Eventually(t, proc.Timeout, fmt.Sprint("term ", want), func() error {
		leader := c.Leader()
		if term = statusOf(t, leader).Term; term >= want && slices.Contains(c.Nodes[:2], leader) {
			return nil
		}
		_, err := leader.Do("RAFT.TRANSFER", without(c.Nodes, []*proc.Node{leader})[0].ID)
		return fmt.Errorf("the term was %d, and the transfer returned %v", term, err)
	})
	return term
}

func statusOf(t *testing.T, n *proc.Node) *proc.Status {
	t.Helper()
	s, err := n.Status()
	proc.Must(t, err)
	return s
}

func start(nodes ...*proc.Node) {
	for _, n := range nodes {
		n.Start()
	}
}

// copyDirs copies the data directories of stopped nodes.
func copyDirs(t *testing.T, nodes []*proc.Node) (copies []string) {
	for _, n := range nodes {
		copies = append(copies, proc.CopyDir(t, n.Dir))
	}
	return copies
}

// restoreDirs rolls stopped nodes back to the result of copyDirs.
func restoreDirs(t *testing.T, nodes []*proc.Node, copies []string) {
	for i, n := range nodes {
		proc.Must(t, os.RemoveAll(n.Dir))
		proc.Must(t, os.Rename(copies[i], n.Dir))
	}
}

func mustRun(t *testing.T, args ...string) {
	t.Helper()
	_, err := runCommand(t, args...)
	proc.Must(t, err)
}

// Old copies of two replaced voters elect a leader of their own. The third voter must stay with its new peers, also
// while it has no leader.
func TestCopiesOfReplacedVoters(t *testing.T) {
	t.Parallel()
	old := proc.StartClusterOf(t, proc.NewNode(t, "node1"), proc.NewNode(t, "node2"), proc.NewNode(t, "node3"))
	pair, third := old.Nodes[:2], old.Nodes[2]
	kill(pair...)
	copies := copyDirs(t, pair)
	start(pair...)
	current := proc.ClusterOf(t, third)
	for _, id := range []string{"node4", "node5"} {
		current.Add(proc.NewNode(t, id, "--join", third.Raft).Start())
	}
	all := proc.ClusterOf(t, append(slices.Clone(pair), current.Nodes...)...)
	all.WaitVoters(5)
	for _, n := range pair {
		mustRun(t, "members", "remove", n.ID, "--node", third.RESP)
	}
	kill(all.Nodes...)

	restoreDirs(t, pair, copies)
	start(pair...)
	proc.ClusterOf(t, pair...).Leader().MustDo("SET", "balance", "stale")
	third.Start()
	for range 2 { // first it has yet to be admitted, and then it has lost its leader
		time.Sleep(2 * time.Second) // for the other leader to reach it; nothing must come of that
		peer := current.Nodes[1].Start()
		proc.ClusterOf(t, third, peer).Leader().MustDo("SET", "balance", "current")
		peer.Kill()
	}
	third.AwaitLog(t, "refusing a leader that has another history")
}
