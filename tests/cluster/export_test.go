//go:build integration

package cluster

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/realredis"
)

var exporting = []string{"--enable-debug-command", "yes", "--follower-mode", "forward", longLeaderWait}

// redisReplica is a real Redis that replicates from a node.
type redisReplica struct {
	*redis.Client
	t *testing.T
}

func follow(t *testing.T, ref *realredis.Reference, n *proc.Node, flags ...string) *redisReplica {
	t.Helper()
	r := &redisReplica{redis.NewClient(&redis.Options{Network: "unix", Addr: ref.Listen(t, flags...).Socket, ReadTimeout: proc.Timeout}), t}
	t.Cleanup(func() { r.Close() })
	r.follow(n)
	return r
}

func (r *redisReplica) follow(n *proc.Node) {
	r.t.Helper()
	host, port, _ := net.SplitHostPort(n.RESP)
	proc.Must(r.t, r.Do(ctx, "REPLICAOF", host, port).Err())
}

// awaitLink waits until the replica reports the given link state.
func (r *redisReplica) awaitLink(state string) {
	r.t.Helper()
	awaitReplication(r.t, r.Client, "master_link_status:"+state)
}

// wantEqual waits until the replica has n's data, and checks that no replicated command failed.
func (r *redisReplica) wantEqual(n *proc.Node) {
	r.t.Helper()
	proc.Eventually(r.t, proc.Timeout, "equal digests", func() error {
		ours, err := n.Do("DEBUG", "DIGEST")
		if theirs := r.Do(ctx, "DEBUG", "DIGEST").Val(); err == nil && ours != theirs {
			err = fmt.Errorf("%v has %v, the node %v", r.Options().Addr, theirs, ours)
		}
		return err
	})
	if info := r.Info(ctx, "stats").Val(); !strings.Contains(info, "unexpected_error_replies:0\r") {
		r.t.Errorf("the replica could not run a command:\n%s", r.Info(ctx, "all").Val())
	}
}

func awaitReplication(t *testing.T, client *redis.Client, want string) {
	t.Helper()
	proc.Eventually(t, proc.Timeout, want, func() error {
		info, err := client.Info(ctx, "replication").Result()
		if err == nil && !strings.Contains(info, want) {
			err = fmt.Errorf("unexpected INFO: %s", info)
		}
		return err
	})
}

// awaitExports waits until count replicas have acknowledged all writes.
func awaitExports(t *testing.T, n *proc.Node, count int64) {
	t.Helper()
	proc.Eventually(t, proc.Timeout, "the replicas' confirmation", func() error {
		got, err := n.Do("RAFT.WAITEXPORT", count, 1000)
		if err == nil && got != count {
			err = fmt.Errorf("%v of %d have confirmed", got, count)
		}
		return err
	})
}

// mixedWrites are commands that replicate as different commands. # stands for a random digit.
// Scores have short binary representations, because Redis 7.0 digests them with 17 digits.
var mixedWrites = []string{
	"SET s# v#", "SET brief# v PX 3#", "SET long# v EX 10000#", "INCR n#", "INCRBYFLOAT f# 0.#", "APPEND s# x", "GETEX s# EX 9000", "GETDEL s#",
	"RPUSH l# a# b#", "LPOP l#", "LMOVE l# l# LEFT RIGHT", "LMPOP 2 l# l# LEFT", "SADD t# # m# m##", "SPOP t#", "SUNIONSTORE t# t# t#",
	"HSET h# f# v#", "HINCRBYFLOAT h# n 1.#", "HDEL h# f#", "ZADD z# #.5 m#", "ZPOPMIN z#", "ZINCRBY z# 0.25 m#", "PEXPIRE z# 5#", "EXPIRE h# 9000 NX",
	"XADD x# MAXLEN ~ 5 * f v#", "XGROUP CREATE x# g 0 MKSTREAM", "XREADGROUP GROUP g c# COUNT 1 STREAMS x# >", "RENAME s# s#", "COPY l# l# DB 3 REPLACE",
	"MOVE n# 2", "DEL l# t#", "MSET s# a s# b", "SETBIT b# ### 1",
	"EVAL redis.call('INCR',KEYS[1]);redis.call('SPOP',KEYS[2]) 2 n# t#",
}

