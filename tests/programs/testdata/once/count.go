// Counts with the manual's hook and without it, until its input ends. Then it prints for each
// counter how many calls have succeeded and how many have failed.
package main

import (
	"context"
	"fmt"
	"io"
	"log"
	"os"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/redis/go-redis/v9"
)

var ctx = context.Background()

func main() {
	connect := func() *redis.ClusterClient {
		return redis.NewClusterClient(&redis.ClusterOptions{Addrs: strings.Fields(os.Getenv("REDIS_NODES")), DialerRetries: 1})
	}
	hooked := connect()
	if err := DoOnce(ctx, hooked); err != nil {
		log.Fatal(err)
	}
	fmt.Println(sample(hooked))

	var over atomic.Bool
	var all sync.WaitGroup
	for key, client := range map[string]*redis.ClusterClient{"go-redis:hook": hooked, "go-redis:plain": connect()} {
		all.Go(func() {
			var done, failed atomic.Int64
			var workers sync.WaitGroup
			for range 16 {
				workers.Go(func() {
					for !over.Load() {
						if client.Incr(ctx, key).Err() == nil {
							done.Add(1)
						} else {
							failed.Add(1)
						}
					}
				})
			}
			workers.Wait()
			fmt.Println(key, done.Load(), failed.Load())
		})
	}
	io.Copy(io.Discard, os.Stdin)
	over.Store(true)
	all.Wait()
}

// sample sends ten writes of several kinds, and returns their replies.
func sample(c *redis.ClusterClient) string {
	replies := []any{
		c.MSet(ctx, "ga", 1, "gb", 2).Val(), c.Del(ctx, "ga", "gb").Val(), c.ZAdd(ctx, "gz", redis.Z{Score: 1.5, Member: "m"}).Val(),
		c.ZPopMin(ctx, "gz", 1).Val(), c.LPop(ctx, "gz").Err(), c.Eval(ctx, "return 7", nil).Val(),
	}
	for _, p := range []redis.Pipeliner{c.Pipeline(), c.TxPipeline()} {
		a, b, got := p.Incr(ctx, "gn"), p.Incr(ctx, "gn"), p.Get(ctx, "gn")
		_, err := p.Exec(ctx)
		replies = append(replies, a.Val(), b.Val(), got.Val(), err)
	}
	return fmt.Sprintf("%v", replies)
}
