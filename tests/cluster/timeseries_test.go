//go:build integration

package cluster

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/respclient"
)

// The writers send what Telegraf's output redistimeseries sends: go-redis's TS.ADD with labels, one sample at a time.
func TestSamplesSurviveAFailover(t *testing.T) {
	t.Parallel()
	const writers, samplesPerPhase = 4, 200
	c := proc.StartCluster(t, 3)
	c.Leader().MustDo("TS.CREATE", "{0}cpu_usage", "LABELS", "host", "h0")
	c.Leader().MustDo("TS.CREATE", "{0}counts")
	c.Leader().MustDo("TS.CREATERULE", "{0}cpu_usage", "{0}counts", "AGGREGATION", "count", 10)
	client := c.Client()
	running, stop := context.WithCancel(context.Background())
	defer stop()
	var wg sync.WaitGroup
	var total atomic.Int64
	acknowledged := make([][]int64, writers)
	for w := range writers {
		wg.Go(func() {
			options := &redis.TSOptions{Labels: map[string]string{"host": fmt.Sprint("h", w)}}
			for time := int64(1); running.Err() == nil; time++ {
				if client.TSAddWithArgs(running, fmt.Sprintf("{%d}cpu_usage", w), time, float64(time), options).Err() == nil {
					acknowledged[w] = append(acknowledged[w], time)
					total.Add(1)
				}
			}
		})
	}
	awaitMore := func() {
		goal := total.Load() + samplesPerPhase
		proc.Eventually(t, proc.Timeout, "more samples", func() error {
			if got := total.Load(); got < goal {
				return fmt.Errorf("got %d, want %d", got, goal)
			}
			return nil
		})
	}
	awaitMore()
	c.Leader().Kill()
	awaitMore()
	stop()
	wg.Wait()

	leader := c.Leader()
	values := func(key string) map[int64]float64 {
		samples, err := leader.Client().TSRange(context.Background(), key, 0, 1<<40).Result()
		proc.Must(t, err)
		byTime := map[int64]float64{}
		for _, s := range samples {
			byTime[s.Timestamp] = s.Value
		}
		return byTime
	}
	for w, times := range acknowledged {
		stored := values(fmt.Sprintf("{%d}cpu_usage", w))
		for _, time := range times {
			if stored[time] != float64(time) {
				t.Fatalf("writer %d has lost the sample at %d", w, time)
			}
		}
	}
	counts, raw := values("{0}counts"), values("{0}cpu_usage")
	for time := range raw {
		if _, closed := counts[time/10*10]; closed {
			counts[time/10*10]--
		}
	}
	for start, surplus := range counts {
		if surplus != 0 {
			t.Errorf("the bucket at %d counts %v samples too many", start, surplus)
		}
	}
}

func TestLabelQueriesNeedEveryMatch(t *testing.T) {
	t.Parallel()
	n := proc.NewNode(t, "n1", longLeaderWait).Start().WaitReady(proc.Timeout)
	n.MustDo("TS.ADD", "public", 1, 1, "LABELS", "site", "north", "open", "yes")
	n.MustDo("TS.ADD", "secret", 1, 2, "LABELS", "site", "north")
	n.MustDo("ACL", "SETUSER", "reader", "on", "nopass", "+@all", "~public", "%W~secret")
	c := dialRaw(t, n)
	c.expect("+OK", "AUTH reader any")
	for _, query := range []string{"TS.QUERYINDEX ", "TS.MGET FILTER ", "TS.MRANGE - + FILTER ", "TS.MREVRANGE - + FILTER "} {
		for filter, want := range map[string]string{"site=north open=yes": "public", "site=north": "-NOPERM TSDB"} {
			c.expect(want, query+filter)
			c.expect(want, "MULTI", query+filter, "EXEC")
			c.expect(want, "MULTI", "TS.INCRBY public 1", query+filter, "EXEC")
			c.expect(want, `EVAL "return redis.pcall(unpack(ARGV))" 0 `+query+filter)
		}
	}
}

func TestQueryLabelsSkipsUnreadableSeries(t *testing.T) {
	t.Parallel()
	n := proc.NewNode(t, "n1", longLeaderWait).Start().WaitReady(proc.Timeout)
	n.MustDo("TS.CREATE", "public", "LABELS", "owner", "all")
	n.MustDo("TS.CREATE", "secret", "LABELS", "owner", "boss")
	n.MustDo("ACL", "SETUSER", "reader", "on", "nopass", "+@all", "~public", "%W~secret")
	c, query := n.Client().Conn(), []any{"TS.QUERYLABELS", "VALUES", "owner"}
	defer c.Close()
	script := append([]any{"EVAL", "return redis.call(unpack(ARGV))", 0}, query...)
	readOnly := append([]any{"EVAL_RO"}, script[1:]...)
	for _, user := range []struct{ name, want string }{{"reader", "[all]"}, {"default", "[all boss]"}} {
		proc.Must(t, c.AuthACL(context.Background(), user.name, "any").Err())
		for _, calls := range [][][]any{
			{query}, {script}, {readOnly}, {readOnly}, {{"MULTI"}, query, {"EXEC"}}, {{"MULTI"}, {"TS.INCRBY", "public", 1}, query, {"EXEC"}},
		} {
			var got string
			for _, call := range calls {
				got = fmt.Sprint(c.Do(context.Background(), call...).Result())
			}
			if !strings.Contains(got, user.want) {
				t.Errorf("%v as %s: got %s, want %s", calls, user.name, got, user.want)
			}
		}
	}
}

func TestRemovalEndsAReadOnAFollower(t *testing.T) {
	t.Parallel()
	c := proc.StartCluster(t, 3, "--follower-mode=forward")
	follower := c.Follower()
	conn := respclient.Open(t, follower.RESP, proc.Timeout)
	for _, removal := range [][]any{{"DEL", "k"}, {"RENAME", "k", "other"}, {"PEXPIRE", "k", 20}, {"FLUSHDB"}, {"FLUSHALL"}} {
		c.Leader().MustDo("TS.ADD", "k", 1, 1)
		proc.Must(t, conn.Send("TS.READ k 0 BLOCK 0 5\r\n"))
		proc.Eventually(t, proc.Timeout, "a blocked client", func() error {
			if list := fmt.Sprint(follower.MustDo("CLIENT", "LIST")); !strings.Contains(list, "flags=b") {
				return fmt.Errorf("CLIENT LIST: got %s", list)
			}
			return nil
		})
		c.Leader().MustDo(removal...)
		if err := conn.Expect("*0\r\n"); err != nil {
			t.Fatalf("after %v: %v", removal, err)
		}
	}
}
