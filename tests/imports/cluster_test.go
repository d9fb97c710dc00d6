//go:build integration

package imports

import (
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/ports"
	"github.com/raftkv/raftkv/tests/support/realredis"
)

// member is a node of a Redis Cluster.
type member struct {
	*realredis.Server
	*redis.Client
	id string
}

// startRedisCluster starts three masters, and a replica of the last one.
func startRedisCluster(t *testing.T) (all []member) {
	for i := range 4 {
		_, bus, _ := net.SplitHostPort(ports.Free(t))
		s := realredis.Former.Listen(t, append(diskless, "--cluster-enabled", "yes", "--cluster-port", bus)...)
		m := member{Server: s, Client: client(t, s.Addr, 0)}
		m.id = do(t, m.Client, "CLUSTER MYID").(string)
		if i < 3 {
			do(t, m.Client, fmt.Sprint("CLUSTER SET-CONFIG-EPOCH ", i+1), fmt.Sprint("CLUSTER ADDSLOTSRANGE ", i*5462, " ", min(16383, i*5462+5461)))
		}
		for _, other := range all {
			do(t, other.Client, "CLUSTER MEET "+strings.Replace(s.Addr, ":", " ", 1)+" "+bus)
		}
		all = append(all, m)
	}
	proc.Eventually(t, timeout, "the replica has a master", func() error { return all[3].ClusterReplicate(ctx, all[2].id).Err() })
	for _, m := range all {
		awaitReply(t, m.Client, "CLUSTER INFO", "cluster_state:ok")
	}
	awaitReply(t, all[3].Client, "INFO replication", "master_link_status:up")
	return all
}

// awaitReply repeats a command until its reply contains text.
func awaitReply(t *testing.T, c *redis.Client, line, text string) {
	t.Helper()
	proc.Eventually(t, timeout, line+" has "+text, func() error {
		if reply, err := try(c, line); !strings.Contains(fmt.Sprint(reply), text) {
			return fmt.Errorf("%v, %v", reply, err)
		}
		return nil
	})
}

func TestMoveFromARedisCluster(t *testing.T) {
	t.Parallel()
	m, n := startRedisCluster(t), node(t)
	all := redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{m[0].Addr}, Protocol: 2, ReadTimeout: timeout})
	defer all.Close()
	fill(t, all, "file:")
	for _, master := range m[:3] {
		do(t, master.Client, library)
	}
	url := "redis://" + m[1].Addr
	run := start(t, n, url).awaitOutput("Following")
	fill(t, all, "stream:")
	for key, i := range map[string]int{"{b}": 0, "{c}": 1, "{a}": 2} {
		c := m[i].Conn()
		proc.Must(t, c.Incr(ctx, key).Err())
		proc.Must(t, c.Wait(ctx, 3, time.Millisecond).Err()) // puts REPLCONF into the stream
		c.Close()
		do(t, m[i].Client, "EVAL redis.call('PUBLISH','channel',1)redis.call('SPUBLISH',KEYS[1],1)redis.call('INCR',KEYS[1]) 1 "+key)
	}
	awaitSameKeys(t, n, m[0].Addr, m[1].Addr, m[2].Addr)
	if got := strings.Count(run.output(), "Copying all keys"); got != 3 {
		t.Fatalf("%d full resyncs of 3 masters mask errors in the replication streams", got)
	}

	do(t, m[1].Client, "FLUSHALL")
	awaitSameKeys(t, n, m[0].Addr, m[1].Addr, m[2].Addr)

	do(t, all, "RPUSH {b}moves 1 2") // slot 3300
	do(t, m[1].Client, "CLUSTER SETSLOT 3300 IMPORTING "+m[0].id)
	migrate := "MIGRATE " + strings.Replace(m[1].Addr, ":", " ", 1)
	do(t, m[0].Client, "CLUSTER SETSLOT 3300 MIGRATING "+m[1].id, migrate+" {b}moves 0 60000", migrate+" {b} 0 60000")
	run.awaitOutput("is migrating slots")
	for _, i := range []int{1, 0, 2} {
		do(t, m[i].Client, "CLUSTER SETSLOT 3300 NODE "+m[1].id)
	}
	do(t, m[1].Client, "RPUSH {b}moves 3")
	awaitSameKeys(t, n, m[0].Addr, m[1].Addr, m[2].Addr)

	m[2].Stop()
	do(t, m[3].Client, "CLUSTER FAILOVER TAKEOVER")
	awaitReply(t, m[3].Client, "INCR {a}after", "1") // slot 15495
	awaitSameKeys(t, n, m[0].Addr, m[1].Addr, m[3].Addr)
	awaitReply(t, m[1].Client, "CLUSTER SLOTS", m[3].id)

	start(t, n, "--cut-over", url).wantExit(0, "Cut over")
	wantSameKeys(t, n, m[0].Addr, m[1].Addr, m[3].Addr)
	for key, i := range map[string]int{"{f}": 0, "{b}": 1, "{a}": 3} {
		wantError(t, m[i].Client, "SET "+key+" 1", "NOREPLICAS")
	}
	do(t, client(t, n.RESP, 0), "FCALL seven 0", "SET late 1")

	start(t, nil, "--roll-back", url).wantExit(0, "Not checked: ")
	for key, i := range map[string]int{"{f}": 0, "{b}": 1, "{a}": 3} {
		do(t, m[i].Client, "SET "+key+"undone 1")
	}
	start(t, n, "--scan", "--flush", "--cut-over", url).wantExit(0, "Cut over")
	wantSameKeys(t, n, m[0].Addr, m[1].Addr, m[3].Addr)
}

// A waiting import must not repeat its --flush on a cluster that has since accepted writes.
func TestAbortEndsAnImportThatWaitsForSlots(t *testing.T) {
	t.Parallel()
	m, n := startRedisCluster(t), node(t)
	ours := client(t, n.RESP, 0)
	run := start(t, n, "--flush", "redis://"+m[0].Addr).awaitOutput("Following")
	do(t, m[0].Client, "CLUSTER SETSLOT 3300 MIGRATING "+m[1].id)
	run.awaitOutput("is migrating slots")
	start(t, n, "--abort").wantExit(0)
	do(t, ours, "SET ours 1")
	do(t, m[0].Client, "CLUSTER SETSLOT 3300 STABLE")
	run.awaitOutput("Another process has ended").wantExit(0)
	if do(t, ours, "INCR ours") != int64(2) {
		t.Error("the key is gone")
	}
}

// Hash tags can leave a master nearly empty, which must not look like lost data.
func TestUnevenSourceHasNotShrunk(t *testing.T) {
	t.Parallel()
	m, n := startRedisCluster(t), node(t)
	for i := range 30 {
		do(t, m[0].Client, fmt.Sprint("SET {b}", i, " v"))
	}
	url := "redis://" + m[0].Addr
	start(t, n, url).awaitOutput("Following").kill()
	do(t, m[1].Client, "DEBUG CHANGE-REPL-ID")
	start(t, n, url).awaitOutput("Following").kill()
	do(t, m[0].Client, "FLUSHALL", "DEBUG CHANGE-REPL-ID")
	start(t, n, url).wantExit(1, "may have restarted without its data")
}
