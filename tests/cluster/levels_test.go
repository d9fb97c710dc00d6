package cluster

import (
	"errors"
	"net/http"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// An isolated follower serves reads as long as the consistency level allows, and reports their
// staleness.
func TestLevelsWithoutALeader(t *testing.T) {
	t.Parallel()
	c := proc.StartCluster(t, 3, "--leader-wait", "1s")
	node := c.Follower()
	retry(t, c.Leader(), "SET", "k", "v", "EX", 3600)
	conn := plain(t, node).Conn()
	read := func(level ...any) (value, how string, age int64, err error) {
		value, err = conn.Do(ctx, append(append([]any{"RAFT.READ"}, level...), "GET", "k")...).Text()
		reported, _ := conn.Do(ctx, "RAFT.LEVEL").Val().(map[any]any)
		return value, reported["last_read_level"].(string), reported["last_read_age_ms"].(int64), err
	}
	proc.Eventually(t, proc.Timeout, "a read within 0 ms", func() error {
		value, how, age, err := read("BOUNDED", 0)
		if redis.HasErrorPrefix(err, "CLUSTERDOWN") { // a busy machine can exceed --leader-wait
			return err
		}
		if value != "v" || how != "linearizable" || age != 0 {
			t.Errorf("within 0 ms: %q, %s, %d ms old, %v", value, how, age, err)
		}
		return nil
	})
	for _, n := range c.Nodes {
		if n != node {
			n.Kill()
		}
	}
	if value, how, _, err := read("BOUNDED", 3_600_000); value != "v" || how != "bounded" {
		t.Errorf("within an hour: %q, %s, %v", value, how, err)
	}
	proc.Eventually(t, proc.Timeout, "the state gets too old", func() error {
		if _, _, _, err := read("BOUNDED", 100); err == nil || !strings.HasPrefix(err.Error(), "CLUSTERDOWN") {
			return errors.Join(errors.New("no CLUSTERDOWN"), err)
		}
		return nil
	})
	if value, how, age, err := read("LOCAL"); value != "v" || how != "local" || age < 1000 {
		t.Errorf("local, a second later: %q, %s, %d ms old, %v", value, how, age, err)
	}
	web, done := node.HTTPClient()
	defer done()
	for _, level := range []string{"local", ""} {
		req, err := http.NewRequest("GET", node.URL("/key/k"), nil)
		proc.Must(t, err)
		req.Header.Set("Read-Level", level)
		res, err := web.Do(req)
		proc.Must(t, err)
		res.Body.Close()
		if (res.StatusCode == 200) != (level != "") || res.Header.Get("Read-Level") != level {
			t.Errorf("GET at the level %q: %s, %v", level, res.Status, res.Header)
		}
	}
	if err := node.ReadOnly().Get(ctx, "k").Err(); err == nil {
		t.Error("a read after READONLY has succeeded without a leader")
	}
	if s, err := node.Status(); err != nil || s.NodeID != node.ID || len(s.Nodes) != 3 {
		t.Errorf("RAFT.STATUS in a minority: %+v, %v, want all three nodes", s, err)
	}
	if err := conn.Get(ctx, "k").Err(); err == nil {
		t.Error("per-request consistency level persisted")
	}
	proc.Must(t, conn.Do(ctx, "RAFT.LEVEL", "LOCAL").Err())
	if left, err := conn.PTTL(ctx, "k").Result(); err != nil || left.Milliseconds() > 3_599_000 {
		t.Errorf("a second later, %s of an hour are left, %v", left, err)
	}
	if err := conn.Set(ctx, "k", "w", 0).Err(); err == nil {
		t.Error("a write without a leader has succeeded")
	}
}
