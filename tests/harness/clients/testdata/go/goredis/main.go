// Command goredis is the driver for go-redis.
package main

import (
	"context"

	"github.com/redis/go-redis/v9"

	. "drivers/driver"
)

var ctx = context.Background()

func connect() redis.UniversalClient {
	switch Mode {
	case "cluster":
		return redis.NewClusterClient(&redis.ClusterOptions{Addrs: Addrs})
	case "sentinel":
		return redis.NewFailoverClient(&redis.FailoverOptions{MasterName: "mymaster", SentinelAddrs: Addrs, DB: DB})
	case "universal":
		return redis.NewUniversalClient(&redis.UniversalOptions{Addrs: Addrs})
	}
	return redis.NewClient(&redis.Options{Addr: Addrs[0], DB: DB})
}

func main() {
	SayVersion("github.com/redis/go-redis/v9")
	c := connect()
	types(c)

	var first, second *redis.IntCmd
	twice := func(key string) func(redis.Pipeliner) error {
		return func(p redis.Pipeliner) error {
			first, second = p.Incr(ctx, key), p.Incr(ctx, key)
			return nil
		}
	}
	Must(c.Pipelined(ctx, twice(Prefix+"pipeline")))
	Say("pipeline", first.Val(), second.Val())
	Must(c.TxPipelined(ctx, twice(Prefix+"transaction")))
	Say("transaction", first.Val(), second.Val())
	Say("script", Must(redis.NewScript(Script).Run(ctx, c, []string{Prefix + "script"}, 7).Int()))

	sub := c.Subscribe(ctx, Prefix+"channel")
	Must(sub.Receive(ctx))
	Check(c.Publish(ctx, Prefix+"channel", "hello").Err())
	Say("pubsub", Must(sub.ReceiveMessage(ctx)).Payload)
	Check(sub.Close())

	Serve(func(number string) error { return c.RPush(ctx, Prefix+"writes", number).Err() })
}

func types(c redis.UniversalClient) {
	Check(c.Set(ctx, Prefix+"string", "héllo", 0).Err())
	Say("string", Must(c.Get(ctx, Prefix+"string").Result()))
	Check(c.HSet(ctx, Prefix+"hash", "f", "v").Err())
	Say("hash", Must(c.HGetAll(ctx, Prefix+"hash").Result())["f"])
	Check(c.RPush(ctx, Prefix+"list", "a", "b").Err())
	list := Must(c.LRange(ctx, Prefix+"list", 0, -1).Result())
	Say("list", list[0], list[1])
	Check(c.SAdd(ctx, Prefix+"set", "a").Err())
	Say("set", Must(c.SMembers(ctx, Prefix+"set").Result())[0])
	Check(c.ZAdd(ctx, Prefix+"zset", redis.Z{Score: 1.5, Member: "a"}).Err())
	z := Must(c.ZRangeWithScores(ctx, Prefix+"zset", 0, -1).Result())[0]
	Say("zset", z.Member, z.Score)
	Check(c.XAdd(ctx, &redis.XAddArgs{Stream: Prefix + "stream", ID: "1-1", Values: []string{"f", "v"}}).Err())
	entry := Must(c.XRange(ctx, Prefix+"stream", "-", "+").Result())[0]
	Say("stream", entry.ID, entry.Values["f"])
}
