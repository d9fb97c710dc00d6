//go:build integration

package security

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

func TestJoinTokensCoverAllGroups(t *testing.T) {
	t.Parallel()
	home, g2 := twoGroups(t)
	first := token(t, home)
	withPassword := func(n *proc.Node) *proc.Node { // only such a node learns why its token is refused
		n.Flags = append(n.Flags, "--requirepass", password)
		return n
	}
	refused(t, withPassword(joiner(t, "node2", g2.Raft, "")), "a join token is needed")
	if t.Failed() {
		return
	}
	second := token(t, g2)
	joiner(t, "node2", g2.Raft, first).Start().WaitReady(proc.Timeout)
	refused(t, withPassword(joiner(t, "node2", home.Raft, first)), "used already")
	joiner(t, "node2", home.Raft, second).Start().WaitReady(proc.Timeout)
	joiner(t, "node3", g2.Raft, second).Start().AwaitLog(t, "not admitted", "used already")
	awaitReply(t, g2, "required:yes tokens:[]", "RAFT.TOKEN", "LIST")
	awaitReply(t, g2, "OK", "RAFT.TOKEN", "OFF")
	awaitReply(t, home, "required:no", "RAFT.TOKEN", "LIST")
}

func TestTokenOffReachesAllGroups(t *testing.T) {
	t.Parallel()
	s := proc.ShardedOf(t, proc.StartCluster(t, 1))
	g2 := s.StartGroup("g2", 1).Nodes[0]
	token(t, g2)
	s.Admin("RAFT.GROUP", "ADD", "g2", g2.Raft)
	s.WaitBalanced()
	awaitReply(t, g2, "required:yes", "RAFT.TOKEN", "LIST")
	s.Admin("RAFT.TOKEN", "OFF")
	awaitReply(t, g2, "required:no", "RAFT.TOKEN", "LIST")
}

func TestRestoreNeedsThePermissionsOfItsWrites(t *testing.T) {
	t.Parallel()
	n, file := proc.StartCluster(t, 1).Leader(), filepath.Join(t.TempDir(), "backup.rdb")
	n.MustDo("MSET", "a:1", "old", "b:1", "old")
	mustRun(t, "backup", file, "--node", n.RESP)
	n.MustDo("MSET", "a:1", "new", "b:1", "new", "b:2", "new")
	n.MustDo("ACL", "SETUSER", "reader", "on", ">pw", "~a:*", "+@all", "-@write")
	n.MustDo("ACL", "SETUSER", "writer", "on", ">pw", "~a:*", "+@all")
	for _, user := range []string{"reader", "writer"} {
		for _, args := range [][]string{{"restore", file, "--flush"}, {"restore", file, "--replace"}, {"backup", file + user}} {
			if out, err := runTool(t, append(args, "--node", "redis://"+user+":pw@"+n.RESP)...); err == nil || !strings.Contains(out, "NOPERM") {
				t.Errorf("%s as %s: got %v, %s, want NOPERM", args, user, err, out)
			}
		}
	}
	mustRun(t, "restore", file, "--replace", "--prefix", "a:", "--node", "redis://writer:pw@"+n.RESP)
	if got := fmt.Sprint(n.MustDo("MGET", "a:1", "b:1", "b:2")); got != "[old new new]" {
		t.Errorf("the keys are %s, want [old new new]", got)
	}
}

func TestGroupHasNoUsersOfItsOwn(t *testing.T) {
	t.Parallel()
	home, g2 := twoGroups(t, "--aclfile", aclFile(t, "hidden", "boss"))
	awaitReply(t, home, " <nil>", "ACL", "DELUSER", "boss")
	for range 2 {
		for _, user := range []string{"hidden", "boss"} {
			wantOnlyErrors(t, dialAs(t, g2, "", "").last("AUTH "+user+" pw", "ACL SETUSER more")())
		}
		wantUsers(t, g2, "[default]")
		g2.Term()
		awaitListening(t, g2.Start())
	}
}

