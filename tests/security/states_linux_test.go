//go:build integration

package security

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/tier"
)

// TestAccessMatrix tries every command and HTTP route against a node in each state, as callers who have no access, on
// connections from before and after they lost it. The short tier has the first states, and a sample of the commands.
func TestAccessMatrix(t *testing.T) {
	t.Parallel()
	states := []struct {
		name string
		size int
		run  func(*matrix)
	}{
		{"joining", 1, (*matrix).joining}, {"recovered", 1, (*matrix).recovered}, {"new", 1, (*matrix).invited}, {"removed", 2, (*matrix).removed},
		{"loading", 3, (*matrix).loading}, {"cut off", 3, (*matrix).cutOff}, {"rebuilding", 3, (*matrix).rebuilding}, {"forked", 3, (*matrix).forked},
		{"waiting to become a group", 1, (*matrix).waiting}, {"in a paused group", 1, (*matrix).pausedGroup}, {"in a removed group", 1, (*matrix).retired},
	}
	for _, state := range states[:tier.Size(4, len(states))] {
		standalone(t, "a node that is …", state.name, func(t *testing.T) (string, string) {
			m := newMatrix(t, state.size)
			state.run(m)
			m.checkUnchanged()
			return fmt.Sprintf("%d commands, streams and routes, %d callers, old and new connections: %d cells", len(m.rows), len(callers), m.cells), "no data, no effect"
		})
	}
}

// keptLogins drops the connections of the user whose password was changed. As in Redis, they stay logged in if the
// password was valid at the time.
func keptLogins(cells []*cell) []*cell {
	return slices.DeleteFunc(cells, func(c *cell) bool { return c.user == "rotated" && c.conn != nil })
}

func mayShutDown(c *cell) bool { return c.name == "shutdown" }

func (m *matrix) invited() {
	n := m.outsider().Start().WaitReady(proc.Timeout)
	before := m.open(n)
	m.revoke(m.Leader())
	m.admin("RAFT.JOIN", n.ID, n.Raft, "LEARNER")
	m.try("just invited", m.dial(n))
	m.settle(n)
	m.try("connected while alone", before)
}

func (m *matrix) joining() {
	leader := m.Leader()
	m.revoke(leader)
	leader.Signal(syscall.SIGSTOP)
	n := m.outsider("--join", leader.Raft).Start()
	early := m.open(n)
	m.try("without a leader", m.dial(n))
	leader.Signal(syscall.SIGCONT)
	m.Add(n)
	m.settle(n)
	m.try("connected while joining", early)
}

func (m *matrix) loading() {
	n := m.Follower()
	m.WaitCaughtUp(n)
	n.MustDo("RAFT.SNAPSHOT")
	n.Term()
	m.revoke(m.Leader())
	paths, _ := filepath.Glob(filepath.Join(n.Dir, "snapshots", "*"))
	vote := m.blockOpens(filepath.Join(n.Dir, "vote.db"))
	n.Start()
	proc.Eventually(m.t, proc.Timeout, "the node is past checking the snapshot's key", func() error {
		if lease, _, _ := syscall.Syscall(syscall.SYS_FCNTL, vote.Fd(), syscall.F_GETLEASE, 0); lease == syscall.F_WRLCK {
			return fmt.Errorf("it has not opened %s", vote.Name())
		}
		return nil
	})
	snapshot := m.blockOpens(paths[0])
	vote.Close()
	during := m.dial(n)
	var trying sync.WaitGroup
	trying.Go(func() { m.try("while loading", during) })
	early := m.dial(n)
	for range 3 { // longer than a node waits for a leader's users
		if n.Ready() == nil {
			m.t.Error("the node is not loading")
		}
	}
	snapshot.Close()
	trying.Wait()
	m.settle(n)
	m.try("connected while loading", early)
}

// blockOpens makes other processes wait when they open path, until the result is closed.
func (m *matrix) blockOpens(path string) *os.File {
	f, err := os.Open(path)
	proc.Must(m.t, err)
	m.t.Cleanup(func() { f.Close() })
	if _, _, errno := syscall.Syscall(syscall.SYS_FCNTL, f.Fd(), syscall.F_SETLEASE, syscall.F_WRLCK); errno != 0 {
		m.t.Fatal(errno)
	}
	return f
}

func (m *matrix) cutOff() {
	n := m.Follower()
	m.WaitCaughtUp(n)
	before := keptLogins(m.open(n))
	others := slices.DeleteFunc(slices.Clone(m.Nodes), func(other *proc.Node) bool { return other == n })
	n.Signal(syscall.SIGSTOP)
	for _, other := range others { // so that no change waits in the node's sockets
		other.Kill()
		other.Start()
	}
	m.revoke(others[0])
	for _, other := range others {
		other.Kill()
	}
	n.Signal(syscall.SIGCONT)
	early := m.open(n)
	m.stale, m.excused = true, func(c *cell) bool { return c.user != "" && !c.usesData && !needsCluster.MatchString(c.name) }
	m.try("cut off", append(before, m.dial(n)...))
	for _, other := range others {
		other.Start()
	}
	m.stale, m.excused = false, nil
	m.settle(n)
	m.try("connected while cut off", early)
}

