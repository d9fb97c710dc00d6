//go:build integration

package cluster

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// Users and the password survive kill -9 of all nodes, and apply before there is a leader.
func TestUsersSurviveKillingAllNodes(t *testing.T) {
	t.Parallel()
	c := proc.StartCluster(t, 3)
	leader, follower := c.Leader(), c.Follower()
	follower.MustDo("ACL", "SETUSER", "app", "on", ">pw", "+@all", "-@dangerous", "~app:*", "&*")
	list := fmt.Sprint(follower.MustDo("ACL", "LIST"))
	for _, n := range c.Nodes {
		proc.Eventually(t, proc.Timeout, n.ID+" knows the user", func() error {
			if got := fmt.Sprint(n.MustDo("ACL", "LIST")); got != list {
				return errors.New(got)
			}
			return nil
		})
	}
	app := redis.NewClusterClient(&redis.ClusterOptions{Addrs: c.Addrs(), Username: "app", Password: "pw", ReadTimeout: proc.Timeout})
	defer app.Close()
	proc.Must(t, app.Set(ctx, "app:1", "v", 0).Err())
	leader.MustDo("CONFIG", "SET", "requirepass", "sesame")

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
	proc.Must(t, has(app.Set(ctx, "other", "v", 0).Err(), "NOPERM "))
	proc.Must(t, has(app.Do(ctx, "RAFT.STATUS").Err(), "NOPERM "))
	proc.Must(t, admin.Set(ctx, "other", "v", 0).Err())
}
