package cluster

import (
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/internal/logadapter"
	"github.com/raftkv/raftkv/cluster/internal/membership"
	"github.com/raftkv/raftkv/cluster/logstore"
	"github.com/raftkv/raftkv/cluster/secret"
	"github.com/raftkv/raftkv/cluster/transport"
)

// wantFatal waits for the error that should end the process.
func wantFatal(t *testing.T, tn *testNode, part string) {
	t.Helper()
	select {
	case err := <-tn.Fatal():
		if !strings.Contains(err.Error(), part) || strings.Contains(err.Error(), "\n") {
			t.Errorf("it ends with %q, want one line about %q", err, part)
		}
	case <-time.After(10 * time.Second):
		t.Errorf("it goes on; want an end that names %q", part)
	}
}

// A joining node exits on a final refusal.
func TestJoinExitsOnFinalRefusal(t *testing.T) {
	simulate(t, testJoinExitsOnFinalRefusal)
}
func testJoinExitsOnFinalRefusal(t *testing.T) {
	nodes := trio(t)
	for _, id := range []string{"n1", "n2"} { // the seed's own, and another member's
		twin := newNode(t, id)
		twin.run(t, id, nodes[0].addr)
		wantFatal(t, twin, "in use")
		twin.stop(t)
	}
	other := newNode(t, "n7")
	other.run(t, "n7")
	promised := newNode(t, "n8")
	promised.run(t, "n8")
	if _, err := promised.lifecycle.AcceptInvitation(membership.Invitation{Cluster: other.state.Identity().UUID, Inviter: "n7", ID: "n8"}, secret.Proof{}); err != nil {
		t.Fatal(err)
	}
	promised.stop(t)
	promised.run(t, "n8", nodes[1].addr)
	wantFatal(t, promised, "already holds cluster")
	if got := promised.state.Identity().State; got != datadir.Joiner {
		t.Errorf("state = %s, want joining", got)
	}
	if got := len(nodes[0].Members()); got != 3 {
		t.Errorf("%d members, want 3", got)
	}
}

// A seed that is this node under another name, or is not up yet, is not fatal.
func TestJoinKeepsRetrying(t *testing.T) { simulate(t, testJoinKeepsRetrying) }
func testJoinKeepsRetrying(t *testing.T) {
	a, b := newNode(t, "n1"), newNode(t, "n2")
	_, port, _ := strings.Cut(b.addr, ":")
	b.run(t, "n2", "localhost:"+port, a.addr)
	reasons, final := b.joiner.TrySeeds(b.state.Identity())
	if final != nil || !strings.Contains(reasons, "cannot reach "+a.addr) || strings.Contains(reasons, "localhost") {
		t.Errorf("reasons %q, final %v", reasons, final)
	}
	a.run(t, "n1")
	eventually(t, "it joins once the seed is there", func() bool { return len(a.state.OtherVoters()) == 1 })
}

// The node learns an address from a member's call or from an invitation. That member then loses its data.
func TestJoinThroughMemberThatWasWiped(t *testing.T) {
	learn := map[string]func(t *testing.T, node *testNode, addr string){
		"called": func(_ *testing.T, node *testNode, addr string) {
			node.lifecycle.Claimed(transport.Peer{ID: "n1", Cluster: "old", Addr: addr})
		},
		"invited": func(t *testing.T, node *testNode, addr string) {
			_, err := node.lifecycle.AcceptInvitation(membership.Invitation{Cluster: "old", Inviter: "n3", ID: "n2", Seeds: []string{addr}}, secret.Proof{})
			must(t, err)
		},
	}
	for name, learn := range learn {
		t.Run(name, simulated(func(t *testing.T) {
			wiped, node := newNode(t, "n1"), newNode(t, "n2")
			wiped.run(t, "n1")
			node.run(t, "n2")
			learn(t, node, wiped.addr)
			if reasons, final := node.joiner.TrySeeds(node.state.Identity()); reasons == "" || final != nil {
				t.Errorf("got the reasons %q and the final error %v, want a refusal that the node survives", reasons, final)
			}
			if got := wiped.state.Identity().State; got != datadir.Uninitialized {
				t.Errorf("the wiped node's state is %s: it has bootstrapped a second cluster", got)
			}
		}))
	}
}

func TestBadNodeIDIsNotDialled(t *testing.T) { simulate(t, testBadNodeIDIsNotDialled) }
func testBadNodeIDIsNotDialled(t *testing.T) {
	a := newNode(t, "n1")
	a.run(t, "n1")
	err := a.Join(background(t), api.JoinRequest{ID: "n@", Raft: freeAddr()})
	var refused *api.RefusedError
	if !errors.As(err, &refused) || !strings.Contains(err.Error(), "letters, digits") {
		t.Errorf("got %v, want the rule for ids", err)
	}
}

