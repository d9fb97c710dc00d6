//go:build integration

package cluster

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/realredis"
)

// edgeSizes are the lengths of items whose encoding Redis 8.8 and Valkey 9.1 changed. The third is
// 256 MiB.
var edgeSizes = []int{16_378, 2_097_146}

// writeEdgeStreams writes items of each edge size as a value, a field, and a deleted entry.
func writeEdgeStreams(n *proc.Node) (keys []string) {
	for _, size := range edgeSizes {
		item, key := strings.Repeat("e", size), fmt.Sprint("edge", size)
		n.MustDo("XADD", key, "1-1", "f", "before")
		n.MustDo("XADD", key, "2-1", "f", item)
		n.MustDo("XADD", key, "3-1", item, "after")
		n.MustDo("XADD", key, "4-1", "f", "last")
		n.MustDo("XGROUP", "CREATE", key, "g", "0")
		n.MustDo("XREADGROUP", "GROUP", "g", "c", "STREAMS", key, ">")
		n.MustDo("XDEL", key, "4-1") // it stays pending
		n.MustDo("EXPIRE", key, 100_000)
		keys = append(keys, key)
	}
	return keys
}

// writeDeletedEntries writes streams in which the padding for deleted entries could have an edge
// size.
func writeDeletedEntries(n *proc.Node) (keys []string) {
	n.MustDo("CONFIG", "SET", "stream-node-max-bytes", 0)
	for size := edgeSizes[0] - 4; size <= edgeSizes[0]+4; size++ {
		key := fmt.Sprint("deleted", size)
		n.MustDo("XADD", key, "1-1", "f", "v")
		n.MustDo("XADD", key, "2-1", "f", strings.Repeat("e", size))
		n.MustDo("XDEL", key, "2-1")
		keys = append(keys, key)
	}
	return keys
}

func wantSameStreams(t *testing.T, n *proc.Node, server *redis.Client, keys []string) {
	t.Helper()
	ours := redis.NewClient(&redis.Options{Addr: n.RESP, ReadTimeout: proc.Timeout})
	defer ours.Close()
	describe := func(c *redis.Client, key string) string {
		head, err := c.Do(ctx, "XINFO", "STREAM", key).Result()
		proc.Must(t, err)
		fields := head.(map[any]any)
		return fmt.Sprint(fields["last-generated-id"], fields["entries-added"], fields["max-deleted-entry-id"],
			c.XPending(ctx, key, "g").Val(), c.XRange(ctx, key, "-", "+").Val(), c.XRevRange(ctx, key, "+", "-").Val())
	}
	for _, key := range keys {
		if got, want := describe(server, key), describe(ours, key); got != want {
			t.Errorf("%s:\n got %.200s\nwant %.200s", key, got, want)
		}
		if got, want := server.PExpireTime(ctx, key).Val(), ours.PExpireTime(ctx, key).Val(); !proc.SameExpiry(got.Milliseconds(), want.Milliseconds()) {
			t.Errorf("%s expires at %d, want %d", key, got.Milliseconds(), want.Milliseconds())
		}
	}
}

func TestReplicasReadStreamsWithEdgeSizes(t *testing.T) {
	t.Parallel()
	n := proc.NewNode(t, "n1", exporting...).Start().WaitReady(proc.Timeout)
	keys := append(writeEdgeStreams(n), writeDeletedEntries(n)...)
	var replicas []*redisReplica
	for _, ref := range []*realredis.Reference{realredis.Former, realredis.Redis8, realredis.Valkey9} {
		replicas = append(replicas, follow(t, ref, n))
	}
	awaitExports(t, n, 3)
	for _, r := range replicas {
		wantSameStreams(t, n, r.Client, keys)
	}
	n.MustDo("RESTORE", "restored", 0, n.MustDo("DUMP", keys[0]))
	awaitExports(t, n, 3)
	for _, r := range replicas {
		wantSameStreams(t, n, r.Client, []string{"restored"})
		r.wantEqual(n)
	}
}

func TestBackupsOfStreamsWithEdgeSizes(t *testing.T) {
	t.Parallel()
	n := proc.NewNode(t, "n1", exporting...).Start().WaitReady(proc.Timeout)
	backup := func(flags ...string) (loading []string, output string) {
		dir := t.TempDir()
		out, err := exec.Command(proc.Build(t), append([]string{"backup", "--node", n.RESP, filepath.Join(dir, "dump.rdb")}, flags...)...).CombinedOutput()
		if err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		return []string{"--dir", dir}, string(out)
	}
	loads := func(ref *realredis.Reference, loading, keys []string) {
		c := redis.NewClient(&redis.Options{Network: "unix", Addr: ref.Run(t, loading...).Socket, ReadTimeout: proc.Timeout})
		defer c.Close()
		proc.Eventually(t, proc.Timeout, "the file is loaded", func() error { return c.DBSize(ctx).Err() })
		if got := c.DBSize(ctx).Val(); got != int64(len(keys)) {
			t.Errorf("%s has %d keys, want %d", ref.Name, got, len(keys))
		}
		wantSameStreams(t, n, c, keys)
	}
	keys := writeDeletedEntries(n)
	file, _ := backup()
	loads(realredis.Redis8, file, keys)

	keys = append(keys, writeEdgeStreams(n)...)
	file, output := backup()
	if !strings.Contains(output, "--for redis-8") {
		t.Errorf("no warning in %q", output)
	}
	for _, ref := range []*realredis.Reference{realredis.Former, realredis.Redis74, realredis.Followed} {
		loads(ref, file, keys)
	}
	if server, err := realredis.Redis8.Start(file...); err == nil {
		server.Stop()
		t.Error("Redis 8.8 loads a file that would crash it")
	} else if !strings.Contains(err.Error(), "--for redis-8") {
		t.Errorf("Redis 8.8 does not show the way out: %v", err)
	}
	if out, err := exec.Command(proc.Build(t), "import", "--dry-run", filepath.Join(file[1], "dump.rdb")).CombinedOutput(); err != nil || strings.Contains(string(out), "expired") {
		t.Errorf("RaftKV reads the file: %v: %s", err, out)
	}
	file, _ = backup("--for", "redis-8")
	loads(realredis.Redis8, file, keys)
}
