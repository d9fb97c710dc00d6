//go:build integration

package fsm

import (
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/lua"
	"github.com/raftkv/raftkv/fsm/script"
)

// TestEveryFunctionPays repeatedly calls every sandbox function with large arguments.
func TestEveryFunctionPays(t *testing.T) {
	r := newRig(t)
	names := strings.Fields(r.eval(`
		local names = {}
		for name, v in pairs(_G) do
			if type(v) == 'function' then names[#names + 1] = name end
			for field, f in pairs(type(v) == 'table' and v ~= _G and v or {}) do
				if type(f) == 'function' then names[#names + 1] = name .. '.' .. field end
			end
		end
		return table.concat(names, ' ')`))[1:]
	if len(names) < 100 {
		t.Fatalf("only these functions were found: %v", names)
	}
	r.m.scripts.Runner = script.Runner{Limits: lua.Limits{Steps: 100_000, Memory: 4 << 20}}
	const large = "local t, s, same, z = {}, unpack(ARGV) for i = 1, 1000 do t[i] = s end "
	letters, zeros := strings.Repeat("x", 400_000), strings.Repeat("0", 400_000)
	for _, name := range names {
		for _, args := range []string{"s", "z", "s, same", "z, 16", "false, s", "t", "t, s", "{err = s}", "1, unpack(t)", "'del', unpack(t)"} {
			r.checkCharged(large+"while true do pcall(function() "+name+"("+args+") end) end", letters, letters, zeros)
		}
	}
}
