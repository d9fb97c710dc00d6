package script

import (
	"bytes"
	"errors"
	"strings"

	"github.com/raftkv/raftkv/fsm/lua"
	"github.com/raftkv/raftkv/resp"
)

// loadLimits bounds a library's top-level code. The limits are low because a library is reloaded
// whenever a function modifies one of its variables.
var loadLimits = lua.Limits{Steps: 2_000_000, Memory: 16 << 20}

// load compiles a library and runs it to discover its functions. rest is the code after the shebang
// line.
func load(name string, code, rest []byte, api API) (lib *Library, err error) {
	if len(code) > MaxSource {
		return nil, resp.LimitError("ERR a library may have at most 1 MB of source")
	}
	lib = &Library{Name: name, Code: bytes.Clone(code), API: api, publishes: MentionsPublish(code)}
	if lib.proto, err = lua.Compile("@user_function", rest); err != nil {
		return nil, resp.Error("ERR Error compiling function: " + err.Error())
	}
	lib.codeBytes = len(rest) + lib.proto.Size()
	r := new(Runner)
	l, err := r.load(lib, r.newInterpreter(api), loadLimits)
	if err != nil {
		text := "ERR Error registering functions: " + raisedText(err)
		if _, limited := errors.AsType[lua.LimitError](err); limited {
			return nil, resp.LimitError(text)
		}
		return nil, resp.Error(text)
	}
	lib.heapBytes = min(l.allocated, loadLimits.Memory)
	if lib.Functions, lib.steps = l.functions, l.steps; len(lib.Functions) == 0 {
		return nil, resp.Error("ERR No functions registered")
	}
	return lib, nil
}

// raisedText returns the message of an error raised while loading a library.
func raisedText(err error) string {
	if raised, ok := errors.AsType[*lua.Error](err); ok {
		if t := raised.Value.Table(); t != nil {
			text, _ := t.GetString("err").ToString()
			return text
		}
	}
	return "ERR " + strings.TrimPrefix(err.Error(), "ERR ")
}

// An interpreter runs the functions of one or more libraries. Each library has its own baseline, from which the
// others are unreachable, so results and costs are the same as if it were alone.
type interpreter struct {
	api     API
	state   *lua.State
	visible *lua.Table       // the globals that functions see
	empty   lua.Baseline     // without a library
	active  *libraryInstance // the library whose baseline is in use, or nil
}

func (r *Runner) newInterpreter(api API) *interpreter {
	scripts := r.state
	s := r.newState(api)
	r.state = scripts
	for _, name := range [...]string{"replicate_commands", "breakpoint", "debug"} { // available to scripts but not functions
		s.Globals.GetString("redis").Table().SetString(name, lua.Value{})
	}
	return &interpreter{api: api, state: s, visible: s.Globals, empty: s.Baseline()}
}

// libraryInstance is a library loaded into an interpreter.
type libraryInstance struct {
	*Runner
	library   *Library
	in        *interpreter
	state     *lua.State // of in
	baseline  lua.Baseline
	functions []*Function
	values    *lua.Table // the callbacks, in the order of functions
	// root is the __index handler of the globals. A State retains only values reachable from its globals, so
	// the callbacks are attached to this native function, where scripts cannot see them.
	root      lua.Value
	done      bool
	steps     int // steps taken to load
	allocated int // bytes allocated while loading
}

// load runs a library's code. After an error, in must not be used again.
func (r *Runner) load(lib *Library, in *interpreter, limits lua.Limits) (*libraryInstance, error) {
	scripts, host, s := r.state, r.host, in.state
	r.state, r.host = s, loadHost{}
	defer func() { r.state, r.host = scripts, host }()
	s.SetLimits(limits)
	s.UseBaseline(in.empty)
	l := &libraryInstance{Runner: r, library: lib, in: in, state: s, values: lua.NewTable(s.Meter, 0, 0)}
	l.root = lua.NewFunction("", undefinedGlobal, lua.TableOf(l.values))
	in.visible.Meta.SetString("__index", l.root)
	s.Globals = l.globals()
	s.Reset()
	if _, err := s.Run(lib.proto); err != nil {
		return nil, err
	}
	l.steps, l.allocated = s.Used()
	s.Globals = in.visible
	s.SetBaseline()
	l.done, l.baseline, in.active = true, s.Baseline(), l
	return l, nil
}

// activate prepares the interpreter for the library's functions.
func (l *libraryInstance) activate() {
	if in := l.in; in.active != l {
		in.active = l
		in.state.UseBaseline(l.baseline)
		in.visible.Meta.SetString("__index", l.root)
	}
}

