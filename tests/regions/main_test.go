//go:build integration

// Package regions tests promotion and failback end to end, with real processes. A region is lost by pausing its
// processes, whose ports then accept connections but never answer, or by killing them.
package regions

import (
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

func TestMain(m *testing.M) { os.Exit(proc.Main(m)) }

// addLearners starts learners of c, named west1 to westN, and waits until they have its data.
func addLearners(t *testing.T, c *proc.Cluster, count int, flags ...string) (learners []*proc.Node) {
	t.Helper()
	for i := range count {
		n := proc.NewNode(t, fmt.Sprint("west", i+1), append(slices.Clip(flags), "--learner", "--join", c.Nodes[0].Raft)...)
		n.Password = c.Nodes[0].Password
		learners = append(learners, n.Start())
	}
	awaitCopies(c, learners)
	for _, n := range learners {
		awaitReply(t, n, "default", "ACL", "USERS") // it refuses a promotion until it has its cluster's users
	}
	return learners
}

func awaitCopies(c *proc.Cluster, learners []*proc.Node) {
	for _, n := range learners {
		c.WaitCaughtUp(n)
	}
}

func signal(sig syscall.Signal, nodes ...*proc.Node) {
	for _, n := range nodes {
		n.Signal(sig)
	}
}

func kill(nodes ...*proc.Node) {
	for _, n := range nodes {
		n.Kill()
	}
}

// tool runs a subcommand with the client addresses of nodes, and returns its output and exit status.
func tool(t *testing.T, nodes []*proc.Node, args ...string) (output string, status int) {
	t.Helper()
	cmd := exec.Command(proc.Build(t), args...)
	cmd.Env = proc.Environ()
	for _, n := range nodes {
		cmd.Args, cmd.Env = append(cmd.Args, n.RESP), append(cmd.Env, "REDISCLI_AUTH="+n.Password)
	}
	began := time.Now()
	out, _ := cmd.CombinedOutput() // the status reports any failure
	t.Logf("raftkv %s took %s:\n%s", strings.Join(cmd.Args[1:], " "), time.Since(began).Round(time.Millisecond), out)
	return strings.Join(strings.Fields(string(out)), " "), cmd.ProcessState.ExitCode()
}

func wantTool(t *testing.T, wantStatus int, want string, nodes []*proc.Node, args ...string) string {
	t.Helper()
	out, status := tool(t, nodes, args...)
	if status != wantStatus || !strings.Contains(out, want) {
		t.Fatalf("raftkv %v: got status %d, want %d and %q", args, status, wantStatus, want)
	}
	return out
}

func checkReply(n *proc.Node, want string, args ...any) error {
	reply, err := n.Do(args...)
	if err != nil {
		reply = err
	}
	if !strings.Contains(fmt.Sprint(reply), want) {
		return fmt.Errorf("%s: %v: got %v, want %s", n.ID, args, reply, want)
	}
	return nil
}

func wantReply(t *testing.T, n *proc.Node, want string, args ...any) {
	t.Helper()
	proc.Must(t, checkReply(n, want, args...))
}

func awaitReply(t *testing.T, n *proc.Node, want string, args ...any) {
	t.Helper()
	proc.Eventually(t, proc.Timeout, want, func() error { return checkReply(n, want, args...) })
}

func status(t *testing.T, n *proc.Node) (s *proc.Status) {
	t.Helper()
	proc.Eventually(t, proc.Timeout, "the status of "+n.ID, func() (err error) { s, err = n.Status(); return err })
	return s
}

func awaitRole(t *testing.T, role string, nodes ...*proc.Node) {
	t.Helper()
	for _, n := range nodes {
		proc.Eventually(t, proc.Timeout, n.ID+" is "+role, func() error {
			if got := status(t, n).Role; got != role {
				return fmt.Errorf("its role is %s", got)
			}
			return nil
		})
	}
}

// token returns a new fencing token.
func token(n *proc.Node, key string) int64 {
	return n.MustDo("RAFT.FENCE", "SET", key, "holder").([]any)[1].(int64)
}
