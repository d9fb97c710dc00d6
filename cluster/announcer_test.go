package cluster

import (
	"bytes"
	"strings"
	"sync"
	"testing"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/internal/membership"
	"github.com/raftkv/raftkv/cluster/secret"
)

// logText collects what a node logs.
type logText struct {
	mu   sync.Mutex
	text bytes.Buffer // guarded by mu
}

func (l *logText) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(b)
}

func (l *logText) count(what string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Count(l.text.String(), what)
}

// Nodes that have all moved cannot find each other. Each reports its own new address and logs the
// remedy once. Restarting any of them with --join reunites them.
func TestAllMoved(t *testing.T) { simulate(t, testAllMoved) }
func testAllMoved(t *testing.T) {
	nodes := trio(t)
	nodes[0].write(t, "SET k v")
	eventually(t, "all are voters everywhere", func() bool {
		for _, tn := range nodes {
			if len(tn.state.OtherVoters()) != 2 || len(tn.machine.Members()) != 3 {
				return false
			}
		}
		return true
	})
	for _, tn := range nodes {
		tn.stop(t)
		tn.addr = freeAddr()
	}
	var log logText
	nodes[0].logs = &log
	nodes[0].run(t, "n1")
	for _, m := range nodes[0].Status(background(t)).Nodes {
		if m.ID == "n1" && m.Raft != nodes[0].addr {
			t.Errorf("n1 says that it is at %s, and listens on %s", m.Raft, nodes[0].addr)
		}
	}
	const hint = "restart this node with --join set to one of the new addresses"
	eventually(t, "n1 says what to do", func() bool { return log.count(hint) > 0 })
	nodes[0].stop(t)
	nodes[1].run(t, "n2")
	nodes[2].run(t, "n3")
	nodes[0].run(t, "n1", nodes[1].addr, nodes[2].addr)
	leaderOf(t, nodes)
	if got := nodes[2].read(t, "GET k"); got != "$1\r\nv\r\n" {
		t.Errorf("GET = %q", got)
	}
	if n := log.count(hint); n != 1 {
		t.Errorf("said %d times, want once", n)
	}
}

// A node that has accepted an invitation but has no configuration yet is a learner.
func TestJustInvitedIsLearner(t *testing.T) { simulate(t, testJustInvitedIsLearner) }
func testJustInvitedIsLearner(t *testing.T) {
	a := newNode(t, "n1")
	a.run(t, "n1")
	if _, err := a.lifecycle.AcceptInvitation(membership.Invitation{Cluster: "c", Inviter: "n0", ID: "n1"}, secret.Proof{}); err != nil {
		t.Fatal(err)
	}
	s := a.Status(background(t))
	if s.Role != api.Learner || len(s.Nodes) != 1 || s.Nodes[0].ID != "n1" || s.Nodes[0].Role != api.Learner || s.Nodes[0].Raft != a.addr {
		t.Errorf("role %s, nodes %+v", s.Role, s.Nodes)
	}
}
