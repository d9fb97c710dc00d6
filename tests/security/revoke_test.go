//go:build integration

package security

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/respclient"
)

// A revocation has an administrator at one node take access from the clients of another, which may be the same.
type revocation struct {
	admin, holder *proc.Node
	twoGroups     bool // the nodes are in different groups
	cases         int
}

func TestRevokedUsersLoseAccess(t *testing.T) {
	t.Parallel()
	start := func(t *testing.T, size int) *proc.Cluster {
		var nodes []*proc.Node
		for i := range size {
			file := writeACL(t, filepath.Join(t.TempDir(), "users.acl"), "")
			nodes = append(nodes, proc.NewNode(t, fmt.Sprint("node", i+1), "--follower-mode", "forward", "--aclfile", file))
		}
		return proc.StartClusterOf(t, nodes...)
	}
	check := func(t *testing.T, a, b *proc.Node, twoGroups bool) {
		r := &revocation{admin: a, holder: b, twoGroups: twoGroups}
		r.check(t)
		if a != b {
			r.admin, r.holder = b, a
			r.check(t)
		}
	}
	t.Run("one node", func(t *testing.T) {
		t.Parallel()
		n := start(t, 1).Leader()
		check(t, n, n, false)
	})
	t.Run("forwarding follower", func(t *testing.T) {
		t.Parallel()
		c := start(t, 2)
		check(t, c.Leader(), c.Follower(), false)
	})
	t.Run("two groups", func(t *testing.T) {
		t.Parallel()
		s := proc.ShardedOf(t, start(t, 1))
		s.Groups["g2"] = proc.StartClusterOf(t, proc.NewNode(t, "node2", "--group", "g2", "--follower-mode", "forward",
			"--aclfile", writeACL(t, filepath.Join(t.TempDir(), "users.acl"), "")))
		other := s.Groups["g2"].Nodes[0]
		s.Admin("RAFT.GROUP", "ADD", "g2", other.Raft)
		s.Move(resp.Slot("jobs"), resp.Slot("jobs"), "g2")
		check(t, s.Home.Nodes[0], other, true)
	})
}

