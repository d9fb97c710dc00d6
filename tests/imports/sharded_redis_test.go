//go:build integration

package imports

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/realredis"
)

func TestLiveImportIntoSeveralGroups(t *testing.T) {
	t.Parallel()
	source, s := realredis.Former.Listen(t, append(diskless, "--repl-ping-replica-period", "3600")...), startTwoGroups(t)
	old, url := client(t, source.Addr, 0), "redis://"+source.Addr
	fill(t, old, "file:")
	run := start(t, s.g2, url).awaitOutput("Following")
	fill(t, client(t, source.Addr, 3), "stream:")
	do(t, old, "MSET a 1 b 2 c 3 d 4", "DEL c d")
	// Redis 7.0 does not replicate a consumer group's read count. The repair sends a step to both groups, which must
	// not be in flight when leaveBehind kills one.
	run.awaitOutput(`Repaired from the source: the key "stream:stream"`)
	for _, behind := range []*proc.Node{s.home, s.g2} {
		s.leaveBehind(t, behind, run, source.Addr)
		do(t, old, "INCR a", "INCR b")
		run = start(t, s.home, url).awaitOutput("Resuming from")
		s.await(t, source.Addr)
	}

	s.leaveBehind(t, s.g2, run, source.Addr)
	nowhere := newRelay(t, source.Addr)
	nowhere.cut(true)
	do(t, old, "REPLICAOF "+strings.Replace(nowhere.addr, ":", " ", 1), "REPLICAOF NO ONE") // changes the replication ID
	run = start(t, s.home, url).awaitOutput("different positions").awaitOutput("Following")
	s.await(t, source.Addr)

	start(t, s.home, "--check", url).wantExit(0, "largest", "MSET")
	do(t, old, "RENAME a b")
	if out := run.wantExit(1, "several slots", "cannot resume").output(); strings.Contains(out, "Rerun") {
		t.Errorf("contradictory advice:\n%s", out)
	}
	start(t, s.home, "--abort").wantExit(0)
	do(t, old, "SETRANGE large 9000000 x")
	s.g2.MustDo("CONFIG", "SET", "maxmemory", "2mb")
	start(t, s.home, "--check", url).wantExit(1, "RENAME", "Group g2 would get")
}

func TestRedisReplicasFollowTheirGroups(t *testing.T) {
	t.Parallel()
	s := startTwoGroups(t)
	fill(t, s.Client(), "before:")
	replicas := map[*proc.Node]string{s.home: realredis.Former.Listen(t).Addr, s.g2: realredis.Former.Listen(t).Addr}
	check := func() {
		for n, replica := range replicas {
			awaitExported(t, client(t, n.RESP, 0))
			wantSameKeys(t, n, replica)
		}
	}
	for n, replica := range replicas {
		do(t, client(t, replica, 0), "REPLICAOF "+strings.Replace(n.RESP, ":", " ", 1))
	}
	check()
	s.Move(0, 4095, "g2")
	fill(t, s.Client(), "after:")
	check()
	for n := range replicas {
		awaitReply(t, client(t, n.RESP, 0), "INFO replication", "export_sync_full:2\r")
	}
}

// leaveBehind stops an import after it has sent a transaction to one of the groups only.
func (s twoGroups) leaveBehind(t *testing.T, behind *proc.Node, run *command, source string) {
	t.Helper()
	ahead, key := s.home, "b"
	if behind == s.home {
		ahead, key = s.g2, "a"
	}
	old := client(t, source, 0)
	// A step in flight to the killed group would hold back the transaction.
	end, _ := strconv.Atoi(info(t, old, "master_repl_offset"))
	awaitReply(t, old, "INFO replication", fmt.Sprint(",offset=", end-1, ","))
	behind.Kill()
	do(t, old, "EVAL redis.call('INCR','a')redis.call('INCR','b') 0")
	proc.Eventually(t, timeout, "one group is ahead", func() error {
		if got, want := ahead.Client().Get(ctx, key).Val(), old.Get(ctx, key).Val(); got != want {
			return fmt.Errorf("got %q, want %q", got, want)
		}
		return nil
	})
	run.kill()
	behind.Start().WaitReady(timeout)
}