func (m *matrix) rebuilding() {
	n := m.Follower()
	m.WaitCaughtUp(n)
	n.Term()
	proc.Must(m.t, os.WriteFile(filepath.Join(n.Dir, "diverged.json"), []byte("{}"), 0o600))
	before, early := keptLogins(m.open(n.Start())), keptLogins(m.open(n))
	m.revoke(m.Leader())
	awaitReply(m.t, n, fmt.Sprint(m.admin("ACL", "LIST")), "ACL", "LIST")
	m.try("diverged", before)
	during := m.dial(n)
	var trying sync.WaitGroup
	trying.Go(func() { m.try("while rebuilding", during) })
	m.admin("RAFT.REBUILD", n.ID)
	trying.Wait()
	m.settle(n)
	m.try("connected before the rebuild", early)
}

// forked marks a node as the holder of another history, so that it never learns of the revocations.
func (m *matrix) forked() {
	n := m.Follower()
	m.WaitCaughtUp(n)
	s, err := n.Status()
	proc.Must(m.t, err)
	n.Term()
	mark := fmt.Appendf(nil, `{"index":1,"forked_from":%q,"cluster":%q}`, s.LeaderID, s.ClusterID)
	proc.Must(m.t, os.WriteFile(filepath.Join(n.Dir, "diverged.json"), mark, 0o600))
	before := m.open(n.Start())
	m.Nodes = slices.DeleteFunc(m.Nodes, func(other *proc.Node) bool { return other == n })
	m.revoke(m.Leader())
	m.settle(m.Leader())
	m.excused = mayShutDown
	m.try("forked", append(before, m.dial(n)...))
}

func (m *matrix) removed() {
	n := m.Follower()
	m.WaitCaughtUp(n)
	before := m.open(n)
	proc.Eventually(m.t, proc.Timeout, "the removal", func() error {
		_, err := m.Leader().Do("RAFT.LEAVE", n.ID)
		if s, _ := n.Status(); s == nil || s.Role != "removed" {
			return fmt.Errorf("status %+v after %v", s, err)
		}
		return nil
	})
	m.Nodes = slices.DeleteFunc(m.Nodes, func(other *proc.Node) bool { return other == n })
	m.revoke(m.Leader())
	m.settle(m.Leader())
	m.excused = mayShutDown
	m.try("removed", append(before, m.dial(n)...))
}

// secondGroup adds a group of one node, which then has the key of the rows.
func (m *matrix) secondGroup() (*proc.Sharded, *proc.Node) {
	s := proc.ShardedOf(m.t, m.Cluster, matrixFlags...)
	n := s.Add("g2", 1).Nodes[0]
	s.WaitBalanced()
	return s, n
}

func (m *matrix) recovered() {
	s, n := m.secondGroup()
	recoverGroup(m.t, n)
	before, early := m.open(n.Start()), m.open(n)
	m.revoke(m.Leader())
	m.try("recovered", append(before, m.dial(n)...))
	s.Admin("RAFT.GROUP", "ADD", "g2", n.Raft)
	m.settle(n)
	m.try("connected while recovered", early)
}

func (m *matrix) waiting() {
	s := proc.ShardedOf(m.t, m.Cluster)
	n := m.outsider("--group", "g2").Start().WaitReady(proc.Timeout)
	early := m.open(n)
	m.revoke(m.Leader())
	m.excused = func(c *cell) bool { return groupSetup.MatchString(c.name) }
	m.try("waiting", m.dial(n))
	s.Admin("RAFT.GROUP", "ADD", "g2", n.Raft)
	s.WaitBalanced()
	m.excused = nil
	m.settle(n)
	m.try("connected while waiting", append(early, m.dial(n)...))
}

func (m *matrix) pausedGroup() {
	_, n := m.secondGroup()
	before := keptLogins(m.open(n))
	n.Signal(syscall.SIGSTOP)
	m.revoke(m.Leader())
	n.Signal(syscall.SIGCONT)
	m.try("connected before the pause", before)
	m.try("resumed", m.dial(n))
}

func (m *matrix) retired() {
	s, n := m.secondGroup()
	before := m.open(n)
	s.Admin("RAFT.GROUP", "REMOVE", "g2")
	s.WaitBalanced()
	awaitReply(m.t, n, "was removed", "RAFT.DOCTOR")
	m.revoke(m.Leader())
	m.settle(m.Leader())
	m.excused = mayShutDown
	m.try("removed", append(before, m.dial(n)...))
}
