package lua

// status is a result of coroutine.status.
type status string

const (
	suspended status = "suspended"
	running   status = "running"
	normal    status = "normal" // waiting for a coroutine that it resumed
	dead      status = "dead"
)

const (
	coroutineSize = initialStack*valueSize + 512
	coroutineCost = 50 // steps
	frameSize     = 80
)

// resume runs co until it yields or returns. The results are valid until the next resume.
func (s *State) resume(co *coroutine, args []Value) ([]Value, error) {
	caller := s.running
	if co.status != suspended {
		return nil, &Error{Value: StringOf("cannot resume " + string(co.status) + " coroutine")}
	}
	if s.nested >= maxNested {
		return nil, &Error{Value: StringOf("C stack overflow")}
	}
	s.nested++
	caller.status, co.status = normal, running
	nested, natives := s.nested, s.natives
	s.running, co.base = co, nested
	own := s.Meter.suspendNative(caller)
	results, err := co.proceed(args)
	s.Meter.resumeNative(own)
	s.running, s.nested, s.natives = caller, nested-1, natives
	caller.status = running
	switch {
	case err == errYield:
		co.status = suspended
		return results, nil
	case err != nil:
		co.status = dead
		co.unwind(0, 0)
		return nil, err
	}
	co.status = dead
	return results, nil
}

// proceed starts the coroutine's body with args. If the coroutine is suspended in a yield, args
// become the results of that yield instead.
func (t *coroutine) proceed(args []Value) ([]Value, error) {
	var err error
	if !t.body.IsNil() {
		if err = t.ensure(1 + len(args)); err != nil {
			return nil, err
		}
		t.stack[0] = t.body
		copy(t.stack[1:], args)
		t.top = 1 + len(args)
		t.body = Value{}
		err = t.call(0, len(args), -1)
	} else {
		f := &t.frames[t.depth] // the frame of yield
		err = t.results(args, f.slot, f.want)
	}
	if err == nil && t.depth > 0 {
		err = t.run(1)
	}
	if err == errYield {
		f := &t.frames[t.depth]
		return t.stack[f.base:f.end], err
	}
	if err != nil {
		return nil, err
	}
	return t.stack[:t.top], nil
}

func (s *State) coroutines() *Table {
	t := NewTable(s.Meter, 0, 8)
	add := func(name string, n Native) { t.SetString(name, NewFunction(name, n)) }
	add("create", create)
	add("resume", func(c *Call) error {
		co := c.coroutine()
		if co == nil {
			return c.Err()
		}
		results, err := s.resume(co, c.args[1:])
		return c.pushStatus(results, err)
	})
	add("running", func(c *Call) error {
		if c.thread == &s.main {
			c.Push(Value{})
		} else {
			c.Push(Value{ref: &c.thread.self})
		}
		return nil
	})
	add("status", func(c *Call) error {
		if co := c.coroutine(); co != nil {
			return c.pushText(string(co.status))
		}
		return c.Err()
	})
	add("wrap", func(c *Call) error {
		if err := create(c); err != nil {
			return err
		}
		co := c.results[0].ref.co
		c.results[0] = NewFunction("wrap", func(c *Call) error { return c.wrapped(co) }, c.results[0])
		return nil
	})
	add("yield", func(c *Call) error {
		if s.nested > c.thread.base {
			return c.Fail("attempt to yield across metamethod/C-call boundary")
		}
		return errYield
	})
	return t
}

func create(c *Call) error {
	f := c.Arg(1).Function()
	if f == nil || f.native != nil {
		return c.ArgError(1, "Lua function expected")
	}
	if err := c.Allocate(coroutineSize); err != nil {
		return err
	}
	if err := c.Step(coroutineCost); err != nil {
		return err
	}
	co := &coroutine{state: c.thread.state, status: suspended, body: c.Arg(1)}
	co.self = object{kind: Thread, co: co}
	c.Push(Value{ref: &co.self})
	return nil
}

func (c *Call) coroutine() *coroutine {
	if v := c.Arg(1); v.Kind() == Thread {
		return v.ref.co
	}
	c.ArgError(1, "coroutine expected")
	return nil
}

// wrapped implements the function returned by coroutine.wrap.
func (c *Call) wrapped(co *coroutine) error {
	results, err := c.thread.state.resume(co, c.args)
	if e, ok := err.(*Error); ok {
		if s, ok := e.Value.ToString(); ok {
			return c.Errorf("%s", s)
		}
		return &Error{Value: e.Value}
	}
	c.results = append(c.results, results...)
	return err
}
