package fsm

import (
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/internal/machine/luahost"
	"github.com/raftkv/raftkv/fsm/lua"
	"github.com/raftkv/raftkv/fsm/script"
	"github.com/raftkv/raftkv/resp"
)

// Every runaway script ends quickly with an error that names the limit, and is rolled back. The
// limits are 1/50 of the defaults.
func TestScriptsEnd(t *testing.T) {
	r := newRig(t)
	r.eval("for i = 1, 20000 do redis.call('sadd', 'set', i) redis.call('sadd', 'other', i + 10000) redis.call('rpush', 'list', i) end")
	r.m.scripts.Runner = script.Runner{Limits: lua.Limits{Steps: 4_000_000, Memory: 5 << 20}}
	const steps, memory = "-ERR script takes more than 4,000,000 steps", "-ERR script takes more than 5 MB of memory"
	for _, tt := range []struct{ name, script, want string }{
		{"a loop", "redis.call('set', 'k', 'new') while true do end", steps},
		{"a loop of writes", "while true do redis.call('incr', 'n') end", steps},
		{"a loop within pcall", "redis.call('del', 'set') while true do pcall(function() while true do end end) end", steps},
		{"a loop of errors", "while true do redis.pcall('set', 'k') end", steps},
		{"large unions", "while true do redis.call('sunionstore', 'x', 'set', 'other') end", steps},
		{"searches without a result", "redis.call('select', 1) redis.call('set', 'k', 'new') while true do redis.call('select', 0) redis.call('lpos', 'list', 'x') end", steps},
		{"all keys", "while true do redis.call('keys', 'x') end", steps},
		{"large members", "local s = ('x'):rep(1e6) redis.call('sadd', 'x', s, s .. 1) for i = 1, 200 do redis.call('sintercard', 2, 'set', 'x') end", steps},
		{"a pattern that is tried at each byte", "redis.call('set', ('a'):rep(6000), 1) redis.call('keys', '*' .. ('a'):rep(3000) .. '?b') redis.call('keys', '*' .. ('a'):rep(3000) .. '?b')", steps},
		{"a long class", "redis.call('sscan', 'set', 0, 'match', '[' .. ('a'):rep(1000) .. ']', 'count', 20000)", steps},
		{"a chain of metatables", "local t = {} for i = 1, 98 do t = setmetatable({}, {__index = t}) end for i = 1, 1e5 do local x = t.x end", steps},
		{"a long string", "redis.call('del', 'set') local s = 'x' while true do s = s .. s end", memory},
		{"a large table", "redis.call('flushall') local t = {} while true do t[#t + 1] = {} end", memory},
		{"a long reply", "redis.call('swapdb', 0, 1) local t = {('x'):rep(1000)} for i = 1, 30 do t = {t, t} end return t", steps},
	} {
		got := r.eval(tt.script)
		if !strings.HasPrefix(got, tt.want) {
			t.Errorf("%s: got %.200q, want %q", tt.name, got, tt.want)
		}
		r.want(tt.name+": what it wrote", r.do("GET k", "EXISTS n x", "SCARD set")+r.doIn(1, "DBSIZE"), "$-1 :0 :20000:0")
	}
	r.want("an error that is no limit keeps the writes", cutAfter(r.eval("redis.call('set', 'k', 'new') error('x')"), "@"), "user_script:1.")
	r.want("they are there", r.do("GET k"), "$3 new")
}

// A transaction that cannot be aborted hits a limit only once, however many scripts it has.
func TestLimitInTransaction(t *testing.T) {
	r := rigAt(t, feature.AtomicLimits-1)
	const greedy, limit, stopped = "EVAL return('x'):rep(2^29) 0", "-ERR script takes more than 256 MB of memory (see the setting script-max-memory) ", "-" + string(luahost.ErrSkipped)
	lines := []string{greedy, "EVAL return(1) 0", "PERSIST k"}
	got := r.apply(entry.Proposal{Atomic: true, Commands: writes(lines...)}, entry.Proposal{Commands: writes(lines...)})
	r.want("a transaction", got[0], "*3 "+limit+stopped+" :0")
	r.want("a pipeline behind it", got[1], limit+":1 :0")

	mixed := writes(greedy, greedy, "EVAL return(1) 0")
	mixed[0].Read, mixed[1].Read = true, true
	r.want("other nodes do not run reads", r.apply(entry.Proposal{Atomic: true, Commands: mixed})[0], "*3 "+limit+stopped+" :1")

	w := resp.NewWriter(2, nil)
	if err := r.m.Read(&entry.Proposal{Atomic: true, Commands: mixed[:2]}, r.now, w); err != nil {
		t.Fatal(err)
	}
	r.want("a transaction of reads", short(w), "*2 "+limit+stopped)
}