func TestComplaint(t *testing.T) {
	var c logadapter.Dedup
	start := time.Unix(1000, 0)
	for i, step := range []struct {
		after time.Duration
		text  string
		want  bool
	}{
		{0, "a", false}, {500 * time.Millisecond, "a", false}, {time.Second, "a", true}, {2 * time.Second, "a", false},
		{3 * time.Second, "b", true}, {4 * time.Second, "b", false}, {62 * time.Second, "b", false}, {63 * time.Second, "b", true},
	} {
		if got := c.Due(step.text, start.Add(step.after)); got != step.want {
			t.Errorf("step %d: %v, want %v", i, got, step.want)
		}
	}
}

// lostInvitation makes n2 accept an invitation from n1 whose response is lost.
func lostInvitation(t *testing.T) (a, b *testNode, cluster string) {
	t.Helper()
	a, b = newNode(t, "n1"), newNode(t, "n2")
	a.run(t, "n1")
	b.run(t, "n2")
	return a, b, b.acceptFrom(t, a)
}

// acceptFrom makes a node accept an invitation to the cluster that inviter would bootstrap.
func (tn *testNode) acceptFrom(t *testing.T, inviter *testNode) (cluster string) {
	t.Helper()
	cluster = inviter.state.Identity().UUID
	r := membership.Invitation{Cluster: cluster, Inviter: "n1", ID: "n2", Seeds: []string{inviter.addr}}
	if _, err := tn.lifecycle.AcceptInvitation(r, secret.Proof{}); err != nil {
		t.Fatal(err)
	}
	return cluster
}

// A lost response is harmless unless the inviter joins another cluster.
func TestPendingJoinResumes(t *testing.T) { simulate(t, testPendingJoinResumes) }
func testPendingJoinResumes(t *testing.T) {
	a, b, _ := lostInvitation(t)
	eventually(t, "n2 is a voter of n1's cluster", func() bool { return len(a.state.OtherVoters()) == 1 })
	a.write(t, "SET k v")
	if got := b.read(t, "GET k"); got != "$1\r\nv\r\n" {
		t.Errorf("GET k = %q", got)
	}
}

// If the inviter joins another cluster, the pending join is void and the node becomes uninitialized
// again, with or without a restart.
func TestVoidJoinIsReleased(t *testing.T) { simulate(t, testVoidJoinIsReleased) }
func testVoidJoinIsReleased(t *testing.T) {
	for _, restart := range []bool{false, true} {
		a, b, c := newNode(t, "n1"), newNode(t, "n2"), newNode(t, "n3")
		a.run(t, "n1")
		a.stop(t) // otherwise n2 would ask it immediately
		b.run(t, "n2")
		cluster := b.acceptFrom(t, a)
		b.stop(t)
		a.run(t, "n1")
		c.run(t, "n3")
		c.write(t, "SET k v")
		if err := c.Join(background(t), api.JoinRequest{ID: "n1", Raft: a.addr}); err != nil {
			t.Fatal(err)
		}
		// Check before the start, because the node may be released immediately afterward.
		if id, err := datadir.ReadIdentity(b.Node.dir.File(datadir.IdentityFile)); err != nil || id.State != datadir.Joiner {
			t.Fatalf("what the restart finds: %+v, %v, want joining", id, err)
		}
		b.run(t, "n2")
		eventually(t, "n2 is released", func() bool { return b.state.Identity().State == datadir.Uninitialized && b.state.Raft.Load() == nil })
		if restart {
			b.stop(t)
			b.run(t, "n2")
		}
		id := b.state.Identity()
		if id.UUID == "" || len(id.Former) != 1 || id.Former[0] == id.UUID || id.Former[0] == cluster {
			t.Errorf("identity after the release: %+v", id)
		}
		if restart {
			b.write(t, "SET own v")
			if got := b.read(t, "GET own"); got != "$1\r\nv\r\n" {
				t.Errorf("GET own = %q", got)
			}
			continue
		}
		if err := c.Join(background(t), api.JoinRequest{ID: "n2", Raft: b.addr}); err != nil {
			t.Fatal(err)
		}
		if got := b.read(t, "GET k"); got != "$1\r\nv\r\n" {
			t.Errorf("GET k = %q", got)
		}
	}
}

// A node with Raft state never cancels its join, even if a peer says that the cluster does not
// exist.
func TestJoinWithStateIsNotReleased(t *testing.T) { simulate(t, testJoinWithStateIsNotReleased) }
func testJoinWithStateIsNotReleased(t *testing.T) {
	_, b, cluster := lostInvitation(t)
	b.stop(t)
	votes, err := logstore.OpenVote(b.dir+"/"+datadir.VoteFile, cluster)
	if err != nil {
		t.Fatal(err)
	}
	if err := votes.SetUint64([]byte("CurrentTerm"), 1); err != nil {
		t.Fatal(err)
	}
	votes.Close()
	b.run(t, "n2")
	if err := b.lifecycle.CancelJoin(cluster); err == nil {
		t.Error("released in spite of a term")
	}
	if got := b.state.Identity().State; got != datadir.Joiner {
		t.Errorf("state = %s, want joining", got)
	}
	if _, err := os.Stat(b.dir + "/" + datadir.VoteFile); err != nil {
		t.Error(err)
	}
}