func TestStatusReportsAnOpenMember(t *testing.T) {
	t.Parallel()
	closed, open := proc.NewNode(t, "node1", "--requirepass", password), proc.NewNode(t, "node2")
	closed.Password, open.Password = password, password
	open.Flags = slices.Clone(joinPassword)
	proc.StartClusterOf(t, closed, open)
	awaitReply(t, closed, "WARNING [users-differ] The configuration of node2 lacks the cluster's password", "RAFT.DOCTOR")
	if got := fmt.Sprint(closed.MustDo("RAFT.DOCTOR", "JSON")); strings.Contains(got, `"digest"`) {
		t.Errorf("the report has a digest of the passwords: %s", got)
	}
	wantOnlyErrors(t, dialAs(t, open, "", "").last(recreateBoss, "CONFIG SET maxmemory 1gb", "RAFT.TOKEN CREATE", "RAFT.TRANSFER", "RAFT.LEAVE node1")())
	awaitReply(t, closed, "OK", "CONFIG", "SET", "requirepass", password)
	proc.Eventually(t, proc.Timeout, "the finding ends", func() error {
		if got := fmt.Sprint(closed.MustDo("RAFT.DOCTOR")); strings.Contains(got, "users-differ") {
			return fmt.Errorf("got %s", got)
		}
		return nil
	})
}

func TestSlowLogHidesEverySecret(t *testing.T) {
	t.Parallel()
	n := proc.StartCluster(t, 1).Leader()
	n.MustDo("CONFIG", "SET", "slowlog-log-slower-than", 0)
	monitor := dialAs(t, n, "", "")
	monitor.send(line("MONITOR"))
	dialAs(t, n, "", "").last("CONFIG SET join-token hush", "CONFIG SET sentinel-requirepass hush", "CONFIG SET primaryauth hush",
		"RAFT.NODE CONFIG SET join-token hush", "RAFT.READ LOCAL AUTH hush", "RAFT.READ BOUNDED 1 ACL SETUSER u >hush",
		"COMMAND GETKEYS RAFT.ONCE 1 1 RAFT.FENCE AUTH hush", "SENTINEL SET mymaster auth-pass hush", "MIGRATE h 1 k 0 1 AUTH hush AUTH2 u hush")()
	if got := fmt.Sprint(n.MustDo("SLOWLOG", "GET", 100)) + monitor.last()(); strings.Contains(got, "hush") || !strings.Contains(got, "join-token (redacted)") {
		t.Errorf("got %s", got)
	}
}

func TestRecoveryThatOpensNeedsConfirmation(t *testing.T) {
	t.Parallel()
	for _, change := range [][]any{{"CONFIG", "SET", "requirepass", password}, {"RAFT.TOKEN", "CREATE"}} {
		n := proc.StartCluster(t, 1).Leader()
		n.MustDo("SET", "k", "v")
		before, err := n.Status()
		proc.Must(t, err)
		n.MustDo(change...)
		n.Kill()
		args := []string{"recover", "--yes", "--data-dir", n.Dir, "--until", fmt.Sprint(before.CommitIndex)}
		if out, err := runTool(t, args...); err == nil || !strings.Contains(out, "--accept weaker-access") {
			t.Fatalf("without %v: got %v, %s", change, err, out)
		}
		mustRun(t, append(args, "--accept", "weaker-access")...)
	}
}

func TestRecoveryFromAnOpenMemberNeedsConfirmation(t *testing.T) {
	t.Parallel()
	open, closed := proc.NewNode(t, "node1"), proc.NewNode(t, "node2", "--requirepass", password)
	closed.Password = password
	open.Start().WaitReady(proc.Timeout).MustDo("ACL", "SETUSER", "joiner", "on", ">"+password, "+raft.join")
	proc.ClusterOf(t, open, closed.Start("--join", open.Raft)).WaitVoters(2)
	awaitReply(t, closed, "[default joiner]", "ACL", "USERS")
	open.Kill() // first, so that no election makes the other log newer
	closed.Term()
	if out, err := runTool(t, "recover", "--yes", "--data-dir", open.Dir, "--compare", closed.Dir); err == nil || !strings.Contains(out, "required a password, but") {
		t.Errorf("got %v, %s", err, out)
	}
}
