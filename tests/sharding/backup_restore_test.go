package sharding

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

const sevenLibrary = "#!lua name=lib\nredis.register_function('seven', function() return 7 end)"

func fencingToken(n *proc.Node, key string) int64 {
	return n.MustDo("RAFT.FENCE", "INCR", "{"+key+"}n").([]any)[1].(int64)
}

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
		replyHas(t, n, "[1]", "HPERSIST", "{a}h", "FIELDS", 1, "f")
		if n.MustDo("GET", "a") != large {
			t.Error("the large value differs")
		}
	}
}

func TestOfflineToolsOnAGroup(t *testing.T) {
	t.Parallel()
	s := proc.StartSharded(t, 1, 1)
	home := s.Home.Leader()
	home.MustDo("SET", "a", "confidential")
	unsharded, err := home.Status()
	proc.Must(t, err)
	g2 := s.Add("g2", 1).Leader()
	s.WaitBalanced()
	balanced, err := g2.Status()
	proc.Must(t, err)
	g2.MustDo("DEL", "a")
	home.Kill()
	g2.Kill()
	proc.Must(t, runTool(t, "would also serve the other groups' slots", "recover", "--data-dir", home.Dir, "--yes", "--until", fmt.Sprint(unsharded.AppliedIndex)))

	log := []string{"log", "--data-dir", g2.Dir, "--from", "1", "--values", "--secrets"}
	if proc.Must(t, runTool(t, "SHARD SEAL slots", log...)); runTool(t, "confidential", log...) == nil {
		t.Error("raftkv log shows the payload of a move")
	}

	find := func(pattern string) string {
		paths, err := filepath.Glob(filepath.Join(g2.Dir, pattern))
		if len(paths) != 1 {
			t.Fatalf("%s: got %v, %v, want one path", pattern, paths, err)
		}
		return paths[0]
	}
	proc.Must(t, runTool(t, "RAFT.GROUP ADD g2", "recover", "--data-dir", g2.Dir, "--yes", "--until", fmt.Sprint(balanced.AppliedIndex)))
	for _, want := range []string{"was interrupted", "RAFT.GROUP ADD g2"} {
		// Undo the last steps of the recovery.
		proc.Must(t, os.Rename(find("before-recover-*/identity.json"), filepath.Join(find("recovered-*"), "replaced.json")))
		proc.Must(t, runTool(t, want, "recover", "--data-dir", g2.Dir, "--yes"))
	}
}
