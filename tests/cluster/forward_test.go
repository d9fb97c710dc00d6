package cluster

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

func forwarding(t *testing.T, flags ...string) *proc.Cluster {
	return proc.StartCluster(t, 3, append(flags, "--follower-mode", "forward", "--leader-wait", "30s")...)
}

// plain returns a single-node client that neither follows redirects nor retries.
func plain(t *testing.T, n *proc.Node, change ...func(*redis.Options)) *redis.Client {
	o := &redis.Options{Addr: n.RESP, MaxRetries: -1, ReadTimeout: proc.Timeout, WriteTimeout: proc.Timeout, PoolSize: 32}
	for _, c := range change {
		c(o)
	}
	client := redis.NewClient(o)
	t.Cleanup(func() { client.Close() })
	return client
}

// A permission revoked at the leader is immediately enforced at followers.
func testForwardingAsTheSameUser(t *testing.T, c *proc.Cluster) {
	leader, node := c.Leader(), c.Follower()
	leader.MustDo("ACL", "SETUSER", "ann", "on", ">secret", "+@all", "~*")
	client := plain(t, node, func(o *redis.Options) { o.Username, o.Password = "ann", "secret" })
	for range 20 {
		leader.MustDo("ACL", "SETUSER", "ann", "+set")
		proc.Must(t, client.Set(ctx, "k", "v", 0).Err())
		leader.MustDo("ACL", "SETUSER", "ann", "-set")
		if err := client.Set(ctx, "k", "w", 0).Err(); err == nil || !strings.HasPrefix(err.Error(), "NOPERM") {
			t.Fatalf("SET without the permission: %v", err)
		}
	}
	leader.MustDo("ACL", "SETUSER", "ann", "-strlen")
	if err := client.Do(ctx, "RAFT.READ", "LINEARIZABLE", "STRLEN", "k").Err(); err == nil || !strings.HasPrefix(err.Error(), "NOPERM") {
		t.Errorf("a read with a level, without the permission: %v", err)
	}
	served := make(chan string, 1)
	for _, rule := range []string{"+set", "-blpop"} {
		go func() { served <- fmt.Sprint(client.BLPop(ctx, 0, "jobs").Result()) }()
		awaitBlocked(t, node, 1)
		leader.MustDo("ACL", "SETUSER", "ann", rule)
		leader.MustDo("RPUSH", "jobs", "job")
		if got := receive(t, served); strings.Contains(got, "NOPERM") != (rule == "-blpop") {
			t.Errorf("after %s the blocked client got %s", rule, got)
		}
	}
	if left := leader.MustDo("LLEN", "jobs"); left != int64(1) {
		t.Errorf("%v jobs are left, want 1", left)
	}
}

// Follower reads use the leader's clock, even though an idle cluster logs no timestamps.
func testTimeAtAFollower(t *testing.T, c *proc.Cluster) {
	client := plain(t, c.Follower())
	proc.Must(t, client.Set(ctx, "long", "v", time.Hour).Err())
	written := time.Now()
	time.Sleep(300 * time.Millisecond) // real time must elapse
	passed := time.Since(written)
	if left := client.PTTL(ctx, "long").Val(); left > time.Hour-passed+10*time.Millisecond {
		t.Errorf("%s after the write, %s are left", passed, left)
	}
	for range 20 {
		proc.Must(t, client.Set(ctx, "short", "v", 5*time.Millisecond).Err())
		time.Sleep(7 * time.Millisecond)
		if err := client.Get(ctx, "short").Err(); !errors.Is(err, redis.Nil) {
			t.Fatalf("GET of a key that has expired: %v", err)
		}
	}
}

func (lim limits) testWaitAndHTTPAtAFollower(t *testing.T, c *proc.Cluster) {
	node := c.Follower()
	conn := plain(t, node).Conn()
	proc.Must(t, conn.Set(ctx, "k", "v", 0).Err())
	if n, err := conn.Wait(ctx, 2, 0).Result(); n != 2 || err != nil {
		t.Errorf("WAIT 2 0 = %d, %v", n, err)
	}
	proc.Eventually(t, lim.within(0), "WAIT 3 50", func() error {
		n, err := conn.Wait(ctx, 3, 50*time.Millisecond).Result()
		if n > 2 || err != nil {
			t.Fatalf("WAIT 3 50 = %d, %v", n, err)
		}
		if n < 2 {
			return fmt.Errorf("got %d, want 2", n)
		}
		return nil
	})
	web, done := node.HTTPClient()
	defer done()
	web.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	for _, method := range []string{"PUT", "GET", "DELETE"} {
		req, err := http.NewRequest(method, node.URL("/key/web"), strings.NewReader(`{"value": "v"}`))
		proc.Must(t, err)
		res, err := web.Do(req)
		proc.Must(t, err)
		if res.Body.Close(); res.StatusCode/100 != 2 {
			t.Errorf("%s at a follower: %s", method, res.Status)
		}
	}
}

// A removed node closes a redirect-unaware client's connection instead of sending MOVED, so that a
// load balancer can pick another node.
func testRemovedNodeForwardsNothing(t *testing.T, c *proc.Cluster) {
	node := c.Follower()
	conn := plain(t, node).Conn()
	proc.Must(t, conn.Set(ctx, "k", "v", 0).Err())
	c.Leader().MustDo("RAFT.LEAVE", node.ID)
	proc.Eventually(t, proc.Timeout, "the node knows of it", func() error {
		if s, err := node.Status(); err != nil || s.Role != "removed" {
			return errors.New("not yet")
		}
		return nil
	})
	if err := conn.Set(ctx, "k", "w", 0).Err(); err == nil || !strings.HasPrefix(err.Error(), "CLUSTERDOWN") {
		t.Errorf("SET at a removed node: %v", err)
	}
	if err := conn.Ping(ctx).Err(); err == nil {
		t.Error("the connection is still open")
	}
}
