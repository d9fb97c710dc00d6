//go:build linux

package main

import (
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/harness/bench/load"
)

// operation is one kind of request. All keys and collections are bounded, and fill creates the
// large ones, so any lasting growth is a leak.
type operation struct {
	name   string
	weight int // its share of the mix
	run    func(context.Context, *redis.Client) error
}

// Sizes of the data.
const (
	smallKeys   = 50 // collections of each type
	smallLength = 20 // members in each
	largeKeys   = 4
)

var (
	smallValue = strings.Repeat("v", 100)
	largeValue = noise(2 << 20) // incompressible, so the log and the snapshots have their full size
)

func noise(size int) string {
	bytes := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{}).Read(bytes) // never fails
	return string(bytes)
}

// operations returns the mix. The weights add up to 1,000.
func (t *traffic) operations() []operation {
	return []operation{
		{"counters", 200, t.ledger.increment},
		{"reads", 250, t.pipeline("GET string:%K", "MGET string:%K string:%K", "HGETALL hash:%k", "ZRANGE zset:%k 0 -1", "LRANGE list:%k 0 -1", "GET ttl:%k:%m")},
		{"strings", 100, t.pipeline("SET string:%K %v", "SETRANGE string:%K 10 text", "SETBIT bits:%k %m 1", "PFADD hll:%k %m")},
		{"TTLs", 60, t.pipeline("SET ttl:%k:%m %v PX 2000", "HSET fields:%k %m %v", "HPEXPIRE fields:%k 2000 FIELDS 1 %m")},
		{"hashes and sets", 50, t.pipeline("HSET hash:%k %m %v", "HDEL hash:%k %m", "SADD set:%k a%m", "SPOP set:%k", "HSET bighash %K %v")},
		{"sorted sets", 50, t.pipeline("ZADD zset:%k %K %m", "ZREM zset:%k %m", "GEOADD geo:%k %m %m %m", "ZADD bigzset %K %K")},
		{"lists", 50, t.pipeline("LPUSH list:%k %v", "LTRIM list:%k 0 19", "RPUSH queue %v", "LTRIM queue -100 -1")},
		{"streams", 40, t.pipeline("XADD stream MAXLEN 100 * field %v", "XREADGROUP GROUP group reader%m COUNT 5 NOACK STREAMS stream >")},
		{"PUBLISH", 50, t.pipeline("PUBLISH news %v", "PUBLISH topic:%k %v")},
		{"scripts", 50, script},
		{"transactions", 50, t.transaction},
		{"short connections", 30, reconnect(t.pipeline("CLIENT TRACKING ON", "GET string:%K", "WATCH string:%K", "SELECT 1", "SET key:%k %v EX 5"))},
		{"abandoned connections", 10, abandon},
		{"values of 64 KB", 6, t.pipeline("SET medium:%m %M", "GET medium:%m")},
		{"values of 2 MB", 2, t.pipeline("SET large:%l %L", "GET large:%l")},
		{"long reads", 2, t.longRead},
	}
}

// expand returns a command's words. %K is a random number below the number of string keys, %k of a
// small collection, %m of a member and %l of a large value. %v, %M and %L are values.
func (t *traffic) expand(command string) (args []any) {
	for word := range strings.FieldsSeq(command) {
		for mark, limit := range map[string]int{"%K": t.keys, "%k": smallKeys, "%m": smallLength, "%l": largeKeys} {
			if before, after, found := strings.Cut(word, mark); found {
				word = before + strconv.Itoa(rand.N(limit)) + after
			}
		}
		switch word {
		case "%v":
			word = smallValue
		case "%M":
			word = largeValue[:64<<10]
		case "%L":
			word = largeValue
		}
		args = append(args, word)
	}
	return args
}

// pipeline returns an operation that sends the commands together.
func (t *traffic) pipeline(commands ...string) func(context.Context, *redis.Client) error {
	return func(ctx context.Context, c *redis.Client) error {
		p := c.Pipeline()
		for _, command := range commands {
			p.Do(ctx, t.expand(command)...)
		}
		replies, err := p.Exec(ctx)
		for _, reply := range replies {
			if err := ignore(reply.Err(), redis.Nil); err != nil {
				return err
			}
		}
		return ignore(err, redis.Nil)
	}
}

