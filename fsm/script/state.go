package script

import (
	"github.com/raftkv/raftkv/fsm/lua"
	"github.com/raftkv/raftkv/fsm/lua/stdlib"
)

// libraries are the tables of functions that every script finds.
var libraries = []struct {
	name string
	make func(*lua.Meter) *lua.Table
}{
	{"table", stdlib.Table}, {"string", stdlib.String}, {"math", stdlib.Math}, {"cjson", stdlib.JSON}, {"struct", stdlib.Struct},
	{"cmsgpack", stdlib.MessagePack}, {"bit", stdlib.Bit},
}

// newState returns an interpreter with all that scripts find in it. They can change none of it.
func (r *Runner) newState() *lua.State {
	s := lua.NewState(whileLoading) // each run sets its own limits
	r.state = s
	for _, l := range libraries {
		s.Globals.SetString(l.name, lua.TableOf(l.make(s.Meter)))
	}
	s.Globals.SetString("redis", lua.TableOf(r.object(s.Meter)))
	s.Strings = lua.NewTable(s.Meter, 0, 1)
	s.Strings.SetString("__index", s.Globals.GetString("string"))
	s.Globals.Meta = lua.NewTable(s.Meter, 0, 1)
	s.Globals.Meta.SetString("__index", lua.NewFunction("", absent))
	for _, name := range []string{"KEYS", "ARGV"} { // or the first run would pay for their places
		s.Globals.SetString(name, lua.False)
		s.Globals.SetString(name, lua.Value{}) // functions have neither
	}
	protect(s.Strings)
	protect(s.Globals)
	s.Keep()
	return s
}

// absent is called for a global variable that there is not.
func absent(c *lua.Call) error {
	name, ok := c.Arg(2).ToString()
	if !ok {
		return c.Errorf("Second argument to luaProtectedTableError must be a string or number")
	}
	return c.Errorf("Script attempted to access nonexistent global variable '%s'", name)
}

// protect makes a table read-only, and all that it leads to.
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
