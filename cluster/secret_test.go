package cluster

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/internal/membership"
	"github.com/raftkv/raftkv/cluster/keyring"
	"github.com/raftkv/raftkv/cluster/secret"
	"github.com/raftkv/raftkv/fsm/feature"
)

// requiring returns the logins of a node whose administrator has the given password.
func requiring(password string) func() secret.Logins {
	return func() secret.Logins {
		return secret.Logins{Admins: func() []secret.Hash { return []secret.Hash{sha256.Sum256([]byte(password))} }}
	}
}

func trioWith(t *testing.T, configure func(*testNode)) []*testNode {
	nodes := []*testNode{newNode(t, "n1"), newNode(t, "n2"), newNode(t, "n3")}
	for _, tn := range nodes {
		configure(tn)
	}
	startTrio(t, nodes)
	return nodes
}

// A member that has lost its disk must not serve an empty keyspace, whichever password its configuration has.
func TestLostDiskWithPassword(t *testing.T) { simulate(t, testLostDiskWithPassword) }
func testLostDiskWithPassword(t *testing.T) {
	nodes := trioWith(t, func(tn *testNode) { tn.password = "current" })
	a := nodes[0]
	a.stop(t)
	must(t, os.RemoveAll(a.dir))
	a.known = true
	a.run(t, "n1")
	wantFatal(t, a, "raftkv members replace n1")
	a.stop(t)

	must(t, os.RemoveAll(a.dir))
	a.password = "outdated"
	const calling = 10 * time.Second
	stopped := time.AfterFunc(calling, func() { nodes[1].stop(t); nodes[2].stop(t) })
	if a.run(t, "n1"); stopped.Stop() {
		t.Error("the node has started to serve while the members were calling it")
	}
	if seeds := a.state.Identity().Seeds; len(seeds) > 0 {
		t.Errorf("the node has stored %v from peers that proved nothing", seeds)
	}
}

// A follower that has missed the new password cannot get a node admitted.
func TestLeaderChecksTheProofOfAJoin(t *testing.T) { simulate(t, testLeaderChecksTheProofOfAJoin) }
func testLeaderChecksTheProofOfAJoin(t *testing.T) {
	nodes := trio(t)
	leader, follower := leaderOf(t, nodes), nodes[1]
	if follower == leader {
		follower = nodes[0]
	}
	leader.SetLogins(requiring("new"))
	var log logText
	intruder := newNode(t, "n4")
	intruder.logs = &log
	intruder.run(t, "n4", follower.addr)
	eventually(t, "the leader refuses n4", func() bool { return log.count(leader.state.ID+" requires a login") > 0 })
	if members := leader.Members(); len(members) != 3 || len(intruder.state.Identity().Secrets().Secrets) > 0 {
		t.Errorf("the members are %v, and n4 has %d secrets", members, len(intruder.state.Identity().Secrets().Secrets))
	}
}

// An old copy of a member must not take another member back to a retired secret.
func TestInvitationWithAnOlderSecret(t *testing.T) { simulate(t, testInvitationWithAnOlderSecret) }
func testInvitationWithAnOlderSecret(t *testing.T) {
	nodes := trio(t)
	member, old := nodes[2], nodes[0].distributor.Current()
	must(t, leaderOf(t, nodes).Groups.RotateSecret(background(t)))
	_, err := member.lifecycle.AcceptInvitation(membership.Invitation{Cluster: member.state.Identity().Cluster, Inviter: "n1", ID: "n3", Secrets: &old}, secret.Proof{})
	if got := member.distributor.Current().Newest(); err == nil || secret.Compare(got, old.Newest()) <= 0 {
		t.Errorf("got %v and generation %d, want a refusal and a generation above %d", err, got.Generation, old.Newest().Generation)
	}
}

// A node that waits to join has no leader to ask for the tokens, and must not delay a handshake by trying.
func TestEmptyNodeListsNoTokens(t *testing.T) { simulate(t, testEmptyNodeListsNoTokens) }
func testEmptyNodeListsNoTokens(t *testing.T) {
	a := newNode(t, "n1")
	a.run(t, "n1", freeAddr())
	began := time.Now()
	if a.gatekeeper.TokenHashes(background(t)); time.Since(began) > 0 {
		t.Errorf("it took %v of simulated time", time.Since(began))
	}
}

// recordedConn adds what it sends to a log.
type recordedConn struct {
	net.Conn
	sent *logText
}

func (c recordedConn) Write(p []byte) (int, error) {
	c.sent.Write(p)
	return c.Conn.Write(p)
}

