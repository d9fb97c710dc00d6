package fsm

import (
	"fmt"
	"testing"

	"github.com/raftkv/raftkv/fsm/lua"
	"github.com/raftkv/raftkv/fsm/script"
)

// FuzzScriptsAgree runs arbitrary scripts, which may hit a limit at any point, even during reply
// conversion. A node that ran another script first and a freshly restored node must agree on reply,
// usage and state.
func FuzzScriptsAgree(f *testing.F) {
	seeds := []string{
		"return {1, 'two', {3.5, false}, {ok = 'fine'}, {err = 'wrong'}, nil, 7}",
		"redis.setresp(3) return {{double = 0 / 0}, {big_number = '1'}, {verbatim_string = {format = 'txt', string = 'x'}}, true}",
		"redis.setresp(3) return {redis.call('hgetall', 'hash'), redis.call('smembers', 'set'), redis.call('zscore', 'zset', 'a')}",
		"redis.call('rpush', KEYS[1], ARGV[1], 1e15, 2 ^ 63, 0.1, math.random()) return redis.pcall('get', KEYS[1])",
		"redis.call('set', 'k', cmsgpack.pack(cjson.decode('{\"a\": [1, null]}'), struct.pack('>I2', bit.bor(1, 2)))) error({err = 'x'})",
		"local t = {} redis.call('set', tostring(t), tostring((ipairs(t)))) cjson.encode_max_depth(1) return redis.call('time')",
	}
	for i, text := range seeds {
		f.Add(seeds[len(seeds)-1-i], text, uint16(0))
		f.Add("local t = {} "+text, text, uint16(19_600))
	}
	f.Fuzz(func(t *testing.T, before, text string, wasted uint16) {
		limits := lua.Limits{Steps: 20_000, Memory: 1 << 20}
		used := newRig(t)
		used.m.scripts.Runner = script.Runner{Limits: limits}
		used.do("HSET hash a 1 b 2", "SADD set a b", "ZADD zset 1 a 2 b")
		used.eval(before)
		restored := &rig{t: t, m: used.copy(), index: used.index, now: used.now}
		restored.m.scripts.Runner = script.Runner{Limits: limits}
		outcome := func(r *rig) string {
			reply := r.eval(fmt.Sprintf("for i = 1, %d do end %s", int(wasted)%limits.Steps, text))
			return fmt.Sprintf("%q, %d steps, %d bytes, state %q", reply, r.m.scripts.Runner.Steps, r.m.scripts.Runner.Bytes, stream(t, r.m))
		}
		restored.want("after a restore", outcome(restored), outcome(used))
	})
}
