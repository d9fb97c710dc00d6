package fsm

import (
	"fmt"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/system"
)

// Below its cluster version, a new option fails exactly as it does in an older binary.
func TestRedis88OptionsAreGated(t *testing.T) {
	const syntax = "-ERR syntax error"
	tests := []struct{ line, former, now string }{
		{"SET s a IFEQ a", syntax, "+OK"},
		{"SET s a IFDNE 0000000000000000 EX 0", syntax, "-ERR invalid expire time in 'set' command"},
		{"BITOP ONE d s", syntax, ":1"},
		{"BITOP DIFF d s", syntax, "-ERR BITOP DIFF must be called with at least two source keys."},
		{"BITCOUNT s 0", syntax, ":3"},
		{"BITCOUNT none x y", ":0", "-ERR value is not an integer or out of range"},
		{"BITPOS none 1 x", ":-1", "-ERR value is not an integer or out of range"},
		{"HSCAN h 0 NOVALUES", syntax, "*2 $1 0 *1 $1 f"},
		{"ZSCAN z 0 NOSCORES", syntax, "*2 $1 0 *1 $1 m"},
		{"SCAN 0 NOVALUES", syntax, "-ERR NOVALUES option can only be used in HSCAN"},
		{"HSETEX h XX FIELDS 1 f 1", "-ERR unknown argument: XX", ":1"},
		{"HEXPIRE h 9 FIELDS 1 f XX", "-ERR The `numfields` parameter must match the number of arguments", "*1 :0"},
		{"ZUNIONSTORE d 1 z AGGREGATE COUNT", syntax, ":1"},
		{"GEOSEARCHSTORE d z BYPOLYGON 3 0 0 0 5 5 0", syntax, ":1"},
		{"DELEX none", "-ERR unknown command 'DELEX', with args beginning with: 'none' ", ":0"},
	}
	r := &rig{t: t, m: New(), now: start}
	r.system(system.ClusterInit("test"), system.ClusterVersion(feature.Redis88-1))
	r.do("SET s a", "HSET h f 1", "GEOADD z 1 1 m")
	for _, tt := range tests {
		r.want(tt.line+", before", r.do(tt.line), tt.former)
	}
	r.system(system.ClusterVersion(feature.Redis88))
	for _, tt := range tests {
		r.want(tt.line, r.do(tt.line), tt.now)
	}
}

// Scripts can store these replies, so they change exactly at the upgrade.
func TestScriptsOfVersion13AreGated(t *testing.T) {
	tests := []struct{ script, former, now string }{
		{"return redis.call('SCAN', '1e+15')", "-ERR invalid cursor", "*2 $1 0 *0"},
		{"return redis.call('XREAD', 'BLOCK', 0, 'STREAMS', 's', '$')", "-ERR XREAD command is not allowed with BLOCK", "$-1"},
		{"return type(cjson.decode_array_with_array_mt)", "$3 nil", "$8 function"},
		{"return type(cjson.new().decode_array_with_array_mt)", "$3 nil", "$8 function"},
		{"return cjson.encode(setmetatable({}, {__is_cjson_array = true}))", "$2 {}", "$2 []"},
	}
	for _, tt := range tests {
		r := rigAt(t, feature.JSONArrays-1)
		for _, want := range []string{tt.former, tt.now} {
			if got := r.eval(tt.script); !strings.HasPrefix(got, want) {
				t.Errorf("%s at version %d: got %q, want %q", tt.script, r.m.Version(), got, want)
			}
			r.system(system.ClusterVersion(feature.JSONArrays))
		}
	}
}

func TestScriptsMayConvertCursors(t *testing.T) {
	r := newRig(t)
	r.eval(`for i = 1, 1000 do
		redis.call('SET', 'k' .. i, 1) redis.call('HSET', 'h', 'k' .. i, 1) redis.call('SADD', 's', 'k' .. i) redis.call('ZADD', 'z', 1, 'k' .. i)
		if i % 3 == 0 then redis.call('HEXPIRE', 'h', 100, 'FIELDS', 1, 'k' .. i) end
	end`)
	const loop = `local cursor, n = '0', 0
		repeat
			local page = redis.call(%s, %s, 'MATCH', 'k*', 'COUNT', 3)
			cursor = page[1]
			for _, name in ipairs(page[2]) do if name ~= '1' then n = n + 1 end end
		until cursor == '0'
		return n`
	for _, scan := range []string{"'SCAN'", "'HSCAN', 'h'", "'SSCAN', 's'", "'ZSCAN', 'z'"} {
		for _, cursor := range []string{"tonumber(cursor)", "tostring(tonumber(cursor))", "cjson.decode(cjson.encode(tonumber(cursor)))"} {
			script := fmt.Sprintf(loop, scan, cursor)
			r.want(scan+" with "+cursor, r.eval(script)+" "+r.readArgs("EVAL_RO", script, "0"), ":1000 :1000")
		}
	}
}
