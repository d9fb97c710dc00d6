package imports

import (
	"fmt"
	"net"
	"os"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/cluster/proc"
	"github.com/raftkv/raftkv/tests/realredis"
)

// exported waits until a node's one replica has confirmed every write.
func exported(t *testing.T, c *redis.Client) {
	t.Helper()
	proc.Eventually(t, patience, "the replica's confirmation", func() error {
		if got := do(t, c, "RAFT.WAITEXPORT 1 1000"); got != int64(1) {
			return fmt.Errorf("%v have confirmed", got)
		}
		return nil
	})
}

// TestMoveBetweenClusters takes the steps of changes.md, while a Redis follows the cluster that imports.
func TestMoveBetweenClusters(t *testing.T) {
	source, n, last := node(t, "--follower-mode", "forward"), node(t, "--follower-mode", "forward"), realredis.Former.Listen(t)
	old, ours, follower := client(t, source.RESP, 0), client(t, n.RESP, 0), client(t, last.Addr, 0)
	host, port, _ := net.SplitHostPort(n.RESP)
	do(t, ours, "SET flushed 1")
	do(t, follower, "REPLICAOF "+host+" "+port)
	exported(t, ours)
	fill(t, old, "file:")
	do(t, old, library)

	start(t, n, "--flush", "--cut-over", "redis://"+source.RESP).ends(1, "cannot be cut over")
	run := start(t, n, "--flush", "redis://"+source.RESP).says("Following")
	fill(t, client(t, source.RESP, 3), "stream:")
	do(t, old, "DEL file:number", "MOVE file:list 7", "SWAPDB 3 4", "PEXPIRE file:set 1")
	proc.Eventually(t, patience, "the key expires", func() error {
		if do(t, old, "EXISTS file:set") == int64(1) {
			return os.ErrExist
		}
		return nil
	})
	exported(t, old)
	run.kill()
	start(t, n, "--abort").ends(0)
	same(t, n, source.RESP)

	do(t, ours, "SET late 1")
	exported(t, ours)
	do(t, follower, "REPLICAOF NO ONE")
	same(t, n, last.Addr)
	if do(t, follower, "FCALL seven 0") != int64(7) || info(t, follower, "unexpected_error_replies") != "0" || info(t, ours, "export_sync_full") != "1" {
		t.Errorf("the Redis has missed something:\n%s", do(t, follower, "INFO everything"))
	}
}
