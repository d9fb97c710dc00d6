//go:build integration

package security

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/ports"
)

// setPassword sets the default user's password in the log, and makes the nodes' clients use it.
func setPassword(t *testing.T, c *proc.Cluster, password string) {
	t.Helper()
	c.Leader().MustDo("CONFIG", "SET", "requirepass", password)
	for _, n := range c.Nodes {
		n.SetPassword(password)
	}
}

// aclFile returns a file that defines administrators with the password "pw".
func aclFile(t *testing.T, users ...string) string {
	t.Helper()
	path, text := filepath.Join(t.TempDir(), "users.acl"), ""
	for _, user := range users {
		text += "user " + user + " on >pw ~* &* +@all\n"
	}
	proc.Must(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

func runTool(t *testing.T, args ...string) (string, error) {
	cmd := exec.Command(proc.Build(t), args...)
	cmd.Env = proc.Environ()
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func mustRun(t *testing.T, args ...string) {
	t.Helper()
	if out, err := runTool(t, args...); err != nil {
		t.Fatalf("raftkv %s: %v: %s", args, err, out)
	}
}

func awaitListening(t *testing.T, n *proc.Node) {
	t.Helper()
	proc.Eventually(t, proc.Timeout, n.ID+" listens", func() error {
		conn, err := net.Dial("tcp", n.HTTP)
		if err == nil {
			conn.Close()
		}
		return err
	})
}

// awaitReply repeats a command until its reply or error contains want.
func awaitReply(t *testing.T, n *proc.Node, want string, args ...any) {
	t.Helper()
	proc.Eventually(t, proc.Timeout, fmt.Sprint(args, " returns ", want), func() error {
		if got := fmt.Sprint(n.Do(args...)); !strings.Contains(got, want) {
			return fmt.Errorf("got %s", got)
		}
		return nil
	})
}

// last sends inline commands, and returns a function that reads all replies up to the end of the connection.
func (c *client) last(commands ...string) (replies func() string) {
	_, _ = io.WriteString(c, strings.Join(commands, "\r\n")+"\r\nQUIT\r\n")
	return func() string {
		c.ask, c.end = "\r\n", mark
		return strings.TrimSuffix(c.send(""), "+OK\r\n")
	}
}

func wantOnlyErrors(t *testing.T, replies string) {
	t.Helper()
	for reply := range strings.Lines(replies) {
		if reply[0] != '-' {
			t.Errorf("got %.300q, want only errors", replies)
			return
		}
	}
}

func wantUsers(t *testing.T, n *proc.Node, want string) {
	t.Helper()
	if got := fmt.Sprint(n.MustDo("ACL", "USERS")); got != want {
		t.Errorf("the users are %s, want %s", got, want)
	}
}

// twoGroups starts two groups of one node, with the administrator "boss". The key foo is in g2.
func twoGroups(t *testing.T, g2Flags ...string) (home, g2 *proc.Node) {
	t.Helper()
	s := proc.ShardedOf(t, proc.StartCluster(t, 1), g2Flags...)
	setPassword(t, s.Home, password)
	s.Admin("ACL", "SETUSER", "boss", "on", ">pw", "~*", "&*", "+@all")
	g2 = s.Add("g2", 1).Nodes[0]
	s.WaitBalanced()
	awaitReply(t, g2, "OK", "SET", "foo", "value")
	return s.Home.Nodes[0], g2
}

// recoverGroup gives the group of n a second voter, loses it, and recovers n, which stays stopped.
func recoverGroup(t *testing.T, n *proc.Node) {
	t.Helper()
	lost := proc.NewNode(t, "lost", append(joinPassword, "--join", n.Raft)...)
	lost.Password = password
	proc.ClusterOf(t, n, lost.Start()).WaitVoters(2)
	lost.Kill()
	n.Kill()
	mustRun(t, "recover", "--yes", "--data-dir", n.Dir)
}

const recreateBoss = "ACL SETUSER boss on >pw ~* &* +@all"

func TestJoiningNodeFailsClosed(t *testing.T) {
	t.Parallel()
	c := proc.StartCluster(t, 1)
	leader := c.Leader()
	leader.MustDo("SET", "k", "v")
	setPassword(t, c, password)
	leader.Signal(syscall.SIGSTOP)
	n := proc.NewNode(t, "node2", "--join", leader.Raft, "--follower-mode", "forward", "--leader-wait", "3s").Start()
	awaitListening(t, n)
	var pending []func() string
	for _, command := range []string{"GET k", "PSUBSCRIBE *", recreateBoss} {
		anonymous := dialAs(t, n, "", "")
		anonymous.send("") // the node has given up waiting for the users
		pending = append(pending, anonymous.last(command))
	}
	leader.Signal(syscall.SIGCONT)
	for _, replies := range pending {
		wantOnlyErrors(t, replies())
	}
	wantUsers(t, leader, "[default]")
}

func TestOperatorStopsAJoiningNode(t *testing.T) {
	t.Parallel()
	n := proc.NewNode(t, "node2", "--join", ports.Free(t), "--requirepass", password, "--leader-wait", "1s").Start()
	awaitListening(t, n)
	got := dialAs(t, n, "default", password).last("CONFIG SET loglevel debug", "CONFIG SET requirepass other", "SHUTDOWN")()
	if err := n.Wait(proc.Timeout); err != nil || !strings.HasPrefix(got, "+OK\r\n-CLUSTERDOWN") {
		t.Errorf("got %q, and the exit %v", got, err)
	}
}

// The cluster may have a password, so the error must be one that clients retry.
func TestAuthOnAJoiningNode(t *testing.T) {
	t.Parallel()
	n := proc.NewNode(t, "node2", "--join", ports.Free(t), "--leader-wait", "1s").Start()
	awaitListening(t, n)
	for _, login := range []string{"AUTH pw", "AUTH app pw", "HELLO 3 AUTH app pw"} {
		if got := dialAs(t, n, "", "").last(login)(); !strings.HasPrefix(got, "-CLUSTERDOWN This node lacks its cluster's users") {
			t.Errorf("%s: got %q, want CLUSTERDOWN", login, got)
		}
	}
	for _, path := range []string{"/key/k", "/get/k", "/status"} {
		if status, text := httpDo(t, n, "GET", path, "", "app", "pw"); status != http.StatusServiceUnavailable || !strings.Contains(text, "lacks its cluster's users") {
			t.Errorf("GET %s: got %d %s, want 503", path, status, text)
		}
	}
	r, err := http.NewRequestWithContext(ctx, "POST", n.URL("/console/api/login"), strings.NewReader(`{"user":"app","password":"pw"}`))
	proc.Must(t, err)
	r.Header.Set("Console-Session", "none")
	r.Header.Set("Content-Type", "application/json")
	r.Close = true
	res, err := new(http.Client).Do(r)
	proc.Must(t, err)
	defer res.Body.Close()
	if res.StatusCode != http.StatusServiceUnavailable {
		t.Errorf("console login: got %s, want 503", res.Status)
	}
}

func TestGroupMissesAPasswordChange(t *testing.T) {
	t.Parallel()
	home, g2 := twoGroups(t)
	g2.Term()
	awaitReply(t, home, "catch up later", "ACL", "SETUSER", "boss", "resetpass", ">new")
	missed := proc.CopyDir(t, g2.Dir)
	awaitListening(t, g2.Start())
	wantOnlyErrors(t, dialAs(t, g2, "", "").last("AUTH boss pw", "GET foo")())

	// Without the home group, g2 serves with the users that it has, says so, and later ends the outdated login.
	g2.Kill()
	home.Kill()
	g2.Dir = missed
	g2.Start().WaitReady(proc.Timeout)
	outdated, valid := dialAs(t, g2, "boss", "pw"), dialAs(t, g2, "default", password)
	awaitReply(t, g2, "OK", "SET", "foo", "later")
	if !t.Failed() {
		awaitReply(t, g2, "[users-stale]", "RAFT.DOCTOR")
	}
	home.Start().WaitReady(proc.Timeout)
	awaitReply(t, g2, fmt.Sprint(home.MustDo("ACL", "LIST")), "ACL", "LIST")
	wantOnlyErrors(t, outdated.last("GET foo")())
	if got := valid.send(line("GET", "foo")); got != "$5\r\nlater\r\n" {
		t.Errorf("a valid login got %q", got)
	}
}

func TestDeletedUserCannotReturnThroughAPausedGroup(t *testing.T) {
	t.Parallel()
	home, g2 := twoGroups(t)
	connections := map[string]*client{}
	for _, command := range []string{recreateBoss, "CONFIG SET maxmemory 1gb", "RAFT.TOKEN CREATE", "RAFT.GROUP REMOVE g2", "FUNCTION FLUSH"} {
		connections[command] = dialAs(t, g2, "boss", "pw")
	}
	g2.Signal(syscall.SIGSTOP)
	awaitReply(t, home, "catch up later", "ACL", "DELUSER", "boss")
	var pending []func() string
	for command, c := range connections {
		pending = append(pending, c.last(command))
	}
	g2.Signal(syscall.SIGCONT)
	for _, replies := range pending {
		wantOnlyErrors(t, replies())
	}
	wantUsers(t, home, "[default]")
}

func TestRecoveredGroupServesNothing(t *testing.T) {
	t.Parallel()
	home, g2 := twoGroups(t)
	recoverGroup(t, g2)
	awaitReply(t, home, "catch up later", "ACL", "DELUSER", "boss")
	g2.Start().WaitReady(proc.Timeout)
	for _, command := range []string{"SYNC", "KEYS *", recreateBoss} {
		wantOnlyErrors(t, dialAs(t, g2, "boss", "pw").last(command)())
	}
	wantUsers(t, home, "[default]")
	joiner(t, "node2", g2.Raft, token(t, home)).Start().WaitReady(proc.Timeout)
}

func TestRecoveredHomeGroupDoesNotReviveUsers(t *testing.T) {
	t.Parallel()
	home, g2 := twoGroups(t)
	before, err := home.Status()
	proc.Must(t, err)
	awaitReply(t, home, " <nil>", "ACL", "DELUSER", "boss")
	awaitReply(t, g2, "[default]", "ACL", "USERS")
	home.Kill()
	mustRun(t, "recover", "--yes", "--accept", "weaker-access", "--data-dir", home.Dir, "--until", fmt.Sprint(before.CommitIndex))
	home.Start().WaitReady(proc.Timeout)
	awaitReply(t, home, "g2 has newer users", "RAFT.GROUP", "ADD", "home", home.Raft)
	wantOnlyErrors(t, dialAs(t, home, "boss", "pw").last("RAFT.GROUP ADD home "+home.Raft+" FORCE", "KEYS *", "SYNC")())
	wantUsers(t, g2, "[default]")
	awaitReply(t, home, "OK", "RAFT.GROUP", "ADD", "home", home.Raft, "FORCE")
}

// As in Redis, a client stays logged in when its password is changed, on whichever node.
func TestLoginOutlivesItsPassword(t *testing.T) {
	t.Parallel()
	home, g2 := twoGroups(t)
	clients := []*client{dialAs(t, home, "boss", "pw"), dialAs(t, g2, "boss", "pw")}
	awaitReply(t, g2, "OK", "ACL", "SETUSER", "other") // confirms the logins to g2
	awaitReply(t, home, "OK", "ACL", "SETUSER", "boss", "resetpass", ">new")
	for _, c := range clients {
		if got := c.send(line("ACL", "WHOAMI")); got != "$4\r\nboss\r\n" {
			t.Errorf("got %q, want boss", got)
		}
	}
}
