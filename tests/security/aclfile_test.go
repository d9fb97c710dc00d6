//go:build integration

package security

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

const (
	oldUsers = "user default on >" + password + " ~* &* +@all\nuser app on >old ~* +@all\nuser gone on >pw ~* +@all\n"
	newUsers = "user app on >new ~* +@all\nuser added on >pw ~* +@all\n"
)

func writeACL(t *testing.T, path, text string) string {
	t.Helper()
	proc.Must(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

// awaitLogins waits until a node accepts exactly the logins of newUsers, and still needs a password.
func awaitLogins(t *testing.T, n *proc.Node) {
	t.Helper()
	awaitReply(t, n, "[added app default]", "ACL", "USERS")
	wantOnlyErrors(t, dialAs(t, n, "", "").last("AUTH app old", "AUTH gone pw", "AUTH default wrong", "ACL WHOAMI")())
	if got := dialAs(t, n, "", "").last("AUTH app new", "AUTH added pw")(); got != "+OK\r\n+OK\r\n" {
		t.Errorf("%s: the new logins got %q", n.ID, got)
	}
}

func TestACLLoadAppliesToAllNodes(t *testing.T) {
	t.Parallel()
	var nodes []*proc.Node
	files := make(map[*proc.Node]string)
	for i := range 3 {
		id := fmt.Sprint("node", i+1)
		file := writeACL(t, filepath.Join(t.TempDir(), "users.acl"), oldUsers+"user only-"+id+" on >pw +@all\n")
		n := proc.NewNode(t, id, "--aclfile", file, "--follower-mode", []string{"redirect", "forward", "forward"}[i])
		n.Password, files[n], nodes = password, file, append(nodes, n)
	}
	c := proc.StartClusterOf(t, nodes...)
	follower := nodes[1]
	if c.Leader() == follower {
		follower = nodes[2]
	}
	for _, bad := range []string{"user x on +nosuch", "user app off", "app on", "user x (+get (+set )", "user x on >${PASSWORD}"} {
		writeACL(t, files[follower], newUsers+bad)
		if _, err := follower.Do("ACL", "LOAD"); err == nil || !strings.Contains(err.Error(), "line 3") {
			t.Errorf("ACL LOAD with %q: got %v, want an error about line 3", bad, err)
		}
	}
	wantUsers(t, follower, "[app default gone only-"+follower.ID+"]")

	writeACL(t, files[follower], newUsers)
	follower.MustDo("ACL", "LOAD")
	for _, n := range nodes {
		awaitLogins(t, n)
	}
	for _, n := range nodes { // two nodes still have the old file, and the third has no default user
		n.Term()
	}
	for _, n := range nodes {
		n.Start()
	}
	c.Leader()
	for _, n := range nodes {
		awaitLogins(t, n)
	}

	n := nodes[0]
	n.MustDo("ACL", "SETUSER", "gone", "on", ">back", "(~a +get)")
	n.MustDo("ACL", "DELUSER", "app")
	n.MustDo("ACL", "SAVE")
	saved := fmt.Sprint(n.MustDo("ACL", "LIST"))
	n.MustDo("ACL", "SETUSER", "unsaved")
	n.MustDo("ACL", "LOAD")
	wantUsers(t, n, "[added default gone]")
	if got := fmt.Sprint(n.MustDo("ACL", "LIST")); got != saved {
		t.Errorf("after SAVE and LOAD the users are %s, want %s", got, saved)
	}
	n.MustDo("ACL", "SETUSER", "")
	if _, err := n.Do("ACL", "SAVE"); err == nil {
		t.Error("ACL SAVE wrote a user that cannot be loaded")
	}
}

func TestACLLoadWithGroups(t *testing.T) {
	t.Parallel()
	file := writeACL(t, filepath.Join(t.TempDir(), "users.acl"), "user app on >old ~* +@all\n")
	home, g2 := twoGroups(t, "--aclfile", file)
	home.MustDo("ACL", "SETUSER", "gone", "on", ">pw")
	writeACL(t, file, newUsers)
	g2.MustDo("ACL", "LOAD")
	awaitLogins(t, home)
	awaitLogins(t, g2)
}
