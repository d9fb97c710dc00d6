//go:build integration

package stdlib

import (
	"errors"
	"runtime"
	"syscall"
	"testing"
	"time"

	"github.com/raftkv/raftkv/fsm/lua"
)

// greedy scripts try to maximize CPU time per step.
var greedy = []string{
	"local t = {} for i = 1, 2 ^ 16 do t['k' .. i] = 1 end for i = 1, 1e9 do t['k' .. i] = nil t['x' .. i] = 1 end",
	"local t = {} for i = 1, 2 ^ 16 do t[i] = 1 end for i = 17, 31 do t[2 ^ i] = 1 end t[2 ^ 16 + 1] = 1 while true do local n = #t end",
	"local t = {} for i = 1, 1e5 do t[i] = 1 end for i = 1, 1e5 - 1 do t[i] = nil end while true do next(t) end",
	"local t = {} for i = 1, 1e5 do t['k' .. i] = 1 end for k in pairs(t) do t[k] = nil end while true do next(t) end",
	"local s = ('x'):rep(1e6) while true do s:byte(1, 7900) end",
	"local s, t = ('x'):rep(1e6), {} while true do t[s:upper()] = 1 end",
	"local s, r = ('x'):rep(1e5), ('x'):rep(1e5) while true do local e = s == r end",
	"local s, r = ('x'):rep(1e5), ('x'):rep(1e5) while true do local e = s < r end",
	"local s, r = ('x'):rep(1e5), ('x'):rep(1e5) local t = {[s] = 1} while true do local e = t[r] end",
	"while true do local s = ('%99.99f'):format(1e308) end",
	"while true do local s = ('%.99e'):format(5e-324) end",
	"while true do local s = ('%.14g'):format(1 / 3) end",
	"while true do local s = tostring(1 / 3) end",
	"while true do local s = tonumber('1.7976931348623157e308') end",
	"local s = '0.' .. ('1'):rep(1e6) while true do local n = tonumber(s) end",
	"local s = (' '):rep(1e6) while true do local n = tonumber(s) end",
	"local s = (' '):rep(1e6) .. 'x' while true do local n = tonumber(s) end",
	"local s = ('a'):rep(1e5) while true do s:find('.-b') end",
	"local s = ('a'):rep(1e5) while true do s:match('[' .. ('x'):rep(1e4) .. ']*b') end",
	"local s = ('('):rep(1e5) while true do s:find('%b()') end",
	"local s = ('a'):rep(1e6) while true do s:find('b', 1, true) end",
	"local s, p = ('a'):rep(1e6), ('a'):rep(1e3) .. 'b' while true do s:find(p, 1, true) end",
	"local s, p = ('a'):rep(1e6), ('a'):rep(60) .. 'b' while true do s:find(p, 1, true) end",
	"local s = ('a'):rep(1e6) while true do s:gsub('a', 'b') end",
	"local s = ('a'):rep(1e6) while true do s:gsub('', '') end",
	"local s = ('a'):rep(1e6) while true do for w in s:gmatch('a') do end end",
	"local s = ('a'):rep(1e6) while true do s:reverse() s:lower() s:upper() end",
	"local s = ('a'):rep(1e6) while true do s:sub(2) end",
	"local s = ('a'):rep(1e6) while true do local r = s .. 'b' end",
	"local s = ('\"'):rep(1e6) while true do ('%q'):format(s) end",
	"local t = {} for i = 1, 1e5 do t[i] = i end while true do table.insert(t, 1, 0) table.remove(t, 1) end",
	"local t = {} for i = 1, 1e5 do t[i] = i end while true do table.concat(t) end",
	"local t = {} for i = 1, 1e5 do t[i] = '' end while true do table.concat(t) end",
	"local t = {} for i = 1, 1e5 do t[i] = i end while true do table.maxn(t) end",
	"local t = {} for i = 1, 7900 do t[i] = i end while true do unpack(t) end",
	"local t = {} for i = 1, 7900 do t[i] = i end while true do math.max(unpack(t)) end",
	"local t = {} for i = 1, 7900 do t[i] = i end while true do select('#', unpack(t)) end",
	"local t = {} for i = 1, 7900 do t[i] = i end while true do local n = {unpack(t)} end",
	"local t = {} for i = 1, 200 do t[i] = i end local function f(...) return ... end while true do f(unpack(t)) end",
	"local t = {} for i = 1, 1e5 do t[i] = ('x'):rep(1000) .. i end while true do table.sort(t) end",
	"while true do table.insert({}, -1000, 1) end",
	"while true do local t = {} t.a = 1 t.b = 1 t.c = 1 t.d = 1 t.e = 1 end",
	"while true do local f = function() end end",
	"while true do pcall(error) end",
	"while true do pcall(string.rep) end",
	"while true do local f = loadstring('return 1') end",
	"local s = 'return ' .. ('1 + '):rep(1e4) .. '1' while true do loadstring(s) end",
	"while true do local c = coroutine.wrap(function() end) c() end",
	"while true do setmetatable({}, {__index = {}}) end",
}

// TestGreedyScripts runs each script to its step limit. A step should take about 10 ns; the
// threshold is much higher to allow for slow machines.
func TestGreedyScripts(t *testing.T) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	const steps = 2e5
	for _, source := range greedy {
		s := lua.NewState(lua.Limits{Steps: steps, Memory: 256 << 20})
		for name, library := range libraries {
			s.Globals.SetString(name, lua.TableOf(library(s.Meter)))
		}
		s.Strings = lua.NewTable(s.Meter, 0, 1)
		s.Strings.SetString("__index", s.Globals.GetString("string"))
		s.SetBaseline()
		p, err := lua.Compile("@user_script", []byte(source))
		if err != nil {
			t.Fatalf("%s: %v", source, err)
		}
		begin := threadTime()
		_, err = s.Run(p)
		took := threadTime() - begin
		if !errors.As(err, new(lua.LimitError)) {
			t.Errorf("%s: %v", source, err)
		}
		t.Logf("%4d ns per step: %s", took/steps, source)
		if took > steps*time.Microsecond {
			t.Errorf("%d ns per step: %s", took/steps, source)
		}
	}
}

// threadTime returns the CPU time of the current thread.
func threadTime() time.Duration {
	var u syscall.Rusage
	_ = syscall.Getrusage(1, &u) // RUSAGE_THREAD
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
