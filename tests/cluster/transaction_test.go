package cluster

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// transact runs the lines in one transaction, and returns its first error.
func transact(t *testing.T, n *proc.Node, lines ...string) error {
	_, err := n.Client().WithTimeout(10*proc.Timeout).TxPipelined(t.Context(), func(tx redis.Pipeliner) error {
		for _, line := range lines {
			var args []any
			for word := range strings.FieldsSeq(line) {
				args = append(args, word)
			}
			tx.Do(t.Context(), args...)
		}
		return nil
	})
	return err
}

func testAbortedTransactionHasNoEffect(t *testing.T, c *proc.Cluster) {
	leader := c.Leader()
	leader.MustDo("SETBIT", "day", 64_000_000, 1)
	leader.MustDo("SET", "src", "v")
	leader.MustDo("CONFIG", "SET", "maxmemory", "64mb", "notify-keyspace-events", "EA")
	const greedy = "EVAL_RO return('x'):rep(2^29) 0"
	leader.MustDo("SCRIPT", "LOAD", strings.Fields(greedy)[1]) // a cached script would run as a read
	messages := leader.Client().PSubscribe(t.Context(), "*")
	defer messages.Close()
	_, err := messages.Receive(t.Context())
	proc.Must(t, err)

	var copies []string
	for i := range 10 {
		copies = append(copies, fmt.Sprint("BITOP NOT away:", i, " day"))
	}
	for setting, costly := range map[string][]string{
		"maxmemory": copies, "script-max-memory": {greedy},
		"100000 vertices": {"GEOADD g 1 1 m", "GEOSEARCH g BYPOLYGON 100001" + strings.Repeat(" 1 1", 100_001)},
		"512 MB":          {"SADD s m", "SRANDMEMBER s -100000000"},
	} {
		for _, n := range []*proc.Node{leader, c.Follower()} {
			err := transact(t, n, slices.Concat([]string{"PUBLISH c early", "INCR n"}, costly, []string{"COPY src dst", "DEL src"})...)
			if text := fmt.Sprint(err); !strings.HasPrefix(text, "EXECABORT ") || !strings.Contains(text, setting) {
				t.Errorf("at %s: got %v, want EXECABORT because of %s", n.ID, err, setting)
			}
			if got := fmt.Sprint(n.MustDo("MGET", "src", "dst"), n.MustDo("DBSIZE")); got != "[v <nil>] 2" {
				t.Fatalf("at %s: src, dst and the number of keys are %s", n.ID, got)
			}
		}
	}
	leader.MustDo("PUBLISH", "c", "last")
	if m, err := messages.ReceiveMessage(t.Context()); err != nil || m.Payload != "last" {
		t.Errorf("the first message is %v, %v", m, err)
	}
	c.WantSameState()
}
