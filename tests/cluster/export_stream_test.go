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

// writeStreamRefs writes a stream with an idempotent ID, a released entry, and a gap left by ACKED.
func writeStreamRefs(n *proc.Node, key string) {
	for i := range 4 {
		n.MustDo("XADD", key, i+1, "f", "v")
	}
	n.MustDo("XCFGSET", key, "IDMP-DURATION", 3600)
	n.MustDo("XADD", key, "IDMPAUTO", "producer", "*", "f", "once")
	n.MustDo("XGROUP", "CREATE", key, "g", 0)
	n.MustDo("XREADGROUP", "GROUP", "g", "c", "STREAMS", key, ">")
	n.MustDo("XNACK", key, "g", "FATAL", "IDS", 1, 1)
	n.MustDo("XACKDEL", key, "g", "IDS", 1, 4)
	n.MustDo("XACK", key, "g", 2)
	n.MustDo("XTRIM", key, "MAXLEN", 0, "ACKED")
}

// wantStreamRefs compares a server's streams with the node's. If the server holds refs, it also
// checks them.
func wantStreamRefs(t *testing.T, n *proc.Node, server *redis.Client, holdsRefs bool, keys ...string) {
	t.Helper()
	ours := redis.NewClient(&redis.Options{Addr: n.RESP, ReadTimeout: proc.Timeout})
	defer ours.Close()
	describe := func(c *redis.Client, key string) string {
		info := c.XInfoStream(ctx, key).Val()
		facts := fmt.Sprint(c.XRange(ctx, key, "-", "+").Val(), info.MaxDeletedEntryID)
		for _, p := range c.XPendingExt(ctx, &redis.XPendingExtArgs{Stream: key, Group: "g", Start: "-", End: "+", Count: 9}).Val() {
			facts += fmt.Sprint(" ", p.ID, p.Consumer, p.RetryCount, holdsRefs && p.Idle < 0)
		}
		if holdsRefs {
			facts += fmt.Sprint(info.IDMPDuration, info.IIDsTracked, c.Do(ctx, "XADD", key, "IDMPAUTO", "producer", "*", "f", "once").Val())
		}
		return facts
	}
	for _, key := range keys {
		if got, want := describe(server, key), describe(ours, key); got != want {
			t.Errorf("%s:\n got %s\nwant %s", key, got, want)
		}
	}
}

func TestStreamRefsReachReplicasAndBackups(t *testing.T) {
	t.Parallel()
	n := proc.NewNode(t, "n1", exporting...).Start().WaitReady(proc.Timeout)
	writeStreamRefs(n, "synced")
	old := follow(t, realredis.Former, n)
	awaitExports(t, n, 1)
	n.MustDo("CONFIG", "SET", "export-target", "redis-8")
	current := follow(t, realredis.Redis8, n)
	awaitExports(t, n, 2)
	writeStreamRefs(n, "streamed")
	n.MustDo("RESTORE", "restored", 0, n.MustDo("DUMP", "streamed"))
	awaitExports(t, n, 2)
	old.wantEqual(n)
	current.wantEqual(n)
	keys := []string{"synced", "streamed", "restored"}
	wantStreamRefs(t, n, old.Client, false, keys...)
	proc.Must(t, current.Do(ctx, "REPLICAOF", "NO", "ONE").Err())
	wantStreamRefs(t, n, current.Client, true, keys...)

	for ref, flags := range map[*realredis.Reference][]string{realredis.Redis8: nil, realredis.Redis74: {"--for", "redis-7.4"}} {
		dir := t.TempDir()
		args := append([]string{"backup", "--node", n.RESP, filepath.Join(dir, "dump.rdb")}, flags...)
		if out, err := exec.Command(proc.Build(t), args...).CombinedOutput(); err != nil || !strings.Contains(string(out), "3 of the backup's streams") {
			t.Fatalf("%v: %s", err, out)
		}
		c := redis.NewClient(&redis.Options{Network: "unix", Addr: ref.Run(t, "--dir", dir).Socket, ReadTimeout: proc.Timeout})
		defer c.Close()
		proc.Eventually(t, proc.Timeout, "the file is loaded", func() error { return c.DBSize(ctx).Err() })
		wantStreamRefs(t, n, c, ref == realredis.Redis8, keys...)
	}
}
