//go:build integration

package sharding

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/gen"
	"github.com/raftkv/raftkv/tests/support/tier"
)

// The previous release and this build reach the same state under random commands, whichever of them leads, and
// after each has loaded the other's snapshot.
func TestMixedClusterAgrees(t *testing.T) {
	t.Parallel()
	previous, current := proc.BuildPrevious(t), proc.Build(t)
	c := startWith(t, previous, 3, "--maxmemory", "64mb") // which rejects the generator's largest offsets
	r := &rollout{t: t, Sharded: proc.ShardedOf(t, c), nodes: c.Nodes}
	restartWith(c.Nodes[1], current)
	specs := slices.DeleteFunc(fsm.New().Specs(), func(c spec.Command) bool {
		return c.Kind != spec.Write || c.Flags&spec.Blocking != 0 || c.Group == spec.Scripting || c.Group.Module() != ""
	})
	g := gen.New(1, specs, nil)
	g.Near, g.Long = true, true
	for round, binary := range []string{current, previous, current, previous} {
		leader, restarted := c.Nodes[round%2], c.Nodes[2]
		awaitReply(t, leader, "OK", "RAFT.TRANSFER", leader.ID)
		c.WaitVoters(3)
		limit := []int{2, 128}[round/2]
		r.Admin("CONFIG", "SET", "hash-max-listpack-entries", limit, "set-max-listpack-entries", limit, "zset-max-listpack-entries", limit)
		for range tier.Size(6, 100) {
			sendRandomWrites(t, c.Leader().Client(), g)
			r.audit()
		}
		r.snapshot()
		restartWith(restarted, binary)
		r.audit()
	}
}

// sendRandomWrites sends a pipeline in which some commands run in scripts or transactions.
func sendRandomWrites(t *testing.T, client *redis.Client, g *gen.Generator) {
	const commands = 500
	ctx, pipe := context.Background(), client.Pipeline()
	g.Theme()
	g.Now = time.Now().UnixMilli()
	for i := range commands {
		var args []any
		if g.IntN(10) == 0 {
			args = []any{"EVAL", "return redis.pcall(unpack(ARGV))", 0}
		}
		_, words := g.Command()
		for _, word := range words {
			args = append(args, word)
		}
		if i%50 == 0 {
			pipe.Do(ctx, "MULTI")
		}
		if pipe.Do(ctx, args...); i%50 == 4 {
			pipe.Do(ctx, "EXEC")
		}
	}
	replies, _ := pipe.Exec(ctx)
	accepted := 0
	for _, reply := range replies {
		if err := reply.Err(); err == nil || errors.Is(err, redis.Nil) {
			accepted++
		}
	}
	if accepted < commands/10 {
		t.Fatalf("only %d of %d commands were accepted; the first reply is %.200s", accepted, commands, fmt.Sprint(replies[0]))
	}
}
