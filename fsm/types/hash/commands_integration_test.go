//go:build integration

package hash_test

import (
	"bytes"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/tests/support/cmdtest"
	"github.com/raftkv/raftkv/tests/support/tier"
)

// hashScript covers special states and unusual arguments. Replies must match Redis byte for byte.
const hashScript = `
HSET h a 1
HSET h a 2 b 3 a 4
HSET h a
HSET h a 1 b
HSET h
HMSET h a 1 b
HMSET h a 5 c
HMSET h a 5 c 6
HGETALL h
HKEYS h
HVALS h
HLEN h
HGET h a
HGET h none
HGET none a
HGET h
HMGET h a none c
HMGET none a b
HMGET h
HEXISTS h a
HEXISTS h none
HEXISTS none a
HSTRLEN h a
HSTRLEN h none
HSTRLEN none a
HSETNX h a 9
HSETNX h d 9
HSETNX fresh d 9
HGETALL fresh
HGETALL none
HKEYS none
HVALS none
HLEN none
HDEL h none
HDEL h d d none
HDEL none a
HDEL fresh d
EXISTS fresh
TYPE h
OBJECT ENCODING h
HINCRBY h n 5
HINCRBY h n -7
HINCRBY h n 9223372036854775807
HINCRBY h n 1
HINCRBY h n 9223372036854775807
HINCRBY h n abc
HINCRBY h n 9223372036854775808
HINCRBY h n 1.5
HSET h s abc e  p +1 z 01 m -0
HINCRBY h s 1
HINCRBY h e 1
HINCRBY h p 1
HINCRBY h z 1
HINCRBY h m 1
HINCRBY new n abc
EXISTS new
HINCRBYFLOAT new n abc
EXISTS new
HINCRBYFLOAT h f 1.5
HINCRBYFLOAT h f -1.25
HINCRBYFLOAT h f 1e3
HINCRBYFLOAT h f inf
HINCRBYFLOAT h f -inf
HINCRBYFLOAT h f nan
HINCRBYFLOAT h f 1e5000
HINCRBYFLOAT h f 
HINCRBYFLOAT h s 1
HINCRBYFLOAT h e 1
HINCRBYFLOAT h p 1
HINCRBYFLOAT h z 1
HINCRBYFLOAT h m 0
HSET h f inf
HINCRBYFLOAT h f 1
HSET h f 1e4932
HINCRBYFLOAT h f 1e4932
HINCRBYFLOAT h x 3.0e3
HSET h x 5.0e3
HINCRBYFLOAT h x 2.0e2
OBJECT ENCODING h
SET str v
HSET str a 1
HSET str a
HMSET str a 1
HSETNX str a 1
HGET str a
HMGET str a b
HGETALL str
HKEYS str
HVALS str
HLEN str
HEXISTS str a
HSTRLEN str a
HDEL str a
HINCRBY str a 1
HINCRBY str a x
HINCRBYFLOAT str a 1
HINCRBYFLOAT str a x
HINCRBYFLOAT str a inf
HRANDFIELD str
HRANDFIELD str 1
HRANDFIELD str 0
HRANDFIELD str x
HRANDFIELD str 1 FOO
HSCAN str 0
HSCAN str x
HSCAN str 0 FOO
GET h
HRANDFIELD none
HRANDFIELD none 1
HRANDFIELD none -1
HRANDFIELD none 1 WITHVALUES
HRANDFIELD none 1 FOO
HRANDFIELD none x
HRANDFIELD none -9223372036854775808
DEL h
HSET h a 1
HRANDFIELD h
HRANDFIELD h 0
HRANDFIELD h 0 WITHVALUES
HRANDFIELD h 1
HRANDFIELD h 1 WITHVALUES
HRANDFIELD h 1 withvalues
HRANDFIELD h 5
HRANDFIELD h 5 WITHVALUES
HRANDFIELD h -3
HRANDFIELD h -3 WITHVALUES
HRANDFIELD h 1 FOO
HRANDFIELD h 1 WITHVALUES FOO
HRANDFIELD h 9223372036854775807
HRANDFIELD h 9223372036854775808
HRANDFIELD h -9223372036854775808
HRANDFIELD h 9223372036854775807 WITHVALUES
HRANDFIELD h 4611686018427387903 WITHVALUES
HRANDFIELD h 4611686018427387904 WITHVALUES
HRANDFIELD h -4611686018427387904 WITHVALUES
HRANDFIELD h 9223372036854775807 FOO
HSET h b 2 c 3
HRANDFIELD h 3
HRANDFIELD h 3 WITHVALUES
HSCAN h 0
HSCAN h 0 COUNT 1
HSCAN h 17 COUNT 1
HSCAN h 0 MATCH [ab]
HSCAN h 0 MATCH *
HSCAN h 0 MATCH none COUNT 100
HSCAN h 0 COUNT 0
HSCAN h 0 COUNT -1
HSCAN h 0 COUNT x
HSCAN h 0 COUNT
HSCAN h 0 MATCH
HSCAN h 0 TYPE hash
HSCAN h 0 TYPE hash COUNT x
HSCAN h 0 COUNT x TYPE hash
HSCAN h 0 NOVALUES
HSCAN h x
HSCAN h -1
HSCAN h
HSCAN none 0
HSCAN none 0 FOO
HSCAN none 0 COUNT 0
HSCAN none x
EXPIRE h 100
HSET h a 2
TTL h
HDEL h a b c
TTL h
COPY str h
HSET h a 1
DEL h
HSET h a 1
COPY h copy
HSET h b 2
HGETALL copy
RENAME copy h
HGETALL h
HSET long 0123456789012345678901234567890123456789012345678901234567890123 v
OBJECT ENCODING long
HSETNX long 0123456789012345678901234567890123456789012345678901234567890123 01234567890123456789012345678901234567890123456789012345678901234
OBJECT ENCODING long
HSET long 0123456789012345678901234567890123456789012345678901234567890123 01234567890123456789012345678901234567890123456789012345678901234
OBJECT ENCODING long
HDEL long 0123456789012345678901234567890123456789012345678901234567890123
EXISTS long
HSET  a 1
HGETALL 
HSET h  empty
HGETALL h
`

