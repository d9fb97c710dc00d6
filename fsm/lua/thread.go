package lua

// The recursion limits match Redis's Lua.
const (
	maxFrames = 16383 // call depth
	maxNested = 200   // nested calls from Go, which use the Go stack

	window       = 256 // registers that an instruction can address; the stack always has this many above a frame's base
	initialStack = 512
)

// coroutine is an execution stack, for the main script or a Lua coroutine.
type coroutine struct {
	self    object
	state   *State
	stack   []Value
	frames  []frame
	depth   int      // frames in use
	top     int      // end of a variable number of results
	high    int      // high-water mark of the stack
	charged int      // stack slots charged so far; at least high+window
	open    *upvalue // open upvalues, highest index first

	status status
	base   int // State.nested at resume; a yield is allowed only at that depth
	body   Value
}

// frame is an active function call.
type frame struct {
	fn       *Function
	pc       int // next instruction
	base     int // first register, or first argument of a Native
	end      int // end of the frame's stack slots
	slot     int // slot of the callee, which also receives the results
	want     int // number of results, or -1 for all
	variadic int // number of extra arguments
	tails    int // frames replaced by tail calls
}

// upvalue is a variable captured by a closure. It lives in the stack until it is closed.
type upvalue struct {
	value    *Value
	closed   Value
	owner    *coroutine // kept alive while the upvalue is open
	index    int        // stack index while open
	next     *upvalue
	baseline bool // shared by all runs (see State.SetBaseline)
}

// registers returns the register window at base.
func (t *coroutine) registers(base int) *[window]Value { return (*[window]Value)(t.stack[base:]) }

// push adds a frame whose stack slots extend up to the index end. The caller must set all of the
// frame's fields.
func (t *coroutine) push(end int) (*frame, error) {
	if t.depth == len(t.frames) {
		if t.depth >= maxFrames {
			return nil, t.fail("stack overflow")
		}
		more := max(8, t.depth)
		// Do not charge for the main coroutine's frames, because an earlier run may have allocated
		// them.
		if m := t.state.Meter; t != &t.state.main && m.Allocate(more*frameSize) != nil {
			return nil, m.err
		}
		t.frames = append(t.frames, make([]frame, more)...)
	}
	if err := t.ensure(end); err != nil {
		return nil, err
	}
	t.depth++
	return &t.frames[t.depth-1], nil
}

// ensure grows the stack, if necessary, to hold end slots plus a register window.
func (t *coroutine) ensure(end int) error {
	if end <= t.high {
		return nil
	}
	if end+window > t.charged {
		if err := t.grow(end + window); err != nil {
			return err
		}
	}
	t.high = end
	return nil
}

// grow extends the stack to at least size slots. The first initialStack slots are not charged for,
// so the charge does not depend on earlier runs.
func (t *coroutine) grow(size int) error {
	for t.charged < size {
		if t.charged >= initialStack {
			if err := t.state.Meter.Allocate(t.charged * valueSize); err != nil {
				return err
			}
		}
		t.charged = max(initialStack, 2*t.charged)
	}
	if t.charged <= len(t.stack) {
		return nil
	}
	old := t.stack
	t.stack = make([]Value, t.charged)
	copy(t.stack, old)
	for u := t.open; u != nil; u = u.next {
		u.value = &t.stack[u.index]
	}
	return nil
}

func (t *coroutine) inNative() bool { return t.depth > 0 && t.frames[t.depth-1].fn.native != nil }

// call calls the function at stack[at] with the n arguments after it. A Native runs to completion.
// For a script function, call only pushes a frame, which the run loop then executes.
func (t *coroutine) call(at, n, want int) error {
	fn := t.stack[at].Function()
	if fn == nil {
		handler := t.state.metamethod(t.stack[at], metaCall)
		if fn = handler.Function(); fn == nil {
			return t.typeError("call", t.stack[at], at-t.frameBase())
		}
		if n++; t.ensure(at+1+n) != nil {
			return t.state.Meter.err
		}
		copy(t.stack[at+1:], t.stack[at:at+n])
		t.stack[at] = handler
		t.top = at + 1 + n
	}
	if fn.native != nil {
		return t.callNative(fn, at, n, want)
	}
	return t.enter(fn, at, n, want)
}

// enter pushes the frame of a script function.
func (t *coroutine) enter(fn *Function, at, n, want int) error {
	if n > fewValues {
		t.state.Meter.Step(n / 8)
	}
	p := fn.proto
	params, base, variadic := int(p.params), at+1, 0
	if p.variadic {
		variadic = max(0, n-params)
		base += params + variadic
	}
	end := base + int(p.registers)
	f, err := t.push(end)
	if err != nil {
		return err
	}
	f.fn, f.pc, f.base, f.end, f.slot, f.want, f.variadic, f.tails = fn, 0, base, end, at, want, variadic, 0
	for ; n < params; n++ {
		t.stack[at+1+n] = Value{}
	}
	if p.variadic {
		copy(t.stack[base:], t.stack[at+1:at+1+params])
		if p.line > 0 {
			t.stack[base+params] = t.packed(f)
		}
	}
	return nil
}

