//go:build integration

package cluster

import (
	"fmt"
	"math/rand/v2"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/realredis"
)

var exporting = []string{"--enable-debug-command", "yes", "--follower-mode", "forward", "--leader-wait", "30s"}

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
	client := redis.NewClient(&redis.Options{Addr: n.RESP, ReadTimeout: proc.Timeout})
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
				pipe.Do(ctx, words(strings.Map(func(r rune) rune {
					if r == '#' {
						return '1' + random.Int32N(9)
					}
					return r
				}, mixedWrites[random.IntN(len(mixedWrites))]))...)
			}
			time.Sleep(2 * time.Millisecond)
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
func testEveryServerReplicates(t *testing.T, c *proc.Cluster) {
	n := c.Follower()
	more, stop := keepWriting(t, n)
	more(500)
	var replicas []*redisReplica
	for _, ref := range realredis.Sampled {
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

// testMigrateBackToRedis follows the manual's procedure while clients write. Redis must end up with
// every acknowledged write.
func testMigrateBackToRedis(t *testing.T, c *proc.Cluster) {
	n := c.Follower()
	n.MustDo("ACL", "SETUSER", "app", "on", ">app", "~*", "+@all")
	n.MustDo("ACL", "SETUSER", "replica", "on", ">secret", "+psync", "+replconf", "+ping")
	var highest atomic.Int64
	var writers sync.WaitGroup
	for i := range 6 {
		client := redis.NewClient(&redis.Options{Addr: c.Nodes[i%3].RESP, Username: "app", Password: "app", MaxRetries: -1, ReadTimeout: proc.Timeout})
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
