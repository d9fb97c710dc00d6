package fsm

import (
	"fmt"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/lua"
	"github.com/raftkv/raftkv/fsm/script"
)

// TestLimitAtEveryStep aborts scripts at each step in turn. The code in flight then gets nil
// values, and a panic would permanently stop every node at this entry.
func TestLimitAtEveryStep(t *testing.T) {
	const steps = 10_000
	for name, text := range map[string]string{
		"a map":   "redis.setresp(3) return redis.call('hgetall', 'hash')",
		"a set":   "redis.setresp(3) return redis.call('smembers', 'set')",
		"arrays":  "redis.setresp(3) return redis.call('zrange', 'zset', 0, -1, 'withscores')",
		"streams": "redis.setresp(3) return redis.call('xinfo', 'stream', 'stream', 'full')",
		"cjson":   "return cjson.decode(cjson.encode({a = {1, 'two'}, b = 'three'}))",
		"msgpack": "return cmsgpack.unpack(cmsgpack.pack({a = {1, 'two'}, b = 'three'}))",

		"a tail call for which the stack grows": "local function f(...) local a" + strings.Repeat(", a", 100) + " end return f(unpack({}, 1, 200))",
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			r.do("HSET hash a 1 b 2", "SADD set a b", "ZADD zset 1 a 2 b", "XADD stream 1 a b")
			r.m.scripts.Runner = script.Runner{Limits: lua.Limits{Steps: steps, Memory: 4 << 20}}
			for wasted := steps; ; wasted-- {
				got := r.run("EVAL", "for i = 1, ARGV[1] do end "+text, "0", fmt.Sprint(wasted))
				if got[0] != '-' {
					break
				}
				if want := "-ERR script takes more than 10,000 steps"; !strings.HasPrefix(got, want) || wasted == 0 {
					t.Fatalf("after %d steps: got %q, want %q", wasted, got, want)
				}
			}
		})
	}
}