// keepWriting sends mixedWrites to n. more waits for the given number of additional writes.
func keepWriting(t *testing.T, n *proc.Node) (more func(int64), stop func()) {
	client := redis.NewClient(&redis.Options{Addr: n.RESP})
	var done atomic.Int64
	var over atomic.Bool
	var writer sync.WaitGroup
	random := rand.New(rand.NewPCG(1, 2))
	writer.Go(func() {
		for !over.Load() {
			pipe := client.Pipeline()
			if random.IntN(3) == 0 {
				pipe = client.TxPipeline()
			}
			for range 5 {
				pipe.Do(ctx, argsOfRDB(strings.Map(func(r rune) rune {
					if r == '#' {
						return '1' + random.Int32N(9)
					}
					return r
				}, mixedWrites[random.IntN(len(mixedWrites))]))...)
			}
			replies, _ := pipe.Exec(ctx)
			for _, reply := range replies {
				if reply.Err() == nil {
					done.Add(1)
				}
			}
		}
	})
	stop = sync.OnceFunc(func() {
		over.Store(true)
		writer.Wait()
		client.Close()
	})
	t.Cleanup(stop)
	return func(count int64) {
		t.Helper()
		goal := done.Load() + count
		proc.Eventually(t, proc.Timeout, "more writes", func() error {
			if done.Load() < goal {
				return fmt.Errorf("%d of %d", done.Load(), goal)
			}
			return nil
		})
	}, stop
}

// Every server version replicates under load, across broken links and leader failure, with a single
// full sync.
func TestEveryServerReplicates(t *testing.T) {
	t.Parallel()
	c := startStable(t, 3, exporting...)
	n := c.Follower()
	more, stop := keepWriting(t, n)
	more(500)
	var replicas []*redisReplica
	for _, ref := range realredis.All {
		if ref != realredis.Redis6 {
			replicas = append(replicas, follow(t, ref, n))
		}
	}
	count := int64(len(replicas))
	awaitExports(t, n, count)
	if got := n.MustDo("CLIENT", "KILL", "TYPE", "replica"); got != count {
		t.Errorf("%v links were broken", got)
	}
	more(500)
	awaitExports(t, n, count)
	c.Leader().Kill()
	more(500)
	n.MustDo("FUNCTION", "LOAD", "#!lua name=lib\nredis.register_function{function_name='f', callback=function() return 42 end, flags={'no-writes'}}")
	n.MustDo("SWAPDB", 2, 5)
	stop()
	awaitExports(t, n, count)
	for _, r := range replicas {
		r.wantEqual(n)
		if got, err := r.FCallRO(ctx, "f", nil).Result(); got != int64(42) {
			t.Errorf("the function: %v, %v", got, err)
		}
	}
	awaitReplication(t, n.Client(), fmt.Sprintf("export_sync_full:%d\r", count))
}

// A restarted node and a different node both trigger a full sync. A partitioned node signals the
// failure to its replica.
func TestReplicaOutlivesItsNode(t *testing.T) {
	t.Parallel()
	c := startStable(t, 3, append(exporting, "--leader-wait", "1s")...)
	leader, n := c.Leader(), c.Follower()
	more, stop := keepWriting(t, leader)
	r := follow(t, realredis.Former, n)
	awaitExports(t, n, 1)
	n.Kill()
	more(200)
	n.Start().WaitReady(proc.Timeout)
	awaitExports(t, n, 1)
	more(200)
	r.follow(leader)
	awaitExports(t, leader, 1)
	more(200)
	stop()
	r.wantEqual(leader)

	leader = c.Leader()
	if got := leader.MustDo("WAIT", 3, 1); got.(int64) > 2 {
		t.Errorf("WAIT counts %v", got)
	}
	r.follow(leader)
	awaitExports(t, leader, 1)
	if got := leader.MustDo("SENTINEL", "REPLICAS", "mymaster").([]any); len(got) != 2 {
		t.Errorf("SENTINEL names %v", got)
	}
	for _, other := range c.Nodes {
		if other != leader {
			other.Kill()
		}
	}
	r.awaitLink("down")
	if err := leader.Client().Do(ctx, "PSYNC", "?", -1).Err(); !strings.HasPrefix(fmt.Sprint(err), "NOMASTERLINK ") {
		t.Errorf("PSYNC at a partitioned node: %v", err)
	}
}

