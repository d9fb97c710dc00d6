//go:build integration

package cluster

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// A new leader replays the stored reply of a command that its predecessor applied, in either
// protocol and only to the same user.
func testOnceOnThreeNodes(t *testing.T, c *proc.Cluster) {
	leader := c.Leader()
	leader.MustDo("ACL", "SETUSER", "ann", "on", ">secret", "~a*", "+@all")
	leader.MustDo("ACL", "SETUSER", "bob", "on", ">secret", "~*", "+@all")
	follower, ann := connectAs(t, c.Follower(), "ann", 2), connectAs(t, leader, "ann", 2)
	once := onceOf(t, follower)
	wantReply(t, follower, once+" 1 INCR a", "MOVED 15495 ")
	wantReply(t, follower, once+" 1 EVAL return␣redis.call('INCR','a') 0", "1")
	wantReply(t, follower, once+" 2 EVAL return␣redis.call('INCR','b') 0", "ERR ACL failure in script")
	wantReply(t, follower, once+" 3 EVAL_RO return␣redis.call('GET','a') 0", "1")
	wantReply(t, ann, "ZADD az 1.5 m 2 n", "2")
	wantReply(t, ann, once+" 4 ZPOPMIN az 1", "[m 1.5]")
	long := once + " 5 APPEND along " + strings.Repeat("x", 3<<20) // chunked
	wantReply(t, ann, long, "3145728")
	wantReply(t, ann, "SET ah v", "OK")
	if got := idempotent(t, leader, "ann DELETE /key/ah", `"one"`); got != `200  {"key":"ah","deleted":true}` {
		t.Errorf("the first DELETE: %s", got)
	}
	if all, nodes := verdict(t, leader); all != "ok" {
		t.Errorf("audit: %s, %v", all, nodes)
	}

	leader.Kill()
	leader = c.Leader()
	ann = connectAs(t, leader, "ann", 3)
	wantReply(t, ann, once+" 1 EVAL return␣redis.call('INCR','a') 0", "1")
	wantReply(t, ann, once+" 4 ZPOPMIN az 1", "[[m 1.5]]")
	wantReply(t, ann, long, "3145728")
	wantReply(t, connectAs(t, leader, "bob", 3), once+" 4 ZPOPMIN az 1", "NOSESSION")
	for _, step := range [][3]string{
		{"ann DELETE /key/ah", "one", `200 true {"key":"ah","deleted":true}`},
		{"bob DELETE /key/ah", "one", `200  {"key":"ah","deleted":false}`},
		{"ann PUT /key/ah v", "one", "422 "},
		{"ann PUT /key/b v", "two", "403 "},
		{"ann PUT /key/ah first", "two", `200  {"key":"ah"}`},
		{"ann PUT /key/ah second", "two", "422 "},
		{"ann PUT /key/ah third", "three", `200  {"key":"ah"}`},
		{"ann PUT /key/ah first", "two", `200 true {"key":"ah"}`},
	} {
		if got := idempotent(t, leader, step[0], step[1]); !strings.HasPrefix(got, step[2]) {
			t.Errorf("%q: got %s", step, got)
		}
	}
	wantReply(t, ann, "GET ah", "third")
}

// A forwarding follower builds the reply itself, and the other nodes store the same reply.
func testOnceIsForwarded(t *testing.T, c *proc.Cluster) {
	c.Leader().MustDo("ACL", "SETUSER", "ann", "on", ">secret", "~*", "+@all")
	follower := connectAs(t, c.Follower(), "ann", 2)
	once := onceOf(t, follower)
	long := once + " 3 APPEND long " + strings.Repeat("x", 3<<20) // chunked
	for _, client := range []*redis.Client{follower, connectAs(t, c.Leader(), "ann", 3), follower} {
		wantReply(t, client, once+" 1 INCR n", "1")
		wantReply(t, client, once+" 2 RAFT.FENCE SET lock me NX", "[OK ")
		wantReply(t, client, long, "3145728")
	}
	wantReply(t, c.Follower().Client(), once+" 1 INCR n", "NOSESSION")
	for _, want := range []string{`200  {"key":"n","deleted":true}`, `200 true {"key":"n","deleted":true}`} {
		if got := idempotent(t, c.Follower(), "ann DELETE /key/n", "one"); got != want {
			t.Errorf("DELETE at a follower: %s", got)
		}
	}
	if all, nodes := verdict(t, c.Leader()); all != "ok" {
		t.Errorf("audit: %s, %v", all, nodes)
	}
}

// idempotent sends a request with an Idempotency-Key and returns the status, replay marker and
// body.
func idempotent(t *testing.T, n *proc.Node, request, key string) string {
	t.Helper()
	var user, method, path, body string
	_, _ = fmt.Sscan(request, &user, &method, &path, &body)
	r, err := http.NewRequest(method, n.URL(path), strings.NewReader(body))
	proc.Must(t, err)
	r.SetBasicAuth(user, "secret")
	r.Header.Set("Idempotency-Key", key)
	client, done := n.HTTPClient()
	defer done()
	res, err := client.Do(r)
	proc.Must(t, err)
	defer res.Body.Close()
	answer, err := io.ReadAll(res.Body)
	proc.Must(t, err)
	return fmt.Sprintf("%d %s %s", res.StatusCode, res.Header.Get("Idempotent-Replayed"), strings.TrimSpace(string(answer)))
}
