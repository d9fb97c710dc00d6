//go:build integration

package lua_test

import (
	"testing"

	"github.com/raftkv/raftkv/fsm/lua"
)

// TestGarbageIsFree checks that a script may allocate far more than its limit if it does not retain
// the memory.
func TestGarbageIsFree(t *testing.T) {
	s := sandbox(lua.Limits{Steps: 1e8, Memory: 1 << 20})
	for _, script := range []string{
		`local kept = ("x"):rep(5e5) for i = 1, 1000 do local t = ("y"):rep(1e5) end return #kept`,
		`local t = {} for i = 1, 1e5 do t = {i, {i}} end return t[2][1]`,
		`local n = 0 for i = 1, 1e4 do n = n + #tostring({}) + #(i .. "key") end return n`,
		`local t = {} for i = 1, 500 do t[i] = i end for i = 1, 200 do table.sort(t, function(a, b) return ("x"):rep(100) .. a < ("x"):rep(100) .. b end) end return #t`,
		`for i = 1, 1000 do local f = coroutine.wrap(function() coroutine.yield() end) f() end return 1`,
		`for i = 1, 1e4 do pcall(error, {}) end return 1`,
	} {
		s.Reset()
		if _, err := s.Run(compile(t, script)); err != nil {
			t.Errorf("%s: %v", script, err)
		}
		if _, bytes := s.Used(); bytes < 1<<20 {
			t.Errorf("%s: only %d bytes", script, bytes)
		}
	}
}
