//go:build integration

package sharding

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/tests/internal/proc"
)

func replyHas(t *testing.T, n *proc.Node, want string, args ...any) {
	t.Helper()
	if err := replyLacks(n, want, args...); err != nil {
		t.Error(err)
	}
}

func testCommonState(t *testing.T, s *proc.Sharded) {
	const library = "#!lua name=lib\nredis.register_function('f', function() return 'called' end)"
	s.Admin("CONFIG", "SET", "move-rate", 0)
	s.Admin("ACL", "SETUSER", "early", "on")
	home, g2, g3 := s.Home.Leader(), s.Add("g2", 2).Follower(), s.Add("g3", 1).Leader()
	for _, n := range []*proc.Node{g2, g3} {
		proc.Eventually(t, proc.Timeout, "the first copy", func() error { return replyLacks(n, "early", "ACL", "USERS") })
	}
	everywhere := func(want string, args ...any) {
		t.Helper()
		for _, n := range []*proc.Node{g2, g3, home} {
			replyHas(t, n, want, args...)
		}
	}
	g2.MustDo("ACL", "SETUSER", "later", "on")
	g2.MustDo("ACL", "DELUSER", "early")
	everywhere("[default later]", "ACL", "USERS")
	g3.MustDo("CONFIG", "SET", "set-max-intset-entries", 77)
	everywhere("77", "CONFIG", "GET", "set-max-intset-entries")
	everywhere("must be refuse", "CONFIG", "SET", "cross-slot", "allow")

	g3.MustDo("FUNCTION", "LOAD", library)
	everywhere("called", "FCALL", "f", 0)
	home.MustDo("FUNCTION", "LOAD", library)
	everywhere("already exists", "FUNCTION", "LOAD", library+" ")
	dump := g3.MustDo("FUNCTION", "DUMP")
	everywhere("OK", "FUNCTION", "DELETE", "lib")
	everywhere("not found", "FCALL", "f", 0)
	everywhere("OK", "FUNCTION", "RESTORE", dump)
	if _, err := g3.Client().TxPipelined(ctx, func(p redis.Pipeliner) error { return p.FunctionFlush(ctx).Err() }); err == nil {
		t.Error("a transaction changed the functions")
	}
	everywhere("called", "FCALL", "f", 0)

	sha := g2.MustDo("SCRIPT", "LOAD", "return 'loaded'")
	everywhere("loaded", "EVALSHA", sha, 0)
	everywhere("cached", "EVAL", "return 'cached'", 0)
	home.MustDo("SCRIPT", "FLUSH")
	everywhere("[0 0]", "SCRIPT", "EXISTS", sha, redis.NewScript("return 'cached'").Hash())

	g3.Kill()
	replyHas(t, g2, "catch up later: g3", "ACL", "SETUSER", "missed")
	g3.Start().WaitReady(proc.Timeout)
	proc.Eventually(t, proc.Timeout, "g3 to catch up", func() error { return replyLacks(g3, "missed", "ACL", "USERS") })
}

func TestCommonStartupConfiguration(t *testing.T) {
	t.Parallel()
	home := proc.NewNode(t, "node1", "--requirepass", "secret")
	home.Password = "secret"
	s := proc.ShardedOf(t, proc.StartClusterOf(t, home))
	g2 := proc.NewNode(t, "node1", "--group", "g2", "--move-rate", "12345678")
	proc.StartClusterOf(t, g2)
	replyHas(t, g2, "is waiting", "ACL", "SETUSER", "stray") // its connection stays open
	s.Admin("RAFT.GROUP", "ADD", "g2", g2.Raft)
	s.WaitBalanced()
	proc.Eventually(t, proc.Timeout, "a password in g2", func() error { return replyLacks(g2, "NOAUTH", "DBSIZE") })
	replyHas(t, g2, "OK", "AUTH", "secret")
	proc.Eventually(t, proc.Timeout, "the setting of g2", func() error { return replyLacks(home, "12345678", "CONFIG", "GET", "move-rate") })
}

