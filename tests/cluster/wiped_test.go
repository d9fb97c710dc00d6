//go:build integration

package cluster

import (
	"errors"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/cluster/proc"
)

// The founder comes back with its old command line and without its disk. It must not found a
// second cluster, or answer from an empty keyspace. It must end with a line that says what to
// do, and the others must go on.
func TestFounderWithoutItsDisk(t *testing.T) {
	t.Parallel()
	first := proc.NewNode(t, "node1", stable).Start().WaitReady(proc.Patience)
	first.MustDo("SET", "balance", "100")
	others := []*proc.Node{proc.NewNode(t, "node2", stable, "--join", first.Raft), proc.NewNode(t, "node3", stable, "--join", first.Raft)}
	for _, n := range others {
		n.Start().WaitReady(proc.Patience)
	}
	proc.ClusterOf(t, first, others[0], others[1]).WaitVoters(3)
	first.Kill()
	if err := os.RemoveAll(first.Dir); err != nil {
		t.Fatal(err)
	}
	first.Start()
	var status *exec.ExitError
	if err := first.Wait(proc.Patience); !errors.As(err, &status) {
		t.Errorf("it ended with %v, want a status other than 0", err)
	}
	if line := first.LogTail(1); !strings.Contains(line, "RAFT.LEAVE node1") {
		t.Errorf("its last line is %q", line)
	}
	rest := proc.ClusterOf(t, others...)
	if got := rest.Leader().MustDo("GET", "balance"); got != "100" {
		t.Errorf("balance = %v, want 100", got)
	}
}

// Nodes that all have the same --join, which names all of them, form one cluster. Each of them
// can start again with that command line.
func TestSameCommandLineForAll(t *testing.T) {
	t.Parallel()
	nodes := []*proc.Node{proc.NewNode(t, "kv-0"), proc.NewNode(t, "kv-1"), proc.NewNode(t, "kv-2")}
	list := nodes[0].Raft + "," + nodes[1].Raft + "," + nodes[2].Raft
	for _, n := range nodes {
		n.Flags = []string{stable, "--join", list}
		n.Start()
	}
	c := proc.ClusterOf(t, nodes...)
	c.WaitVoters(3)
	c.Leader().MustDo("SET", "k", "v")
	for _, n := range nodes {
		n.Kill()
	}
	for _, n := range nodes {
		n.Start()
	}
	c.WaitVoters(3)
	if got := c.Leader().MustDo("GET", "k"); got != "v" {
		t.Errorf("k = %v, want v", got)
	}
}
