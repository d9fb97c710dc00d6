//go:build integration

package lua_test

import (
	"errors"
	"os"
	"os/exec"
	"runtime"
	"runtime/debug"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/fsm/lua"
)

// greedy scripts try to exhaust memory in different ways.
var greedy = []string{
	`local s = "x" while true do s = s .. s end`,
	`local t = {} while true do t[#t + 1] = "x" .. #t end`,
	`local t = {} local i = 0 while true do i = i + 1 t[i] = {} end`,
	`local t = {} while true do t = {t} end`,
	`local t = {} while true do t = {t, t, t, t, t, t, t, t} end`,
	`local t = {} while true do t[{}] = true end`,
	`local t = {} local i = 0 while true do i = i + 0.5 t[i] = i end`,
	`local t = {} while true do t[#t + 1] = function() return t end end`,
	`local t = {} while true do local x, y, z t[#t + 1] = function() return x, y, z end end`,
	`local t = {} while true do t[#t + 1] = coroutine.create(function() end) end`,
	`local t = {} while true do local f = coroutine.wrap(function(...) coroutine.yield(...) end) f(unpack({}, 1, 7000)) t[#t + 1] = f end`,
	`local function f(...) return f(1, ...) end f()`,
	`local function f(...) return 1 + f(1, 2, 3, 4, 5, 6, 7, 8, ...) end f()`,
	`local function f(...) return 1 + f(unpack({}, 1, 7000)) end f()`,
	`local t = {} while true do t[#t + 1] = string.rep("x", 1e6):gmatch("y") end`,
	`local t = {} while true do t[#t + 1] = string.rep("x", 1e5) end`,
	`local t = {} while true do t[#t + 1] = table.concat({("x"):rep(1e5), ("y"):rep(1e5)}) end`,
	`local t = {} local s = "return " .. ("{1},"):rep(1000) .. "1" while true do t[#t + 1] = loadstring(s) end`,
	`local t = {} local s = "return function() return " .. ("{1},"):rep(1000) .. "1 end" while true do t[#t + 1] = loadstring(s)() end`,
	`local s = ("x"):rep(1e5) load(function() return s end)`,
	`local function f(n) local s = ("x"):rep(1e6) if n > 0 then f(n - 1) end end local i = 0 while true do i = i + 1 f(i % 20) end`,
	`local t = {} for i = 1, 1e5 do t[i] = ("x"):rep(1000) end`,
	`local s = ("x"):rep(1e6) string.gsub(s, "x", function() return s end)`,
	`local t = {} for i = 1, 7000 do t[i] = ("x"):rep(100) end while true do t[#t + 1] = {unpack(t, 1, 7000)} end`,
	`local s, t = ("x"):rep(1e6), {} for i = 1, 100 do t[i] = select(2, pcall(assert, false, s)) end`,
	`local s = ("x"):rep(1e6) for i = 1, 60 do local dropped = s .. "y" end`,
	`local s, t = ("x"):rep(1e6), {} for i = 1, 100 do t[i] = coroutine.wrap(function() local a, b = s .. i, 1 coroutine.yield(function() return b end) end)() end`,
	`local function f(n) if n > 0 then f(n - 1) end end local t = {} for i = 1, 100 do t[i] = coroutine.wrap(function() f(16000) coroutine.yield() end) t[i]() end`,
	`local s = ("x"):rep(1e6) for i = 100, 1, -1 do unpack({[i] = s .. i}, 1, i) end`,
	`while true do pcall(string.rep, "x", 1e9) end`,
	`local t = {} while true do t[#t + 1] = tostring(#t) .. "key" t[t[#t]] = #t end`,
}

// TestGreedyScripts checks that no script uses much more than its memory limit.
func TestGreedyScripts(t *testing.T) {
	// A concurrent collector may fall behind on a busy machine and inflate the heap, so rerun the
	// test in a process with a stop-the-world collector.
	const stopping = "gcstoptheworld=2"
	if os.Getenv("GODEBUG") != stopping {
		cmd := exec.Command(os.Args[0], "-test.v", "-test.run=^"+t.Name()+"$")
		cmd.Env = append(os.Environ(), "GODEBUG="+stopping)
		out, err := cmd.CombinedOutput()
		if t.Logf("%s", out); err != nil || !strings.Contains(string(out), "--- PASS: "+t.Name()) {
			t.Errorf("the test did not pass: %v", err)
		}
		return
	}
	const memory = 8 << 20
	defer debug.SetGCPercent(debug.SetGCPercent(50))
	for _, script := range greedy {
		s := sandbox(lua.Limits{Steps: 10e6, Memory: memory})
		p, err := lua.Compile("@user_script", []byte(script))
		if err != nil {
			t.Fatal(script, err)
		}
		runtime.GC()
		before, stop := heap(), make(chan uint64)
		go func() {
			most := uint64(0)
			for {
				select {
				case stop <- most:
					return
				case <-time.After(time.Millisecond):
					most = max(most, heap())
				}
			}
		}()
		begin := time.Now()
		_, err = s.Run(p)
		took := time.Since(begin)
		most := <-stop
		var limit lua.LimitError
		var e *lua.Error
		if !errors.As(err, &limit) && !errors.As(err, &e) && err != nil {
			t.Errorf("%s: %v", script, err)
		}
		grown := float64(int64(most)-int64(before)) / memory
		t.Logf("%.1f times its memory, %v, %v: %s", grown, took, err, script)
		if grown > 3 {
			t.Errorf("%.1f times its memory: %s", grown, script)
		}
	}
}

func heap() uint64 {
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.HeapAlloc
}