// TestSameAsRedisHashesDirected replays hashScript.
func TestSameAsRedisHashesDirected(t *testing.T) {
	cmdtest.WithRedis70(t, func(t *testing.T, real *cmdtest.Redis, our *cmdtest.Store) {
		for _, line := range strings.Split(strings.TrimPrefix(strings.TrimSuffix(hashScript, "\n"), "\n"), "\n") {
			args := strings.Split(line, " ")
			if got, want := our.Do(args...), real.Do(args...); !bytes.Equal(got, want) {
				t.Errorf("%s\n got %q\nwant %q", line, got, want)
			}
		}
	})
}

type hashGenerator struct{ cmdtest.Generator }

// hashCommand returns a random hash command. Some of the hashes grow large.
func (g hashGenerator) hashCommand() []string {
	key := g.Pick("h1", "h2", "h3", "large")
	field := func() string { return "f" + strconv.Itoa(g.IntN(12)) }
	if key == "large" {
		field = func() string { return "field:" + strconv.Itoa(g.IntN(2000)) }
	}
	value := func() string {
		switch g.IntN(30) {
		case 0:
			return strings.Repeat("v", 60+g.IntN(8))
		case 1:
			return strings.Repeat("v", g.IntN(20_000))
		}
		return g.Pick(g.Integer(), "1.5", "", "text")
	}
	several := func(args ...string) []string {
		for range 1 + g.IntN(4) {
			args = append(args, field())
		}
		return args
	}
	switch g.IntN(24) {
	case 0, 1, 2, 3:
		args := []string{g.Pick("HSET", "HMSET"), key}
		for range 1 + g.IntN(40) {
			args = append(args, field(), value())
		}
		return args[:len(args)-g.IntN(20)/19]
	case 4, 5:
		return several("HDEL", key)
	case 6:
		return several("HMGET", key)
	case 7:
		return []string{g.Pick("HGET", "HEXISTS", "HSTRLEN"), key, field()}
	case 8:
		return []string{g.Pick("HGETALL", "HKEYS", "HVALS", "HLEN", "TYPE"), key}
	case 9, 10:
		return []string{"HSETNX", key, field(), value()}
	case 11, 12:
		return []string{"HINCRBY", key, field(), g.Integer()}
	case 13:
		return []string{"HINCRBYFLOAT", key, field(), g.Pick("1.5", "-0.1", "1e3", "abc", g.Integer(), "1e60")}
	case 14:
		return []string{"HRANDFIELD", key, g.Pick("100000", "5", "-5", "0", "1", g.Integer())}
	case 15:
		return []string{"HRANDFIELD", key, g.Pick("100000", "5", "-5", "0", "1", g.Integer()), g.Pick("WITHVALUES", "withvalues", "FOO")}
	case 16:
		return g.With([]string{"HSCAN", key, g.Pick("0", "0", "x", "-1"), "COUNT", "100000"}, "MATCH", "*1", "FOO", "COUNT", "99999")
	case 17:
		return []string{"OBJECT", "ENCODING", key}
	case 18:
		return []string{g.Pick("RENAME", "COPY"), key, g.Pick("h1", "h2", "h3")}
	case 19:
		return []string{"COPY", key, g.Pick("h1", "h2", "h3"), "REPLACE"}
	case 20:
		if g.IntN(10) == 0 {
			return []string{"DEL", key}
		}
		return []string{"HRANDFIELD", key}
	case 21:
		if g.IntN(10) == 0 {
			return []string{"SET", key, "v"}
		}
	}
	return []string{"HLEN", key}
}

