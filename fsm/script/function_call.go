package script

import (
	"cmp"

	"github.com/raftkv/raftkv/fsm/lua"
	"github.com/raftkv/raftkv/resp"
)

// FCall runs a function of a library.
func (c *Context) FCall(f *Function, call Call, w *resp.Writer) error {
	if c.ReadOnly && (f.Flags|call.Flags)&NoWrites == 0 { // f was replaced after the command was classified as a read
		return resp.Error("ERR the function was just replaced by one that may write: send the command again")
	}
	flags, err := c.admit(f.Flags|Declared, call.Flags)
	if err != nil {
		return err
	}
	if int64(f.library.heapBytes) > c.Limits.Meter.Parsing().Allowance() { // any replica may have to load it
		return resp.ErrWorkingMemory
	}
	call.Name, call.Flags = f.Name, flags
	c.Runner.useLimits(&c.Limits)
	return c.Runner.runFunction(c.Host, f, call, w)
}

// runFunction is like run, but for a library function.
func (r *Runner) runFunction(h Host, f *Function, c Call, w *resp.Writer) error {
	l, err := r.instance(f.library)
	if err != nil {
		return err
	}
	l.activate()
	scripts := r.state
	r.state = l.state
	r.begin(h, c.Flags)
	keys, err := l.state.Meter.List(c.Keys)
	args, argsErr := l.state.Meter.List(c.Args)
	var results []lua.Value
	if err = cmp.Or(err, argsErr); err == nil {
		results, err = l.state.Call(l.values.GetInt(f.index+1), keys, args)
	}
	err = r.end(c, results, err, w)
	r.state = scripts
	if l.state.Changed() { // the call modified the library's state, so reload it next time
		r.Steps += f.library.LoadSteps()
		r.loaded.discard(l)
	}
	return err
}