// frameBase returns the base of the running function's registers.
func (t *coroutine) frameBase() int {
	if t.depth == 0 {
		return 0
	}
	return t.frames[t.depth-1].base
}

// packed returns the arg table of a variadic function, or nil if it needs none.
func (t *coroutine) packed(f *frame) Value {
	if !f.fn.proto.packed {
		return Value{}
	}
	args := NewTable(t.state.Meter, f.variadic, 1)
	for i, v := range t.stack[f.base-f.variadic : f.base] {
		args.SetInt(i+1, v)
	}
	args.Set(textN, NumberOf(float64(f.variadic)))
	return TableOf(args)
}

func (t *coroutine) callNative(fn *Function, at, n, want int) error {
	end := at + 1 + n
	f, err := t.push(end)
	if err != nil {
		return err
	}
	f.fn, f.base, f.end, f.slot, f.want, f.tails = fn, at+1, end, at, want, 0
	c := t.state.newCall()
	c.thread, c.args, c.results, c.err = t, t.stack[at+1:end:end], c.results[:0], nil
	m := c.Meter
	m.steps -= nativeCost
	began := m.nativeStart
	m.nativeStart = m.granted - m.bytes
	err = fn.native(c)
	m.nativeStart = began
	t.state.natives--
	if err == nil {
		err = c.err
	}
	if err != nil {
		return t.nativeError(err)
	}
	t.depth--
	return t.results(c.results, at, want)
}

// results copies a function's results to stack[at], truncating them or padding them with nil to
// want values.
func (t *coroutine) results(results []Value, at, want int) error {
	if err := t.ensure(at + len(results)); err != nil {
		return err
	}
	if len(results) > fewValues {
		t.state.Meter.Step(len(results) / 8)
	}
	if want == 1 && len(results) == 1 {
		t.stack[at] = results[0]
		return nil
	}
	n := copy(t.stack[at:], results)
	if want < 0 {
		t.top = at + n
		return nil
	}
	for ; n < want; n++ {
		t.stack[at+n] = Value{}
	}
	return nil
}

// leave pops a script function's frame and passes the n values at stack[from] to its caller.
func (t *coroutine) leave(from, n int) {
	f := &t.frames[t.depth-1]
	if t.open != nil {
		t.close(f.base)
	}
	t.depth--
	if f.want == 1 && n == 1 {
		t.stack[f.slot] = t.stack[from]
		return
	}
	if f.want < 0 {
		t.top = f.slot + copy(t.stack[f.slot:], t.stack[from:from+n])
		return
	}
	copy(t.stack[f.slot:], t.stack[from:from+min(n, f.want)])
	for ; n < f.want; n++ {
		t.stack[f.slot+n] = Value{}
	}
}

// invoke calls f from Go and returns the stack index of its first result. If want is -1, the
// results end at t.top.
func (t *coroutine) invoke(f Value, want int, args ...Value) (at int, err error) {
	if t.depth > 0 {
		at = t.frames[t.depth-1].end
	}
	if err := t.ensure(at + 1 + len(args)); err != nil {
		return 0, err
	}
	t.stack[at] = f
	t.top = at + 1 + copy(t.stack[at+1:], args)
	s, depth := t.state, t.depth
	own := s.Meter.suspendNative(t)
	if s.nested++; s.nested == maxNested {
		err = t.fail("C stack overflow")
	} else if s.nested >= maxNested+maxNested/8 {
		err = t.raise(textErrorInHandler)
	} else if err = t.call(at, len(args), want); err == nil && t.depth > depth {
		err = t.run(depth + 1)
	}
	s.nested--
	s.Meter.resumeNative(own)
	if err != nil {
		t.unwind(depth, at)
	}
	return at, err
}

// unwind pops the frames aborted by an error.
func (t *coroutine) unwind(depth, at int) {
	t.depth = depth
	if t.open != nil {
		t.close(at)
	}
}

// capture returns the open upvalue for stack[index], creating it if necessary.
func (t *coroutine) capture(index int) *upvalue {
	at := &t.open
	for *at != nil && (*at).index > index {
		at = &(*at).next
	}
	if *at != nil && (*at).index == index {
		return *at
	}
	*at = &upvalue{value: &t.stack[index], owner: t, index: index, next: *at}
	return *at
}

// close closes the upvalues at or above index, moving their values off the stack.
func (t *coroutine) close(index int) {
	for u := t.open; u != nil && u.index >= index; u = t.open {
		t.open = u.next
		u.closed, u.owner, u.next = *u.value, nil, nil
		u.value = &u.closed
	}
}
