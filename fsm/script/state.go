package script

import (
	"github.com/raftkv/raftkv/fsm/lua"
	"github.com/raftkv/raftkv/fsm/lua/stdlib"
)

// A luaLibrary is a global table of functions.
type luaLibrary struct {
	name string
	make func(*lua.Meter) *lua.Table
}

// luaLibraries lists the Lua libraries available to every script.
func (api API) luaLibraries() []luaLibrary {
	json := stdlib.JSON
	if api >= Redis88 {
		json = stdlib.JSONWithArrays
	}
	return []luaLibrary{
		{"table", stdlib.Table}, {"string", stdlib.String}, {"math", stdlib.Math}, {"cjson", json}, {"struct", stdlib.Struct},
		{"cmsgpack", stdlib.MessagePack}, {"bit", stdlib.Bit},
	}
}

// newState returns an interpreter with read-only globals.
func (r *Runner) newState(api API) *lua.State {
	s := lua.NewState(loadLimits) // each run sets its own limits
	r.state = s
	for _, l := range api.luaLibraries() {
		s.Globals.SetString(l.name, lua.TableOf(l.make(s.Meter)))
	}
	api.setRedis(s.Globals, r.redisTable(s.Meter, api))
	if api >= Redis74 {
		s.Globals.SetString("os", lua.TableOf(osTable(s)))
	}
	s.Strings = lua.NewTable(s.Meter, 0, 1)
	s.Strings.SetString("__index", s.Globals.GetString("string"))
	s.Globals.Meta = lua.NewTable(s.Meter, 0, 1)
	s.Globals.Meta.SetString("__index", lua.NewFunction("", undefinedGlobal))
	for _, name := range []string{"KEYS", "ARGV"} { // preallocate the slots, or the first run would be charged for them
		s.Globals.SetString(name, lua.False)
		s.Globals.SetString(name, lua.Value{}) // functions do not see KEYS or ARGV
	}
	protect(s.Strings)
	protect(s.Globals)
	s.SetBaseline()
	return s
}

// undefinedGlobal is the __index handler that rejects undefined globals.
func undefinedGlobal(c *lua.Call) error {
	name, ok := c.Arg(2).ToString()
	if !ok {
		return c.Errorf("Second argument to luaProtectedTableError must be a string or number")
	}
	return c.Errorf("Script attempted to access nonexistent global variable '%s'", name)
}

// protect makes t and every table reachable from it read-only.
func protect(t *lua.Table) {
	if t == nil || t.ReadOnly {
		return
	}
	t.ReadOnly = true
	protect(t.Meta)
	for key, value, _ := t.Next(lua.Value{}); !key.IsNil(); key, value, _ = t.Next(key) {
		protect(value.Table())
	}
}
