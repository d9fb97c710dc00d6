// Command redigo is the driver for redigo, which knows single servers only.
package main

import (
	"time"

	"github.com/gomodule/redigo/redis"

	. "drivers/driver"
)

func main() {
	SayVersion("github.com/gomodule/redigo")
	pool := &redis.Pool{ // as in the documentation of Pool
		MaxIdle: 3, IdleTimeout: 240 * time.Second,
		Dial: func() (redis.Conn, error) { return redis.Dial("tcp", Addrs[0], redis.DialDatabase(DB)) },
	}
	c := pool.Get()
	types(c)

	Check(c.Send("INCR", Prefix+"pipeline"))
	Check(c.Send("INCR", Prefix+"pipeline"))
	Check(c.Flush())
	Say("pipeline", Must(c.Receive()), Must(c.Receive()))
	Check(c.Send("MULTI"))
	Check(c.Send("INCR", Prefix+"transaction"))
	Check(c.Send("INCR", Prefix+"transaction"))
	Say("transaction", Must(redis.Values(c.Do("EXEC")))...)
	Say("script", Must(redis.NewScript(1, Script).Do(c, Prefix+"script", 7)))

	sub := redis.PubSubConn{Conn: pool.Get()}
	Check(sub.Subscribe(Prefix + "channel"))
	_ = sub.Receive().(redis.Subscription)
	Must(c.Do("PUBLISH", Prefix+"channel", "hello"))
	Say("pubsub", string(sub.Receive().(redis.Message).Data))
	Check(sub.Close())
	Check(c.Close())

	Serve(func(number string) error {
		c := pool.Get()
		defer c.Close()
		_, err := c.Do("RPUSH", Prefix+"writes", number)
		return err
	})
}

func types(c redis.Conn) {
	Must(c.Do("SET", Prefix+"string", "héllo"))
	Say("string", Must(redis.String(c.Do("GET", Prefix+"string"))))
	Must(c.Do("HSET", Prefix+"hash", "f", "v"))
	Say("hash", Must(redis.StringMap(c.Do("HGETALL", Prefix+"hash")))["f"])
	Must(c.Do("RPUSH", Prefix+"list", "a", "b"))
	list := Must(redis.Strings(c.Do("LRANGE", Prefix+"list", 0, -1)))
	Say("list", list[0], list[1])
	Must(c.Do("SADD", Prefix+"set", "a"))
	Say("set", Must(redis.Strings(c.Do("SMEMBERS", Prefix+"set")))[0])
	Must(c.Do("ZADD", Prefix+"zset", 1.5, "a"))
	z := Must(redis.Strings(c.Do("ZRANGE", Prefix+"zset", 0, -1, "WITHSCORES")))
	Say("zset", z[0], z[1])
	Must(c.Do("XADD", Prefix+"stream", "1-1", "f", "v"))
	entry := Must(redis.Values(Must(redis.Values(c.Do("XRANGE", Prefix+"stream", "-", "+")))[0], nil))
	Say("stream", Must(redis.String(entry[0], nil)), Must(redis.StringMap(entry[1], nil))["f"])
}
