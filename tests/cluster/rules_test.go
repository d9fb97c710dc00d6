//go:build integration

package cluster

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// TestUsersDuringUpgrade performs a rolling upgrade. The last release denies a user everything if
// it cannot parse one of the user's rules. While any node runs that release, no such rule may be
// logged, and users created or changed meanwhile must work on all nodes. After the upgrade, all
// rules are accepted and enforced on all nodes, including after a restart.
func TestUsersDuringUpgrade(t *testing.T) {
	t.Parallel()
	old := proc.BuildReleased(t)
	var nodes []*proc.Node
	for i := range 3 {
		n := proc.NewNode(t, fmt.Sprint("node", i+1))
		n.Binary = old
		nodes = append(nodes, n)
	}
	c := proc.StartClusterOf(t, nodes...)
	c.Leader().MustDo("ACL", "SETUSER", "app", "on", ">pw", "~*", "+@all", "-@dangerous")
	for _, n := range nodes[:2] {
		n.Term()
		n.Binary = ""
		n.Start().WaitReady(proc.Timeout)
	}
	usersWork := func(when string, users ...string) {
		t.Helper()
		for _, n := range nodes {
			for _, user := range users {
				proc.Eventually(t, proc.Timeout, fmt.Sprintf("%s: %s works on %s", when, user, n.ID), func() error {
					client := redis.NewClient(&redis.Options{Addr: n.RESP, Username: user, Password: "pw", MaxRetries: -1, DisableIdentity: true, ReadTimeout: proc.Timeout})
					defer client.Close()
					if err := client.Do(ctx, "ECHO", "x").Err(); err != nil {
						return err
					}
					if err := client.Do(ctx, "FLUSHALL").Err(); err == nil || !strings.HasPrefix(err.Error(), "NOPERM") {
						return fmt.Errorf("FLUSHALL: %w", errors.Join(err, errors.New("not refused")))
					}
					return nil
				})
			}
		}
	}
	for i, n := range nodes {
		for _, rule := range []string{"-monitor", "+script|kill", "(+subscribe)"} {
			if _, err := n.Do("ACL", "SETUSER", "app", rule); err == nil {
				t.Errorf("%s accepts %s, which %s cannot parse", n.ID, rule, nodes[2].ID)
			}
		}
		n.MustDo("ACL", "SETUSER", "app", "+@read", "-@admin")
		n.MustDo("ACL", "SETUSER", fmt.Sprint("new", i), "on", ">pw", "~*", "+@connection", "+@read", "-@dangerous")
	}
	usersWork("during the upgrade", "app", "new0", "new1", "new2")
	for _, n := range nodes[:2] { // test suites typically start with this
		n.MustDo("FUNCTION", "FLUSH")
		if _, err := n.Do("FCALL", "f", 0); err == nil || !strings.Contains(err.Error(), "unknown command") {
			t.Errorf("%s supports functions while %s does not: %v", n.ID, nodes[2].ID, err)
		}
	}

	nodes[2].Term()
	nodes[2].Binary = ""
	nodes[2].Start().WaitReady(proc.Timeout)
	_, knows, err := versions(nodes)
	proc.Must(t, err)
	newest := []int64{knows[0], knows[0], knows[0]}
	proc.Eventually(t, proc.Timeout, "the upgrade is finalized", func() error {
		_, err := nodes[0].Do("RAFT.UPGRADE")
		return err
	})
	awaitVersions(t, nodes, newest, newest)
	nodes[0].MustDo("ACL", "SETUSER", "app", "-monitor", "+script|kill", "(+subscribe)")
	usersWork("after the upgrade", "app", "new0", "new1", "new2")
	for _, n := range nodes {
		n.Term()
		n.Start().WaitReady(proc.Timeout)
		if list := fmt.Sprint(n.MustDo("ACL", "LIST")); !strings.Contains(list, "-monitor +script|kill (resetchannels -@all +subscribe)") {
			t.Errorf("%s has lost rules: %s", n.ID, list)
		}
	}
	usersWork("after a restart", "app", "new0", "new1", "new2")
}
