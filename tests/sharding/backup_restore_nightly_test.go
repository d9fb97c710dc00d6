//go:build nightly

package sharding

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

func TestRestoreIntoOtherGroups(t *testing.T) {
	t.Parallel()
	old, file := proc.StartSharded(t, 3, 1), filepath.Join(t.TempDir(), "all.rdb")
	old.Move(15495, 15495, "g2") // the slot of "a"
	g2, large := old.Groups["g2"].Leader(), strings.Repeat("x", 3<<20)
	keys := proc.Fill(t, old.Client(), "k", 100)
	g2.MustDo("SET", "a", large) // several chunks
	g2.MustDo("HSET", "{a}h", "f", "v")
	g2.MustDo("HEXPIRE", "{a}h", 3600, "FIELDS", 1, "f")
	token := fencingToken(g2, "a")
	session := g2.MustDo("RAFT.SESSION")
	first := fmt.Sprint(g2.MustDo("RAFT.ONCE", session, 1, "RAFT.FENCE", "GET", "{a}once"))
	old.Admin("ACL", "SETUSER", "alice", "on", ">secret")
	old.Admin("CONFIG", "SET", "maxmemory-policy", "volatile-ttl")
	old.Admin("FUNCTION", "LOAD", "REPLACE", sevenLibrary)
	awaitTool(t, `"{a}h" in database 0`, "backup", file, "--node", g2.RESP, "--for", "redis-7.0")
	awaitTool(t, "from 3 groups", "backup", file, "--node", g2.RESP)

	one, home := restored(t, file), restored(t, file, "--no-keys")
	proc.WantKeys(t, []*proc.Node{one}, keys)
	if got := home.MustDo("DBSIZE"); got != int64(0) {
		t.Errorf("got %v keys with --no-keys", got)
	}
	two := proc.ShardedOf(t, proc.ClusterOf(t, home))
	second := two.Add("g2", 1).Leader()
	two.WaitBalanced()
	proc.Must(t, runTool(t, "Loaded 103 keys", "restore", file, "--node", home.RESP, "--replace"))
	client := two.Client()
	for _, key := range keys {
		if got, err := client.Get(ctx, key).Result(); got != key {
			t.Fatalf("GET %s: got %q, %v", key, got, err)
		}
	}
	for n, key := range map[*proc.Node]string{one: "a", home: "b", second: "a"} {
		replyHas(t, n, "alice", "ACL", "USERS")
		replyHas(t, n, "volatile-ttl", "CONFIG", "GET", "maxmemory-policy")
		if got := n.MustDo("FCALL", "seven", 1, key); got != int64(7) {
			t.Errorf("FCALL: got %v, want 7", got)
		}
		if got := fencingToken(n, key); got <= token {
			t.Errorf("got the fencing token %d, want more than %d", got, token)
		}
	}
	for _, n := range []*proc.Node{one, second} {
		replyHas(t, n, first, "RAFT.ONCE", session, 1, "RAFT.FENCE", "GET", "{a}once")
		replyHas(t, n, "NOSESSION", "RAFT.ONCE", session, 2, "INCR", "{a}once")
		replyHas(t, n, "[1]", "HPERSIST", "{a}h", "FIELDS", 1, "f")
		if n.MustDo("GET", "a") != large {
			t.Error("the large value differs")
		}
	}
}

func fencingToken(n *proc.Node, key string) int64 {
	return n.MustDo("RAFT.FENCE", "INCR", "{"+key+"}n").([]any)[1].(int64)
}
