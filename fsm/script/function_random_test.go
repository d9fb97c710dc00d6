package script

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/lua"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/tests/support/tier"
)

// libraryLocals run while a library loads. Each may replace the variables n, s, t and f.
var libraryLocals = []string{
	"for i = 1, 200 do t[i] = {i, 'v' .. i} end",
	"t = {[{}] = 1, [{}] = 2, [function() end] = 3, a = 4}",
	"t = {3, 1, 2, x = redis.log, y = redis}",
	"s = ('ab'):rep(20) .. 'c' t[s] = s:upper()",
	"for i = 1, 100 do t['k' .. i] = ('%d'):format(i) end",
	"for i = 1, 40 do local garbage = ('x'):rep(4000) end",
	"f = ('a b c'):gmatch('%a')",
	"local m = 0 f = function() m = m + 1 return m end",
	"local function deep(d) if d == 0 then return 0 end return 1 + deep(d - 1) end n = deep(150)",
	"f = s.rep",
}

// harmlessStatements leave the interpreter as it was. out collects the reply.
var harmlessStatements = []string{
	"out(n, s, #t, keys[1], args[1] .. s)",
	"out({}, t, f, keys, args, redis, cjson, string.rep, redis.log, _G, getmetatable(''), getmetatable(_G))",
	"out(ipairs(t)) out(pairs(t))",
	"out(getmetatable(_G).__index)",
	"for k, v in pairs(t) do if #all < 20 then out(k, v) end end",
	"for k, v in pairs({[t] = 1, [f] = 2, [redis] = 3, [{}] = 4, [s] = 5, [ipairs(t)] = 6}) do out(v) end",
	"for k in pairs(redis) do out(k) end",
	"out(math.random(1000))",
	"math.randomseed(7) out(math.random())",
	"out(cjson.encode({0.123456789, {}}), pcall(cjson.encode, {[20] = 1}), pcall(cjson.decode, '[[[1]]]'), cjson.null)",
	"out(cmsgpack.pack(1, s), struct.pack('i', n), bit.tohex(n), redis.sha1hex(s))",
	"for i = 1, 100 do local garbage = ('x'):rep(4000) .. i end",
	"local co = coroutine.wrap(function() coroutine.yield(t) end) out(co(), co)",
	"local function deep(d) if d == 0 then return 0 end return 1 + deep(d - 1) end out(deep(180))",
	"out(pcall(function() x = 1 end)) out(pcall(rawset, _G, 'x', 1)) out(pcall(function() return x end))",
	"out(pcall(setmetatable, _G, {})) out(pcall(function() getmetatable('').__index = {} end))",
	"out(pcall(function() string.rep = nil end)) out(pcall(table.insert, redis, 1))",
	"out(pcall(function() return loadstring('return {}')() end))",
	"out(pcall(function() return gcinfo() end)) out(pcall(function() return collectgarbage('count') end))",
	"redis.setresp(3)",
	"error(t)",
	"out(s + 1)",
	"while true do end",
	"local kept = {} for i = 1, 1e5 do kept[i] = {} end",
	"local function forever() return 1 + forever() end forever()",
}

// modifyingStatements may change what outlives a call.
var modifyingStatements = []string{
	"n = n + 1",
	"s = args[1] t = keys",
	"t[1] = {}",
	"rawset(t, s, 1)",
	"table.insert(t, 1)",
	"table.remove(t)",
	"pcall(table.sort, t)",
	"setmetatable(t, {__index = function() return 1 end})",
	"out(pcall(f))",
	"cjson.encode_number_precision(3)",
	"cjson.encode_sparse_array(true)",
	"cjson.decode_max_depth(2)",
	"pcall(function() cjson.decode_array_with_array_mt(true) end)",
	"pcall(function() getmetatable(cjson.decode('[]')).x = 1 end)",
	"pcall(function() setfenv(f, {}) end)",
	"coroutine.wrap(function() n = n + 1 coroutine.yield() end)()",
}

func randomLibrary(t *testing.T, random *rand.Rand, name string) *Library {
	t.Helper()
	some := func(n int, list []string) (code string) {
		for range n {
			code += "do " + list[random.IntN(len(list))] + " end\n"
		}
		return code
	}
	var code strings.Builder
	fmt.Fprintf(&code, "#!lua name=%s\nlocal n, s, t, f = 0, 'text', {}, function() end\n%s", name, some(random.IntN(3), libraryLocals))
	for i := range 4 {
		fmt.Fprintf(&code, `redis.register_function('%s_%d', function(keys, args)
			local all = {}
			local function out(...) for i = 1, select('#', ...) do all[#all + 1] = tostring((select(i, ...))) end end
			%s%s%s return all end)
			`, name, i, some(1, harmlessStatements), some(random.IntN(5)/4, modifyingStatements), some(2, harmlessStatements))
	}
	versions := []uint64{feature.Newest, feature.Newest, feature.Blocking}
	lib, err := new(Libraries).Load([]byte(code.String()), APIOf(versions[random.IntN(len(versions))]), false)
	if err != nil {
		t.Fatalf("%v\n%s", err, &code)
	}
	return lib
}

// Replicas have loaded different libraries, so nothing about a call may depend on the earlier calls.
func TestRandomCallsIgnoreEarlierCalls(t *testing.T) {
	for seed := range tier.Size[uint64](5, 100) {
		random, used := rand.New(rand.NewPCG(seed, 2)), new(Runner)
		libraries := make([]*Library, 6)
		for i := range 100 {
			at := random.IntN(len(libraries))
			if libraries[at] == nil || random.IntN(20) == 0 {
				libraries[at] = randomLibrary(t, random, fmt.Sprint("lib", at))
			}
			f := libraries[at].Functions[random.IntN(len(libraries[at].Functions))]
			limits := lua.Limits{Steps: 100 << random.IntN(12), Memory: 16 << 10 << random.IntN(6)}
			call := Call{Name: f.Name, Keys: [][]byte{[]byte("key")}, Args: [][]byte{fmt.Append(nil, i)}}
			if got, want := outcomeWithin(used, f, call, limits), outcomeWithin(new(Runner), f, call, limits); got != want {
				t.Fatalf("seed %d, call %d of %s:\ngot  %s\nwant %s\n%s", seed, i, f.Name, got, want, f.library.Code)
			}
		}
	}
}

func outcomeWithin(r *Runner, f *Function, call Call, limits lua.Limits) string {
	r.limits = Limits{Limits: limits, Reply: 1 << 20}
	w := resp.NewWriter(2, nil)
	err := r.runFunction(seedHost{}, f, call, w)
	return fmt.Sprintf("%q, %v, %d steps, %d bytes", w.Bytes(), err, r.Steps, r.Bytes)
}
