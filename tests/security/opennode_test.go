//go:build integration

package security

import (
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

var forwarding = []string{"--follower-mode", "forward"}

// joinPassword lets a node join although its configuration gives no user a password.
var joinPassword = []string{"--join-password", password}

// nodeWith returns a forwarding node whose clients log in with the usual password, which an open node accepts too.
func nodeWith(t *testing.T, id string, flags ...string) *proc.Node {
	n := proc.NewNode(t, id, slices.Concat(forwarding, flags)...)
	n.Password = password
	return n
}

// wantClosed checks that n serves nothing to a client without a password.
func wantClosed(t *testing.T, n *proc.Node) {
	t.Helper()
	for _, command := range []string{"GET k", "RAFT.READ LOCAL GET k", "FLUSHALL", "SUBSCRIBE news", "PUBLISH news x", "SYNC", "AUTH default wrong"} {
		if got := dialAs(t, n, "", "").last(command)(); !strings.HasPrefix(got, "-") {
			t.Fatalf("%s: %s got %.100q", n.ID, command, got)
		}
	}
	for _, path := range []string{"/key/k", "/backup", "/changes", "/status"} {
		if code, body := httpDo(t, n, "GET", path, "", "", ""); code != http.StatusUnauthorized {
			t.Fatalf("%s: GET %s got %d %.100q", n.ID, path, code, body)
		}
	}
}

// awaitAnonymous waits until the reply to a new connection's command starts with want.
func awaitAnonymous(t *testing.T, n *proc.Node, command, want string) {
	t.Helper()
	proc.Eventually(t, proc.Timeout, fmt.Sprintf("%s answers %s with %q", n.ID, command, want), func() error {
		c := dialAs(t, n, "", "")
		defer c.Close()
		if got := c.last(command)(); !strings.HasPrefix(got, want) {
			return fmt.Errorf("got %q", got)
		}
		return nil
	})
}

func restart(n *proc.Node, extra ...string) {
	n.Term()
	n.Start(extra...).WaitReady(proc.Timeout)
}

func TestForgottenPassword(t *testing.T) {
	t.Parallel()
	closed, open, third := nodeWith(t, "node1", "--requirepass", password), nodeWith(t, "node2", joinPassword...), nodeWith(t, "node3", joinPassword...)
	c := proc.StartClusterOf(t, closed, open, third)
	awaitReply(t, open, "OK", "SET", "k", "v")
	wantClosed(t, open)
	wantClosed(t, third)

	// The cluster stays closed without its only node that has the password.
	closed.Kill()
	c.Leader()
	restart(third)
	for _, n := range []*proc.Node{open, third} {
		wantClosed(t, n)
		awaitReply(t, n, "v", "GET", "k")
	}

	// Nobody knows the password now, and everybody knows that there was one.
	open.Term()
	third.Term()
	open.Start()
	third.Start().WaitReady(proc.Timeout)
	wantClosed(t, third)
	closed.Start()
	awaitReply(t, third, "v", "GET", "k")
	wantClosed(t, third)
}

func TestForgottenACLFile(t *testing.T) {
	t.Parallel()
	file := writeACL(t, filepath.Join(t.TempDir(), "users.acl"), "user default on >"+password+" ~* &* +@all -flushall\n")
	open, unrestricted := nodeWith(t, "node2", joinPassword...), nodeWith(t, "node3", "--requirepass", password)
	proc.StartClusterOf(t, nodeWith(t, "node1", "--aclfile", file), open, unrestricted)
	wantClosed(t, open)
	for _, n := range []*proc.Node{open, unrestricted} {
		if got := dialAs(t, n, "default", password).last("FLUSHALL")(); !strings.HasPrefix(got, "-NOPERM") {
			t.Errorf("%s: got %q", n.ID, got)
		}
	}
}

func TestPasswordRollsInAndOut(t *testing.T) {
	t.Parallel()
	c := proc.StartClusterOf(t, nodeWith(t, "node1"), nodeWith(t, "node2"), nodeWith(t, "node3"))
	roll := func(n *proc.Node, flags ...string) {
		t.Helper()
		restart(n, flags...)
		for _, n := range c.Nodes {
			awaitAnonymous(t, n, "AUTH default "+password+"\r\nSET k v", "+OK\r\n+OK\r\n")
		}
	}
	roll(c.Nodes[0], "--requirepass", password)
	wantClosed(t, c.Nodes[0])
	awaitAnonymous(t, c.Nodes[2], "GET k", "-NOAUTH")
	roll(c.Nodes[1], "--requirepass", password)
	roll(c.Nodes[2], "--requirepass", password)
	for _, n := range c.Nodes[:2] {
		roll(n)
		wantClosed(t, n)
	}
	roll(c.Nodes[2])
	for _, n := range c.Nodes {
		awaitAnonymous(t, n, "GET k", "$1")
	}
}

// The home group's leader gives the other groups a password that its own configuration lacks.
func TestForgottenPasswordWithGroups(t *testing.T) {
	t.Parallel()
	closed, open := proc.NewNode(t, "node1", "--requirepass", password), proc.NewNode(t, "node2", append(joinPassword, "--leader-priority", "9")...)
	closed.Password, open.Password = password, password
	home := proc.StartClusterOf(t, closed, open)
	awaitReply(t, open, "master", "ROLE")
	s := proc.ShardedOf(t, home)
	g2 := s.Add("g2", 1).Nodes[0]
	s.WaitBalanced()
	awaitReply(t, g2, "OK", "SET", "foo", "v")
	wantClosed(t, g2)
	wantClosed(t, open)
}

func TestEditedACLFileWithGroups(t *testing.T) {
	t.Parallel()
	file := writeACL(t, filepath.Join(t.TempDir(), "users.acl"), oldUsers+"user changed on >pw +@all\n")
	home := proc.NewNode(t, "node1", "--aclfile", file)
	home.Password = password
	s := proc.ShardedOf(t, proc.StartClusterOf(t, home))
	g2 := s.Add("g2", 1).Nodes[0]
	s.WaitBalanced()
	s.Admin("ACL", "SETUSER", "changed", "~*")

	writeACL(t, file, newUsers) // it also omits the password of the default user
	restart(home)
	wantOnlyErrors(t, dialAs(t, home, "", "").last("AUTH gone pw", "AUTH app old", "PING")())
	for _, n := range []*proc.Node{home, g2} {
		awaitReply(t, n, "[added app default]", "ACL", "USERS")
		awaitAnonymous(t, n, "AUTH app new", "+OK")
		wantOnlyErrors(t, dialAs(t, n, "", "").last("AUTH gone pw", "AUTH app old", "PING")())
	}
	home.AwaitLog(t, "user=gone", "deleted=true")
	home.AwaitLog(t, "user=default", "keeps the password")

	s.Admin("RAFT.GROUP", "REMOVE", "g2")
	proc.Eventually(t, proc.Timeout, "the removed group is not ready", func() error {
		if code, body := httpDo(t, g2, "GET", "/readyz", "", "", ""); code != http.StatusServiceUnavailable || !strings.Contains(body, "was removed") {
			return fmt.Errorf("got %d %s", code, body)
		}
		return nil
	})
}
