//go:build integration && nightly

package fsm

import (
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/lua"
	"github.com/raftkv/raftkv/fsm/script"
)

// TestCommandsPay repeats commands whose work far exceeds their arguments.
func TestCommandsPay(t *testing.T) {
	r := newRig(t)
	r.want("filling", r.eval(large), "$-1")
	before := r.m.Bytes()
	r.m.scripts.Runner = script.Runner{Limits: lua.Limits{Steps: 3_000_000, Memory: 4 << 20}}
	const helpers = "local s = ARGV[1] local function many(a, b) local t = {} for i = 1, 1000 do t[i] = i > 500 and b or a end return unpack(t) end "
	for _, call := range []string{
		"'mget', many('text')", "'hmget', 'hash', many('long')", "'xread', 'streams', many('stream', 0)",
		"'xreadgroup', 'group', 'g', 'c', 'streams', many('stream', 0)",
		"'srandmember', 'set', -1e7", "'hrandfield', 'hash', -1e7", "'zrandmember', 'zset', -1e7",
		"'set', i, s", "'set', 'k', s", "'incr', s", "'setrange', i, 1e6, 'x'", "'setrange', 'text', 0, s", "'publish', 'c', s", "'rpush', 'list', s",
		"'copy', 'set', -i", "'bitop', 'not', 'k', 'text'", "'zrangestore', 'k', 'zset', 0, -1", "'flushall'", "'swapdb', 0, 1",
		"'sinterstore', 'k', 'set', 'other'", "'zinterstore', 'k', 2, 'zset', 'other'", "'sdiffstore', 'k', 'set', 'other', 'set'",
		"'lrem', 'list', 1, 'x'", "'lrem', 'list', 0, 'x'", "'linsert', 'list', 'before', 'x', 'y'", "'lindex', 'list', 10000",
		"'bitcount', 'text'", "'bitpos', 'text', 1", "'dump', 'text'", "'lcs', 'text', 20000", "'memory', 'usage', 'hash', 'samples', 0",
		"'xpending', 'stream', 'g', 'idle', 1e9, '-', '+', 1", "'xautoclaim', 'stream', 'g', 'c', 1e9, 0, 'count', 1e5", "'xinfo', 'groups', 'stream'",
		"'geosearch', 'zset', 'fromlonlat', 0, 0, 'byradius', 9000, 'km', 'count', 1", "'zrangebyscore', 'zset', '-inf', 'inf', 'limit', 19999, 1",
		"'sort', 'list', 'limit', 0, 1", "'scan', 0, 'count', 1e6, 'match', 'x*'", "'scan', 0, 'count', 1, 'count', 1e6, 'match', 'x*'",
	} {
		r.checkCharged(helpers+"for i = 1, 1e9 do redis.call("+call+") end", strings.Repeat("x", 1e6))
		if now := r.m.Bytes(); now != before {
			t.Fatalf("%s: the keys had %d bytes, and have %d now", call, before, now)
		}
	}
	r.want("the limit of writes", r.eval("for i = 1, 20 do redis.call('setrange', i, 1e6, 'x') end"), "-ERR script writes more than 16 MB (see the setting script-max-written)")
}