// TestMigrateBackToRedis follows the manual's procedure while clients write. Redis must end up with
// every acknowledged write.
func TestMigrateBackToRedis(t *testing.T) {
	t.Parallel()
	c := startStable(t, 3, exporting...)
	n := c.Follower()
	n.MustDo("ACL", "SETUSER", "app", "on", ">app", "~*", "+@all")
	n.MustDo("ACL", "SETUSER", "replica", "on", ">secret", "+psync", "+replconf", "+ping")
	var highest atomic.Int64
	var writers sync.WaitGroup
	for i := range 6 {
		client := redis.NewClient(&redis.Options{Addr: c.Nodes[i%3].RESP, Username: "app", Password: "app", MaxRetries: -1})
		t.Cleanup(func() { client.Close() })
		writers.Go(func() {
			for t.Context().Err() == nil {
				got, err := client.Incr(ctx, "n").Result()
				if strings.HasPrefix(fmt.Sprint(err), "NOPERM") {
					return
				}
				for old := highest.Load(); got > old && !highest.CompareAndSwap(old, got); {
					old = highest.Load()
				}
			}
		})
	}
	r := follow(t, realredis.Followed, n, "--masteruser", "replica", "--masterauth", "secret")
	awaitExports(t, n, 1)
	awaitSteps(t, &highest, 1)

	n.MustDo("ACL", "SETUSER", "app", "-@write")
	for _, each := range c.Nodes {
		each.MustDo("CLIENT", "KILL", "USER", "app")
	}
	awaitExports(t, n, 1)
	proc.Must(t, r.Do(ctx, "REPLICAOF", "NO", "ONE").Err())
	writers.Wait()
	if got, err := r.Incr(ctx, "n").Result(); got <= highest.Load() || highest.Load() == 0 {
		t.Errorf("the Redis counts %d next (%v), but %d was acknowledged", got, err, highest.Load())
	}
}

// Field expiry is replicated to servers that support it. Other servers are refused, even
// mid-stream, until the setting allows dropping it.
func TestExportOfFieldExpiry(t *testing.T) {
	t.Parallel()
	n := proc.NewNode(t, "node1", exporting...).Start().WaitReady(proc.Timeout)
	n.MustDo("HSET", "visits", "a", 1, "b", 2, "c", 3)
	old := follow(t, realredis.Former, n)
	newer := []*redisReplica{follow(t, realredis.Redis8, n), follow(t, realredis.Valkey9, n)}
	awaitExports(t, n, 3)
	n.MustDo("HEXPIRE", "visits", 10000, "FIELDS", 1, "a")
	awaitReplication(t, n.Client(), `1 hash has fields that expire, which redis-7.0 cannot hold: "visits" in database 0`)
	old.awaitLink("down")

	n.MustDo("CONFIG", "SET", "export-target", "redis-7.4")
	newer = append(newer, follow(t, realredis.Redis74, n), follow(t, realredis.Valkey9, n))
	old.Do(ctx, "REPLICAOF", "NO", "ONE")
	awaitExports(t, n, 4)
	n.MustDo("HSETEX", "visits", "EX", 10000, "FIELDS", 1, "d", 4)
	n.MustDo("RESTORE", "copy", 0, n.MustDo("DUMP", "visits"))
	awaitExports(t, n, 4)
	for i, r := range newer {
		for _, key := range []string{"visits", "copy"} {
			if ttl, err := r.HTTL(ctx, key, "a", "b", "d").Result(); err != nil || ttl[0] < 9000 || ttl[1] != -1 || ttl[2] < 9000 {
				t.Errorf("replica %d, %s: %v, %v", i, key, ttl, err)
			}
		}
		r.Do(ctx, "REPLICAOF", "NO", "ONE")
	}

	n.MustDo("CONFIG", "SET", "export-target", "auto", "export-drop-field-expiry", "yes")
	old.follow(n)
	old.awaitLink("up")
	n.MustDo("HSETEX", "visits", "EX", 10000, "FIELDS", 1, "e", 5)
	n.MustDo("HPEXPIRE", "visits", 50, "FIELDS", 1, "b")
	n.MustDo("RESTORE", "copy", 0, n.MustDo("DUMP", "copy"), "REPLACE")
	n.MustDo("HPERSIST", "visits", "FIELDS", 3, "a", "d", "e")
	n.MustDo("HPERSIST", "copy", "FIELDS", 2, "a", "d")
	proc.Eventually(t, proc.Timeout, "the end of a field", func() error {
		if got := old.HGetAll(ctx, "visits").Val(); len(got) != 4 || got["b"] != "" || got["e"] != "5" {
			return fmt.Errorf("%v", got)
		}
		return nil
	})
	old.wantEqual(n)
}

// A value larger than the replication backlog is still streamed. EXPORT_MB=100 selects the size
// given in the manual.
func TestExportOfLargeValue(t *testing.T) {
	t.Parallel()
	n := proc.NewNode(t, "node1", append(exporting, "--repl-backlog-size", "1mb")...).Start().WaitReady(proc.Timeout)
	n.MustDo("SET", "k", "v")
	r := follow(t, realredis.Former, n)
	awaitExports(t, n, 1)
	client := redis.NewClient(&redis.Options{Addr: n.RESP, ReadTimeout: proc.Timeout})
	defer client.Close()
	proc.Must(t, client.Set(ctx, "large", bytes.Repeat([]byte("0123456789abcdef"), proc.EnvInt(t, "EXPORT_MB", 20)<<16), 0).Err())
	awaitExports(t, n, 1)
	r.wantEqual(n)
	awaitReplication(t, n.Client(), "export_sync_full:1\r")
	n.Term()
	r.awaitLink("down")
}