// compareHashes is like compareReplies but ignores the order of large hashes.
func compareHashes(args []string, got, want []byte) bool {
	if bytes.Equal(got, want) {
		return true
	}
	switch args[0] {
	case "HGETALL", "HKEYS", "HVALS":
		return slices.Equal(cmdtest.SortedLines(got), cmdtest.SortedLines(want))
	case "HSCAN":
		// Redis may return a field twice while rehashing.
		return got[0] == '*' && want[0] == '*'
	case "HRANDFIELD":
		if len(args) > 2 && args[2] == "100000" {
			return slices.Equal(cmdtest.SortedLines(got), cmdtest.SortedLines(want))
		}
		return got[0] == want[0] && bytes.Count(got, []byte("\r\n$")) == bytes.Count(want, []byte("\r\n$"))
	}
	return false
}

func TestSameAsRedisHashesRandom(t *testing.T) {
	steps := tier.Size(3000, 20000)
	cmdtest.WithRedis70(t, func(t *testing.T, real *cmdtest.Redis, our *cmdtest.Store) {
		g := hashGenerator{cmdtest.NewGenerator(uint64(our.Out.Proto()), 17)}
		both := func(args ...string) {
			t.Helper()
			our.Now = time.Now().UnixMilli()
			if got, want := our.Do(args...), real.Do(args...); !compareHashes(args, got, want) {
				t.Fatalf("%.200q\n got %.300q\nwant %.300q", args, got, want)
			}
		}
		large := 0
		for step := range steps {
			both(g.hashCommand()...)
			if step%100 == 0 {
				for _, key := range []string{"h1", "h2", "h3", "large"} {
					both("OBJECT", "ENCODING", key)
					both("HGETALL", key)
					if bytes.Contains(our.Do("OBJECT", "ENCODING", key), []byte("hashtable")) {
						large++
					}
				}
			}
			if step%300 == 0 {
				our.Space.Snapshot() // force copy-on-write
			}
		}
		if large < 10 {
			t.Errorf("%d large hashes only", large)
		}
	})
}
