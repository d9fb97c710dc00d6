package fsm

import (
	"strings"
	"testing"
)

// A script's usage must not depend on earlier scripts. Otherwise a restarted node would hit a limit
// at a different instruction.
func TestScriptUsageIsDeterministic(t *testing.T) {
	scripts := []string{
		"return 1", "return {KEYS[1]}", "return redis.pcall('foo')", "return redis.call('set', 'a', 'b')", "return string.rep('x', 2^29)",
		"local t = {} for i = 1, 300 do t[i] = {} end return #t", "return pcall(error, 'x')", "x = 1", "return cjson.encode({1, 2})",
		"redis.setresp(3) return redis.call('zrange', 'z', 0, -1, 'withscores')", "return coroutine.wrap(function() return 1 end)()",
	}
	use := func(r *rig, text string) (steps, bytes int) {
		r.do("FLUSHALL") // creating a key costs more than overwriting it
		r.eval(text)
		return r.m.scripts.Runner.Steps, r.m.scripts.Runner.Bytes
	}
	for _, script := range scripts {
		steps, bytes := use(newRig(t), script)
		for _, first := range scripts {
			r := newRig(t)
			use(r, first)
			if s, b := use(r, script); s != steps || b != bytes {
				t.Errorf("%s: %d steps and %d bytes, after %s %d and %d", script, steps, bytes, first, s, b)
			}
		}
	}
}

// A script can store an address, so addresses must not depend on earlier scripts. The iterator that
// ipairs returns is shared by all runs, although no table holds it.
func TestScriptsSeeTheSameAddresses(t *testing.T) {
	const show = "return tostring((ipairs({}))) .. tostring(pairs({})) .. tostring({})"
	r := newRig(t)
	r.eval("local others = {{}, {}} " + show)
	r.want("after another script", r.eval(show), newRig(t).eval(show))
}

// A restored node lays out large values differently. Neither replies nor prices may reveal that.
func TestScriptsSeeNoLayout(t *testing.T) {
	r := newRig(t)
	r.want("filling", r.eval(large), "$-1")
	r.want("making holes", r.eval(`for i = 1, 3000 do
		local n = math.random(20000)
		redis.call('srem', 'set', n) redis.call('hdel', 'hash', n) redis.call('zrem', 'zset', n) redis.call('xdel', 'stream', n) redis.call('del', n)
		redis.call('lset', 'list', n - 1, ('x'):rep(i % 90)) redis.call('append', 'text', n) redis.call('pfadd', 'hll', n)
		redis.call('hexpire', 'hash', n, 'fields', 1, i)
	end redis.call('lrem', 'list', 0, 'x')`), "$-1")
	r.readArgs("PFCOUNT", "hll") // fills the cache on this node only
	restored := &rig{t: t, m: r.copy(), index: r.index, now: r.now}
	calls := []string{
		"randomkey", "scan 0 count 50", "sscan set 0", "hscan hash 0", "zscan zset 0", "srandmember set 9", "srandmember set -9", "hrandfield hash 9",
		"zrandmember zset 9", "spop set 500", "xinfo stream stream", "xinfo stream stream full", "xtrim stream maxlen ~ 9000", "pfcount hll",
		"lrem list 20 xx", "lrem list -20 xxx", "linsert list before xxxx y", "sunionstore union set other", "setrange text 70000 x", "append text x",
	}
	for _, key := range []string{"set", "list", "hash", "zset", "stream", "text", "hll"} {
		calls = append(calls, "dump "+key, "memory usage "+key, "object encoding "+key, "copy "+key+" copy replace")
	}
	for _, call := range calls {
		args := append([]string{"EVAL", "return redis.call(unpack(ARGV))", "0"}, strings.Fields(call)...)
		if a, b := r.run(args...), restored.run(args...); a != b || a[0] == '-' {
			t.Errorf("%s: %.200q, and after a restore %.200q", call, a, b)
		}
		if a, b := r.m.scripts.Runner.Steps, restored.m.scripts.Runner.Steps; a != b {
			t.Errorf("%s: %d steps, and after a restore %d", call, a, b)
		}
	}
}
