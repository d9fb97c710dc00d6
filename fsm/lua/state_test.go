package lua_test

import (
	"errors"
	"testing"

	"github.com/raftkv/raftkv/fsm/lua"
)

func compile(t *testing.T, source string) *lua.Proto {
	t.Helper()
	p, err := lua.Compile("@user_script", []byte(source))
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// TestChanged checks that a State reports changes to its baseline.
func TestChanged(t *testing.T) {
	const library = `
local calls, cache, matches = 0, {}, ("a b c"):gmatch("%a")
return {
  read = function() local t = {} t.x = calls return #cache + t.x end,
  count = function() calls = calls + 1 return calls end,
  store = function() cache[1] = 1 end,
  insert = function() table.insert(cache, 1) end,
  sort = function() table.sort(cache) end,
  meta = function() setmetatable(cache, {}) end,
  match = function() return matches() end,
  own = function() local n = 0 local f = function() n = n + 1 end f() return n end,
}`
	for name, want := range map[string]bool{
		"read": false, "own": false, "sort": false, "count": true, "store": true, "insert": true, "meta": true, "match": true,
	} {
		s := sandbox(lua.Limits{Steps: 1e6, Memory: 1 << 20})
		results, err := s.Run(compile(t, library))
		if err != nil {
			t.Fatal(err)
		}
		functions := results[0]
		s.Globals.SetString("functions", functions)
		s.SetBaseline()
		if s.Changed() {
			t.Error("changed at once")
		}
		if _, err := s.Call(functions.Table().GetString(name)); err != nil {
			t.Error(name, err)
		}
		if s.Changed() != want {
			t.Errorf("%s: changed is %t, want %t", name, s.Changed(), want)
		}
	}
}

// TestErrorPosition checks that errors carry the script's line, even if a Native failed.
func TestErrorPosition(t *testing.T) {
	s := sandbox(lua.Limits{Steps: 1e6, Memory: 1 << 20})
	for _, test := range []struct {
		script, source string
		line           int
	}{
		{"local x\n\nx.y = 1", "@user_script", 3},
		{"\nerror('x')", "@user_script", 2},
		{"\nerror({})", "@user_script", 2},
		{"local function f()\nerror('x', 2)\nend\nf()", "@user_script", 2},
		{"\nstring.rep()", "@user_script", 2},
		{"\nloadstring('\\n\\n\\nerror(1)', '=other')()", "=other", 4},
		{"table.sort({2, 1}, error)", "=[C]", -1},
	} {
		s.Reset()
		_, err := s.Run(compile(t, test.script))
		if e, ok := errors.AsType[*lua.Error](err); !ok {
			t.Errorf("%q: %v", test.script, err)
		} else if e.Source != test.source || e.Line != test.line {
			t.Errorf("%q: %s:%d, want %s:%d", test.script, e.Source, e.Line, test.source, test.line)
		}
	}
}

// TestLists checks that one run's lists do not leak into the next.
func TestLists(t *testing.T) {
	s := sandbox(lua.Limits{Steps: 1e6, Memory: 1 << 20})
	p := compile(t, `
local text = table.concat(KEYS, ",") .. #KEYS .. tostring(KEYS.x) .. tostring(getmetatable(KEYS))
KEYS[#KEYS + 1], KEYS.x = "more", 1
setmetatable(KEYS, {})
return text`)
	for _, test := range []struct {
		keys []string
		want string
	}{
		{[]string{"a", "b", "c"}, "a,b,c3nilnil"}, {nil, "0nilnil"}, {[]string{"d"}, "d1nilnil"}, {make([]string, 100), ""}, {[]string{"e", "f"}, "e,f2nilnil"},
	} {
		keys := make([][]byte, len(test.keys))
		for i, k := range test.keys {
			keys[i] = []byte(k)
		}
		s.Reset()
		list, err := s.Meter.List(keys)
		if err != nil {
			t.Fatal(err)
		}
		s.Globals.SetString("KEYS", list)
		results, err := s.Run(p)
		if err != nil {
			t.Fatal(err)
		}
		if got, _ := results[0].Text(); test.want != "" && got != test.want {
			t.Errorf("%q: %s, want %s", test.keys, got, test.want)
		}
	}
}