// loadHost is the Host while a library loads. It cannot run commands.
type loadHost struct{ Host }

// Log implements Host.
func (loadHost) Log(int, string) {}

// globals returns the restricted globals that a library sees while it loads.
func (l *libraryInstance) globals() *lua.Table {
	m := l.state.Meter
	all := l.state.Globals.GetString("redis").Table()
	redis, globals := lua.NewTable(m, 0, 8), lua.NewTable(m, 0, 1)
	redis.SetString("register_function", lua.NewFunction("register_function", l.register))
	for _, name := range [...]string{"log", "LOG_DEBUG", "LOG_VERBOSE", "LOG_NOTICE", "LOG_WARNING", "REDIS_VERSION", "REDIS_VERSION_NUM",
		"VALKEY_VERSION", "VALKEY_VERSION_NUM", "SERVER_NAME"} {
		if v := all.GetString(name); !v.IsNil() {
			redis.SetString(name, v)
		}
	}
	l.library.API.setRedis(globals, redis)
	redis.Meta = lua.NewTable(m, 0, 1)
	redis.Meta.SetString("__index", lua.NewFunction("", undefinedGlobal))
	globals.Meta = redis.Meta
	protect(globals)
	return globals
}

// register implements redis.register_function.
func (l *libraryInstance) register(c *lua.Call) error {
	if l.done {
		return l.raise("redis.register_function can only be called on FUNCTION LOAD command")
	}
	var f Function
	var value lua.Value
	var err error
	switch c.Len() {
	case 1:
		value, err = l.parseNamedArgs(c.Arg(1).Table(), &f)
	case 2:
		var ok bool
		if f.Name, ok = c.Arg(1).ToString(); !ok {
			return l.raise("first argument to redis.register_function must be a string")
		}
		if value = c.Arg(2); value.Function() == nil {
			return l.raise("second argument to redis.register_function must be a function")
		}
	default:
		return l.raise("wrong number of arguments to redis.register_function")
	}
	if err != nil {
		return err
	}
	if !isName(f.Name) {
		return l.raise(errName)
	}
	f.folded, f.library, f.index = strings.ToLower(f.Name), l.library, len(l.functions)
	if err := c.Step(len(f.Name) + len(l.functions)/16); err != nil {
		return err
	}
	for _, other := range l.functions {
		if other.folded == f.folded {
			return l.raise("Function already exists in the library")
		}
	}
	l.functions = append(l.functions, &f)
	l.values.SetInt(len(l.functions), value)
	return nil
}

// parseNamedArgs parses the table form of redis.register_function's arguments.
func (l *libraryInstance) parseNamedArgs(t *lua.Table, f *Function) (value lua.Value, err error) {
	if t == nil {
		return value, l.raise("calling redis.register_function with a single argument is only applicable to Lua table (representing named arguments).")
	}
	named := false
	for key, v, _ := t.Next(lua.Value{}); !key.IsNil(); key, v, _ = t.Next(key) {
		name, isText := key.ToString()
		if !isText {
			return value, l.raise("named argument key given to redis.register_function is not a string")
		}
		ok, want := true, "string"
		switch name = strings.ToLower(name); name {
		case "function_name":
			f.Name, ok = v.ToString()
			named = true
		case "description":
			f.Description, ok = v.ToString()
			f.Described = true
		case "callback":
			value, ok, want = v, v.Function() != nil, "function"
		case "flags":
			if v.Table() == nil {
				return value, l.raise("flags argument to redis.register_function must be a table representing function flags")
			}
			if f.Flags, ok = parseFlags(v.Table()); !ok {
				return value, l.raise("unknown flag given")
			}
		default:
			return value, l.raise("unknown argument given to redis.register_function")
		}
		if !ok {
			return value, l.raise(name + " argument given to redis.register_function must be a " + want)
		}
	}
	switch {
	case !named:
		err = l.raise("redis.register_function must get a function name argument")
	case value.IsNil():
		err = l.raise("redis.register_function must get a callback argument")
	}
	return value, err
}

// parseFlags returns the flags that a table lists.
func parseFlags(t *lua.Table) (f Flags, ok bool) {
	for i := 1; ; i++ {
		v := t.GetInt(i)
		if v.IsNil() {
			return f, true
		}
		name, _ := v.ToString()
		flag := FlagNamed(strings.ToLower(name))
		if flag == 0 {
			return 0, false
		}
		f |= flag
	}
}
