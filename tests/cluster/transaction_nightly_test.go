//go:build nightly

package cluster

import (
	"fmt"
	"slices"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

func TestLongTransactionsComplete(t *testing.T) {
	t.Parallel()
	n := proc.StartCluster(t, 1).Leader()
	n.MustDo("SETBIT", "day", 100_000_000, 1)
	n.MustDo("MSET", "a", 100, "b", 0)
	err := transact(t, n, slices.Concat([]string{"DECRBY a 10"}, slices.Repeat([]string{"BITOP OR year year day"}, 365), []string{"INCRBY b 10"})...)
	if got := fmt.Sprint(n.MustDo("MGET", "a", "b")); err != nil || got != "[90 10]" {
		t.Errorf("a transfer around 365 BITOPs: got %s, %v", got, err)
	}

	n.MustDo("EVAL", "for i = 1, 100000 do redis.call('RPUSH', 'q', 'job:' .. i) end return 1", 0)
	var moves []string
	for i := 97_501; i <= 100_000; i++ {
		moves = append(moves, fmt.Sprint("LREM q 1 job:", i), fmt.Sprint("RPUSH done job:", i))
	}
	err = transact(t, n, moves...)
	if got := fmt.Sprint(n.MustDo("LLEN", "q"), n.MustDo("LLEN", "done")); err != nil || got != "97500 2500" {
		t.Errorf("moving 2,500 jobs: got lengths %s, %v", got, err)
	}
}
