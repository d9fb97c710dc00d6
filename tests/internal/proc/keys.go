package proc

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"testing"

	"github.com/redis/go-redis/v9"
)

// Fill writes count keys with the given prefix, each with its name as its value. client must reach
// the leader.
func Fill(tb testing.TB, client redis.UniversalClient, prefix string, count int) (keys []string) {
	tb.Helper()
	for i := range count {
		keys = append(keys, fmt.Sprintf("%s%d", prefix, i))
	}
	ctx := context.Background()
	for part := range chunks(keys) {
		_, err := client.Pipelined(ctx, func(p redis.Pipeliner) error {
			for _, key := range part {
				p.Set(ctx, key, key, 0)
			}
			return nil
		})
		Must(tb, err)
	}
	return keys
}

// Lost reads keys written by Fill from the node's local state and returns the missing keys.
func (n *Node) Lost(keys []string) (missing []string) {
	n.tb.Helper()
	client := n.ReadOnly()
	defer client.Close()
	ctx := context.Background()
	for part := range chunks(keys) {
		cmds, err := client.Pipelined(ctx, func(p redis.Pipeliner) error {
			for _, key := range part {
				p.Get(ctx, key)
			}
			return nil
		})
		if err != nil && !errors.Is(err, redis.Nil) {
			n.tb.Fatalf("%s: %v", n.ID, err)
		}
		for i, cmd := range cmds {
			if got, err := cmd.(*redis.StringCmd).Result(); err != nil || got != part[i] {
				missing = append(missing, part[i])
			}
		}
	}
	return missing
}

// WantKeys fails the test unless every node has every key.
func WantKeys(tb testing.TB, nodes []*Node, keys []string) {
	tb.Helper()
	for _, n := range nodes {
		if missing := n.Lost(keys); len(missing) > 0 {
			tb.Errorf("%s lacks %d of %d keys, first %s", n.ID, len(missing), len(keys), missing[0])
		}
	}
}

// chunks splits keys into pipeline-sized batches.
func chunks(keys []string) iter.Seq[[]string] { return slices.Chunk(keys, 500) }