// The cluster has no login, so its other traffic is not encrypted.
func TestSecretIsNeverInTheClear(t *testing.T) { simulate(t, testSecretIsNeverInTheClear) }
func testSecretIsNeverInTheClear(t *testing.T) {
	keys, err := keyring.Ephemeral()
	must(t, err)
	var wire logText
	nodes := trioWith(t, func(tn *testNode) {
		tn.keys, tn.logStore = keys, "segments"
		tn.wrapConn = func(_ string, c net.Conn) net.Conn { return recordedConn{c, &wire} }
	})
	leader := leaderOf(t, nodes)
	first := leader.distributor.Current().Newest()
	must(t, leader.Groups.RotateSecret(background(t)))
	leader.write(t, "SET greeting in-the-clear")
	if wire.count("in-the-clear") == 0 {
		t.Fatal("the test does not see the nodes' traffic")
	}
	for _, s := range []secret.Secret{first, leader.distributor.Current().Newest()} {
		if wire.count(string(s.Key))+wire.count(base64.StdEncoding.EncodeToString(s.Key)) > 0 {
			t.Errorf("secret %d was sent in the clear", s.Generation)
		}
	}
	id, err := datadir.ReadIdentity(filepath.Join(leader.dir, datadir.IdentityFile))
	must(t, err)
	if _, err := id.OpenSecrets(nil); err == nil || bytes.Contains(id.StoredSecrets, []byte("Key")) {
		t.Errorf("the stored secret can be read without the key: %v", err)
	}
}

// A node stops at a random moment of a rotation, or of the upgrade that creates the first secret. The others keep
// serving, and a later rotation leaves all nodes with one new secret.
func TestInterruptedRotation(t *testing.T) {
	for seed := range uint64(8) {
		t.Run(fmt.Sprint(seed), simulated(func(t *testing.T) { testInterruptedRotation(t, seed) }))
	}
}

func testInterruptedRotation(t *testing.T, seed uint64) {
	r, upgrades := rand.New(rand.NewPCG(seed, 0)), seed%2 == 1
	const dialTime = 10 * time.Millisecond // spreads the steps over simulated time
	nodes := trioWith(t, func(tn *testNode) {
		tn.password, tn.manualUpgrade, tn.onDial = "pw", true, func(string) { time.Sleep(dialTime) }
		if upgrades {
			tn.maxVersion = feature.ClusterSecret - 1
		}
	})
	for _, tn := range nodes {
		tn.stop(t)
		tn.maxVersion = 0
		tn.run(t, tn.cfg.NodeID)
	}
	leader := leaderOf(t, nodes)
	before, groups := leader.distributor.Current().Newest(), leader.Groups
	var wg sync.WaitGroup
	wg.Go(func() {
		if upgrades {
			groups.Upgrade(background(t), false)
		} else {
			groups.RotateSecret(background(t))
		}
	})
	time.Sleep(time.Duration(r.Int64N(int64(3 * dialTime))))
	victim := leader
	if r.IntN(2) == 0 {
		victim = nodes[r.IntN(len(nodes))]
	}
	victim.stop(t)
	wg.Wait()
	victim.run(t, victim.cfg.NodeID)
	leaderOf(t, nodes).write(t, "SET k v")
	eventually(t, "a rotation succeeds", func() bool {
		groups := leaderOf(t, nodes).Groups
		_, err := groups.Upgrade(background(t), false)
		return err == nil && groups.RotateSecret(background(t)) == nil
	})
	want := nodes[0].distributor.Current().Newest()
	for _, tn := range nodes {
		if got := tn.distributor.Current(); !got.Required || len(got.Secrets) != 1 || secret.Compare(got.Newest(), want) != 0 || secret.Compare(want, before) <= 0 {
			t.Errorf("%s has %+v, want only %+v, which is newer than %+v", tn.cfg.NodeID, got, want, before)
		}
	}
}

func TestRotationNeedsVersion16(t *testing.T) { simulate(t, testRotationNeedsVersion16) }
func testRotationNeedsVersion16(t *testing.T) {
	a := newNode(t, "n1")
	a.maxVersion = feature.ClusterSecret - 1
	a.run(t, "n1")
	a.write(t, "SET k v")
	if refused, ok := errors.AsType[*api.RefusedError](a.Groups.RotateSecret(background(t))); !ok || !strings.Contains(refused.Reason, "raftkv upgrade") {
		t.Errorf("got %v, want a refusal that names raftkv upgrade", refused)
	}
}
