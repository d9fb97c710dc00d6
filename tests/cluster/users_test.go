//go:build integration

package cluster

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// TestUsers creates a user on one node. The user must exist on all nodes, for both protocols,
// and survive kill -9 of all nodes. After its deletion it must be gone everywhere, with its
// connections.
func TestUsers(t *testing.T) {
	t.Parallel()
	c := proc.StartCluster(t, 3)
	leader, follower := c.Leader(), c.Follower()
	follower.MustDo("ACL", "SETUSER", "app", "on", ">pw", "+@all", "-@dangerous", "~app:*", "&*")
	list := fmt.Sprint(follower.MustDo("ACL", "LIST"))
	for _, n := range c.Nodes {
		n := n
		proc.Eventually(t, proc.Timeout, n.ID+" knows the user", func() error {
			if got := fmt.Sprint(n.MustDo("ACL", "LIST")); got != list {
				return errors.New(got)
			}
			return nil
		})
	}
	app := redis.NewClusterClient(&redis.ClusterOptions{Addrs: c.Addrs(), Username: "app", Password: "pw", ReadTimeout: proc.Timeout})
	defer app.Close()
	if err := app.Set(ctx, "app:1", "v", 0).Err(); err != nil {
		t.Fatal(err)
	}
	if err := app.Set(ctx, "other", "v", 0).Err(); err == nil || !strings.HasPrefix(err.Error(), "NOPERM ") {
		t.Errorf("another's key: %v", err)
	}
	if _, err := leader.Do("CONFIG", "SET", "requirepass", "sesame"); err != nil {
		t.Fatal(err)
	}

	for _, n := range c.Nodes {
		proc.Eventually(t, proc.Timeout, n.ID+" has persisted its users", func() error {
			text, err := os.ReadFile(filepath.Join(n.Dir, "users.json"))
			if err == nil && !strings.Contains(string(text), `"ZGVmYXVsdA=="`) { // default
				err = errors.New(string(text))
			}
			return err
		})
	}
	for _, n := range c.Nodes {
		n.Kill()
	}
	for _, n := range c.Nodes {
		n.Start()
		// Check the first node alone too. Without a leader, it uses its last known ACL.
		proc.Eventually(t, proc.Timeout, n.ID+" answers", func() error {
			anonymous := redis.NewClient(&redis.Options{Addr: n.RESP, Protocol: 2, MaxRetries: -1, DisableIdentity: true, ReadTimeout: proc.Timeout})
			defer anonymous.Close()
			err := anonymous.Do(ctx, "CONFIG", "GET", "port").Err()
			switch {
			case err == nil:
				t.Errorf("%s accepts unauthenticated clients", n.ID)
			case !strings.HasPrefix(err.Error(), "NOAUTH "):
				return err
			}
			return nil
		})
	}
	admin := redis.NewClusterClient(&redis.ClusterOptions{Addrs: c.Addrs(), Password: "sesame", ReadTimeout: proc.Timeout})
	defer admin.Close()
	proc.Eventually(t, proc.Timeout, "user is restored", func() error { return app.Get(ctx, "app:1").Err() })
	leader = leaderBy(t, c, "sesame")
	for _, tt := range []struct {
		user, path string
		want       int
	}{
		{"app", "/key/app:1", 200}, {"app", "/key/other", 403}, {"app", "/status", 403}, {"default", "/key/other", 404}, {"nobody", "/key/app:1", 401},
	} {
		r, _ := http.NewRequest("GET", "http://"+leader.HTTP+tt.path, nil)
		r.SetBasicAuth(tt.user, map[string]string{"default": "sesame"}[tt.user]+map[string]string{"app": "pw"}[tt.user])
		res, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		body, _ := io.ReadAll(res.Body)
		res.Body.Close()
		if res.StatusCode != tt.want || tt.want >= 400 && !strings.HasPrefix(string(body), `{"error":`) {
			t.Errorf("%s %s: %d %s, want %d", tt.user, tt.path, res.StatusCode, body, tt.want)
		}
	}

	// Open one connection per node. Deleting the user on one node closes them all.
	var open []*redis.Conn
	for _, n := range c.Nodes {
		one := redis.NewClient(&redis.Options{Addr: n.RESP, Username: "app", Password: "pw", MaxRetries: -1, ReadTimeout: proc.Timeout})
		defer one.Close()
		conn := one.Conn()
		if err := conn.Ping(ctx).Err(); err != nil {
			t.Fatal(err)
		}
		open = append(open, conn)
	}
	if n, err := admin.Do(ctx, "ACL", "DELUSER", "app").Int(); n != 1 || err != nil {
		t.Fatal(n, err)
	}
	for i, conn := range open {
		proc.Eventually(t, proc.Timeout, c.Nodes[i].ID+" cuts the connection", func() error {
			switch err := conn.Ping(ctx).Err(); {
			case err == nil:
				return errors.New("it answers")
			case strings.HasPrefix(err.Error(), "NOPERM"), strings.HasPrefix(err.Error(), "NOAUTH"):
				t.Errorf("answered %v", err)
			}
			return nil
		})
	}
	if err := app.Get(ctx, "app:1").Err(); err == nil {
		t.Error("a user that was deleted still reads")
	}
}

// leaderBy finds the leader among password-protected nodes.
func leaderBy(t *testing.T, c *proc.Cluster, password string) (leader *proc.Node) {
	t.Helper()
	proc.Eventually(t, proc.Timeout, "a leader", func() error {
		for _, n := range c.Nodes {
			one := redis.NewClient(&redis.Options{Addr: n.RESP, Password: password, ReadTimeout: proc.Timeout})
			role, err := one.Do(ctx, "ROLE").Slice()
			one.Close()
			if err == nil && role[0] == "master" {
				leader = n
				return nil
			}
		}
		return errors.New("no leader")
	})
	return leader
}