func TestDeletedUserDoesNotReturnFromAFile(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "users.acl")
	proc.Must(t, os.WriteFile(file, []byte("user app on nopass +ping\n"), 0o600))
	s := proc.ShardedOf(t, proc.StartCluster(t, 1), "--aclfile", file) // only g2 has the file
	home := s.Home.Leader()
	s.Admin("ACL", "SETUSER", "app", "on")
	s.Add("g2", 1)
	s.WaitBalanced()
	s.Admin("ACL", "DELUSER", "app")
	const twoPolls = 2 * time.Second // of the home group by g2
	if proc.Poll(twoPolls, func() error { return replyLacks(home, "app", "ACL", "USERS") }) == nil {
		t.Error("the deleted user has returned to the home group")
	}
}

func TestExactlyOnceAcrossGroups(t *testing.T) {
	t.Parallel()
	s := proc.ShardedOf(t, proc.StartCluster(t, 1))
	owner, slot := s.Home.Leader(), resp.Slot("a")
	session := owner.MustDo("RAFT.SESSION")
	put := func(id int) {
		t.Helper()
		client, done := owner.HTTPClient()
		defer done()
		request, _ := http.NewRequest(http.MethodPut, owner.URL("/key/%7Ba%7Dhttp"), strings.NewReader(fmt.Sprint("value", id)))
		request.Header.Set("Idempotency-Key", fmt.Sprint("request", id))
		response, err := client.Do(request)
		if err != nil {
			t.Fatal(err)
		}
		if response.Body.Close(); response.StatusCode/100 != 2 {
			t.Fatal(response.Status)
		}
	}
	var replies []any
	var token int64
	round := func() {
		t.Helper()
		seq := len(replies) + 1
		reply := owner.MustDo("RAFT.ONCE", session, seq, "RAFT.FENCE", "INCR", "{a}").([]any)
		if reply[0] != int64(seq) || reply[1].(int64) <= token {
			t.Errorf("got %v, want %d and a token above %d", reply, seq, token)
		}
		put(seq)
		for i, want := range replies {
			replyHas(t, owner, fmt.Sprint(want), "RAFT.ONCE", session, i+1, "RAFT.FENCE", "INCR", "{a}")
			put(i + 1)
		}
		replyHas(t, owner, fmt.Sprint("value", seq), "GET", "{a}http")
		batch := owner.Client().Pipeline() // raises the token far above any log index
		for range 2000 {
			batch.Do(ctx, "RAFT.FENCE", "GET", "{a}")
		}
		if _, err := batch.Exec(ctx); err != nil {
			t.Fatal(err)
		}
		replies, token = append(replies, reply), reply[1].(int64)+2000
	}
	round() // before sharding
	s.Add("g2", 1)
	other := s.Add("g3", 1).Leader()
	for _, name := range []string{"g2", "g3", "home", "g2"} {
		s.Move(slot, slot, name)
		owner = s.Groups[name].Leader()
		round()
	}

	second := other.MustDo("RAFT.SESSION")
	replyHas(t, other, "MOVED", "RAFT.ONCE", second, 1, "SET", "{a}x", 1, "NX")
	replyHas(t, owner, "OK", "RAFT.ONCE", second, 1, "SET", "{a}x", 1, "NX")
	other.MustDo("RAFT.SESSION", "CLOSE", second)
	proc.Eventually(t, proc.Timeout, "the session to end", func() error { return replyLacks(owner, "NOSESSION", "RAFT.ONCE", second, 1, "SET", "{a}x", 1, "NX") })
	replyHas(t, owner, "NOSESSION", "RAFT.ONCE", "0123456789abcdef", 1, "INCR", "{a}")

	s.Home.Leader().Kill()
	round()
	replyHas(t, owner, "NOTBUSY", "SCRIPT", "KILL")
}