func (r *revocation) check(t *testing.T) {
	for _, tt := range []struct{ begin, restrict string }{
		{"SUBSCRIBE news", "resetchannels"},
		{"PSUBSCRIBE n*", "resetchannels &news"},
		{"SSUBSCRIBE jobs", "resetchannels"},
		{"MONITOR", "-monitor"},
		{"CLIENT TRACKING ON BCAST PREFIX none", "-client|tracking"},
	} {
		for _, revoke := range []string{"ACL DELUSER %s", "ACL SETUSER %s " + tt.restrict, "ACL LOAD%.0s"} {
			t.Run(tt.begin+", AUTH, "+revoke, func(t *testing.T) {
				user, c := r.logIn(t)
				converse(t, c, tt.begin, []string{"AUTH default x", "HELLO 3 AUTH default x"}[r.cases%2])
				converse(t, dialRaw(t, r.admin), fmt.Sprintf(revoke, user))
				wantDisconnected(t, c)
			})
		}
	}
	transactions := []string{
		"ACL DELUSER %s; RPUSH jobs x",
		"RPUSH jobs x; ACL DELUSER %s",
		"ACL SETUSER %s -blpop; RPUSH jobs x",
		"ACL SETUSER %s resetkeys; EVAL \"return redis.call('RPUSH', KEYS[1], 'x')\" 1 jobs",
		"ACL LOAD%.0s; RPUSH jobs x",
	}
	if !r.twoGroups { // CLIENT KILL covers one group
		transactions = append(transactions, "ACL SETUSER %[1]s off; CLIENT KILL USER %[1]s; RPUSH jobs x")
	}
	for _, transaction := range transactions {
		t.Run("BLPOP, "+transaction, func(t *testing.T) {
			user, c := r.logIn(t)
			proc.Must(t, c.Send("BLPOP jobs 0\r\n"))
			proc.Eventually(t, proc.Timeout, "the client to block", func() error {
				for line := range strings.Lines(fmt.Sprint(r.holder.MustDo("CLIENT", "LIST"))) {
					if strings.Contains(line, " user="+user+" ") && strings.Contains(line, " flags=b") {
						return nil
					}
				}
				return errors.New("it is not blocked")
			})
			admin := dialRaw(t, r.admin)
			converse(t, admin, strings.Split("MULTI; "+fmt.Sprintf(transaction, user)+"; EXEC", "; ")...)
			if got := converse(t, admin, "LPOP jobs"); got != "$1\r\nx\r\n" {
				t.Errorf("the job is gone: got %q", got)
			}
		})
	}
	t.Run("a replica", func(t *testing.T) {
		user, c := r.logIn(t)
		proc.Must(t, c.Send("PSYNC ? -1\r\n"))
		_, err := c.ReadUntil("REDIS")
		proc.Must(t, err)
		converse(t, dialRaw(t, r.admin), "MULTI", "ACL SETUSER "+user+" -psync", "SET {jobs}k secret", "EXEC", "DEL {jobs}k")
		wantDisconnected(t, c)
	})
	t.Run("a script's message", func(t *testing.T) {
		user, c := r.logIn(t)
		converse(t, c, "SUBSCRIBE news")
		converse(t, dialRaw(t, r.admin), "MULTI", "ACL DELUSER "+user, `EVAL "redis.call('SET', KEYS[1], 1) redis.call('PUBLISH', 'news', 'secret')" 1 {jobs}k`, "EXEC")
		wantDisconnected(t, c)
	})
	t.Run("the transaction's own user", func(t *testing.T) {
		user, c := r.logIn(t)
		proc.Must(t, c.Send("MULTI\r\nACL DELUSER "+user+"\r\nSET {jobs}"+user+" 1\r\nCONFIG SET slowlog-max-len 77\r\nEXEC\r\n"))
		wantDisconnected(t, c)
		got := converse(t, dialRaw(t, r.admin), "EXISTS {jobs}"+user) + fmt.Sprint(r.holder.MustDo("CONFIG", "GET", "slowlog-max-len"))
		if !strings.HasPrefix(got, ":0") || strings.Contains(got, "77") {
			t.Errorf("the deleted user's commands have run: %q", got)
		}
	})
}

// logIn creates a user, and returns a RESP3 connection of that user.
func (r *revocation) logIn(t *testing.T) (string, *respclient.Conn) {
	r.cases++
	user := fmt.Sprint("user", r.cases)
	converse(t, dialRaw(t, r.admin), "ACL SETUSER "+user+" on >pw ~* &* +@all")
	c := dialRaw(t, r.holder)
	converse(t, c, "HELLO 3 AUTH "+user+" pw")
	return user, c
}

// converse runs commands that must succeed, and returns the last reply. It skips the lines of MONITOR.
func converse(t *testing.T, c *respclient.Conn, lines ...string) (reply string) {
	t.Helper()
	for _, line := range lines {
		proc.Must(t, c.Send(line+"\r\n"))
		for reply = ""; reply == "" || reply[0] == '+' && strings.Contains(reply, `] "`); {
			raw, err := c.ReceiveRaw()
			proc.Must(t, err)
			reply = string(raw)
		}
		if strings.HasPrefix(reply, "-") || strings.Contains(reply, "\r\n-") {
			t.Fatalf("%s: got %q", line, reply)
		}
	}
	return reply
}

// wantDisconnected checks that the server has closed c, without sending it the word "secret".
func wantDisconnected(t *testing.T, c *respclient.Conn) {
	t.Helper()
	_ = c.Send("PING alive\r\n") // fails if the connection is already reset
	for {
		switch line, err := c.ReadLine(); {
		case errors.Is(err, io.EOF), errors.Is(err, syscall.ECONNRESET):
			return
		case err != nil, line == "alive\r\n", line == "secret\r\n":
			t.Fatalf("got %q, %v, want the end of the connection", line, err)
		}
	}
}

func dialRaw(t *testing.T, n *proc.Node) *respclient.Conn {
	return respclient.Open(t, n.RESP, proc.Timeout)
}
