// Command rueidis is the driver for rueidis, and with the tag valkey for valkey-go, which has the
// same API under other names.
package main

import (
	"context"
	"time"

	. "drivers/driver"
)

var ctx = context.Background()

// connect leaves it to the library to find out whether it talks to a cluster.
func connect() (client, error) {
	o := options{InitAddress: Addrs, SelectDB: DB}
	o.Standalone.EnableRedirect = Mode == "redirect"
	if Mode == "sentinel" {
		o.Sentinel.MasterSet = "mymaster"
	}
	return newClient(o)
}

func main() {
	SayVersion(module)
	c := Must(connect())
	types(c)

	b, key := c.B(), Prefix+"pipeline"
	replies := c.DoMulti(ctx, b.Incr().Key(key).Build(), b.Incr().Key(key).Build())
	Say("pipeline", Must(replies[0].AsInt64()), Must(replies[1].AsInt64()))
	key = Prefix + "transaction"
	replies = c.DoMulti(ctx, b.Multi().Build(), b.Incr().Key(key).Build(), b.Incr().Key(key).Build(), b.Exec().Build())
	counts := Must(replies[3].AsIntSlice())
	Say("transaction", counts[0], counts[1])
	Say("script", Must(newScript(Script).Exec(ctx, c, []string{Prefix + "script"}, []string{"7"}).AsInt64()))

	sub, release := c.Dedicate()
	heard := make(chan string, 1)
	sub.SetPubSubHooks(hooks{OnMessage: func(m message) { heard <- m.Message }})
	Check(sub.Do(ctx, b.Subscribe().Channel(Prefix+"channel").Build()).Error())
	Check(c.Do(ctx, b.Publish().Channel(Prefix+"channel").Message("hello").Build()).Error())
	Say("pubsub", <-heard)
	release()

	Serve(func(number string) error {
		return c.Do(ctx, b.Rpush().Key(Prefix+"writes").Element(number).Build()).Error()
	})
}

func types(c client) {
	b := c.B()
	Check(c.Do(ctx, b.Set().Key(Prefix+"string").Value("héllo").Build()).Error())
	Say("string", Must(c.DoCache(ctx, b.Get().Key(Prefix+"string").Cache(), time.Minute).ToString()))
	Check(c.Do(ctx, b.Hset().Key(Prefix+"hash").FieldValue().FieldValue("f", "v").Build()).Error())
	Say("hash", Must(c.Do(ctx, b.Hgetall().Key(Prefix+"hash").Build()).AsStrMap())["f"])
	Check(c.Do(ctx, b.Rpush().Key(Prefix+"list").Element("a", "b").Build()).Error())
	list := Must(c.Do(ctx, b.Lrange().Key(Prefix+"list").Start(0).Stop(-1).Build()).AsStrSlice())
	Say("list", list[0], list[1])
	Check(c.Do(ctx, b.Sadd().Key(Prefix+"set").Member("a").Build()).Error())
	Say("set", Must(c.Do(ctx, b.Smembers().Key(Prefix+"set").Build()).AsStrSlice())[0])
	Check(c.Do(ctx, b.Zadd().Key(Prefix+"zset").ScoreMember().ScoreMember(1.5, "a").Build()).Error())
	z := Must(c.Do(ctx, b.Zrange().Key(Prefix+"zset").Min("0").Max("-1").Withscores().Build()).AsZScores())[0]
	Say("zset", z.Member, z.Score)
	Check(c.Do(ctx, b.Xadd().Key(Prefix+"stream").Id("1-1").FieldValue().FieldValue("f", "v").Build()).Error())
	entry := Must(c.Do(ctx, b.Xrange().Key(Prefix+"stream").Start("-").End("+").Build()).AsXRange())[0]
	Say("stream", entry.ID, entry.FieldValues["f"])
}