// ignore returns err unless it is the expected error.
func ignore(err, expected error) error {
	if errors.Is(err, expected) {
		return nil
	}
	return err
}

// fill stores the data that would otherwise take long to reach its final size. It can be repeated.
func (t *traffic) fill(ctx context.Context) error {
	return load.Feed(ctx, t.addrs[0], 0, func(yield func([]string) bool) {
		send := func(words ...string) bool { return yield(words) }
		ok := send("DEL", "stream") && send("XGROUP", "CREATE", "stream", "group", "$", "MKSTREAM")
		for i := 0; ok && i < t.keys; i++ {
			n := strconv.Itoa(i)
			ok = send("SET", "string:"+n, smallValue) && send("HSET", "bighash", n, smallValue) && send("ZADD", "bigzset", n, n)
		}
		for i := 0; ok && i < largeKeys; i++ {
			ok = send("SET", "large:"+strconv.Itoa(i), largeValue)
		}
		for i := 0; ok && i < smallLength; i++ {
			ok = send("SET", "medium:"+strconv.Itoa(i), largeValue[:64<<10])
		}
	})
}

var limiter = redis.NewScript(`
local n = redis.call('INCR', KEYS[1])
if n == 1 then redis.call('PEXPIRE', KEYS[1], 3000) end
return cjson.encode({count = n})`)

func script(ctx context.Context, c *redis.Client) error {
	return limiter.Run(ctx, c, []string{"limit:" + strconv.Itoa(rand.N(smallKeys))}).Err()
}

func (t *traffic) transaction(ctx context.Context, c *redis.Client) error {
	key := "account:" + strconv.Itoa(rand.N(smallKeys))
	return ignore(c.Watch(ctx, func(tx *redis.Tx) error {
		_, err := tx.TxPipelined(ctx, func(p redis.Pipeliner) error {
			p.Incr(ctx, key)
			p.Do(ctx, t.expand("SET string:%K %v")...)
			return nil
		})
		return err
	}, key), redis.TxFailedErr)
}

func (t *traffic) longRead(ctx context.Context, c *redis.Client) error {
	reads := [][]any{
		{"KEYS", "nothing*"}, {"HVALS", "bighash"}, {"ZRANGE", "bigzset", 0, -1},
		{"EVAL_RO", "return #redis.call('ZRANGE', KEYS[1], 0, 9999)", 1, "bigzset"},
	}
	return c.Do(ctx, reads[rand.N(len(reads))]...).Err()
}

// reconnect runs an operation on a connection of its own.
func reconnect(run func(context.Context, *redis.Client) error) func(context.Context, *redis.Client) error {
	return func(ctx context.Context, c *redis.Client) error {
		own := connect(c.Options().Addr)
		defer own.Close()
		return run(ctx, own)
	}
}

// abandon disconnects while blocked, subscribed, in a transaction or in the middle of a request.
func abandon(_ context.Context, c *redis.Client) error {
	requests := []string{"BLPOP never 0\r\n", "SUBSCRIBE news\r\n", "MULTI\r\nSET never 1\r\n", "*3\r\n$3\r\nSET\r\n$5\r\nnever\r\n$100000\r\nhalf"}
	conn, err := net.DialTimeout("tcp", c.Options().Addr, time.Minute)
	if err != nil {
		return err
	}
	time.AfterFunc(200*time.Millisecond, func() { conn.Close() })
	_, err = conn.Write([]byte(requests[rand.N(len(requests))]))
	return err
}

func consume(ctx context.Context, c *redis.Client) error {
	return ignore(c.BLPop(ctx, time.Second, "queue").Err(), redis.Nil)
}

// subscribe receives messages for a few seconds.
func subscribe(ctx context.Context, c *redis.Client) error {
	sub := c.Subscribe(ctx, "news", "__keyevent@0__:expired")
	defer sub.Close()
	err := sub.PSubscribe(ctx, "topic:*")
	for end := time.Now().Add(3 * time.Second); err == nil && time.Now().Before(end); {
		_, err = sub.ReceiveTimeout(ctx, time.Second)
	}
	return ignore(err, os.ErrDeadlineExceeded)
}
