package lua

// The limits are those of Redis's Lua, which scripts can reach by recursion.
const (
	maxFrames = 16383 // functions that have not returned
	maxNested = 200   // calls from Go, which need Go's stack

	window = 256 // registers that an instruction can name: the stack always has that many
	first  = 512
)

// coroutine is a stack of its own: that of the script, or of a coroutine in it.
type coroutine struct {
	self   object
	state  *State
	stack  []Value
	frames []frame
	depth  int      // frames in use
	top    int      // end of open results
	high   int      // end of what was used of the stack
	room   int      // of the stack that is paid for: a window more than high, at least
	open   *upvalue // variables in the stack that functions have captured, the last first

	status status
	base   int // calls from Go when it was resumed: a yield is only possible there
	body   Value
}

// frame is a function that has not returned.
type frame struct {
	fn       *Function
	pc       int // the next instruction
	base     int // of the registers, or of the arguments of a Native
	end      int // of what it uses of the stack
	slot     int // where the function was, and where the results go
	want     int // number of results, or -1 for all
	variadic int // number of arguments behind the parameters
	tails    int // calls that it replaced
}

// upvalue is a variable that functions have captured. While it is in scope it lives in the stack.
type upvalue struct {
	value *Value
	own   Value
	owner *coroutine // whose stack it keeps alive, until it is closed
	index int        // in the stack
	next  *upvalue
	kept  bool // was there at Keep
}

// registers returns the window of a frame.
func (t *coroutine) registers(base int) *[window]Value { return (*[window]Value)(t.stack[base:]) }

// push begins a frame that ends at a place of the stack. The caller fills in all of it.
func (t *coroutine) push(end int) (*frame, error) {
	if t.depth == len(t.frames) {
		if t.depth >= maxFrames {
			return nil, t.fail("stack overflow")
		}
		more := max(8, t.depth)
		// The script's own frames are free: an earlier run may have left them.
		if m := t.state.Meter; t != &t.state.main && m.Allocate(more*frameSize) != nil {
			return nil, m.over
		}
		t.frames = append(t.frames, make([]frame, more)...)
	}
	if err := t.reach(end); err != nil {
		return nil, err
	}
	t.depth++
	return &t.frames[t.depth-1], nil
}

// reach makes sure that the stack has a place, and a window behind it.
func (t *coroutine) reach(end int) error {
	if end <= t.high {
		return nil
	}
	if end+window > t.room {
		if err := t.grow(end + window); err != nil {
			return err
		}
	}
	t.high = end
	return nil
}

// grow makes the stack longer. The first values are free, so that it does not matter how long the
// stack of an earlier run was.
func (t *coroutine) grow(size int) error {
	for t.room < size {
		if t.room >= first {
			if err := t.state.Meter.Allocate(t.room * valueSize); err != nil {
				return err
			}
		}
		t.room = max(first, 2*t.room)
	}
	if t.room <= len(t.stack) {
		return nil
	}
	old := t.stack
	t.stack = make([]Value, t.room)
	copy(t.stack, old)
	for u := t.open; u != nil; u = u.next {
		u.value = &t.stack[u.index]
	}
	return nil
}

func (t *coroutine) inNative() bool { return t.depth > 0 && t.frames[t.depth-1].fn.native != nil }

// call begins a call of the function in a place of the stack, with the n arguments behind it. A
// Native has returned then. A function of the script has a new frame, and run runs it.
func (t *coroutine) call(at, n, want int) error {
	fn := t.stack[at].Function()
	if fn == nil {
		handler := t.state.metamethod(t.stack[at], metaCall)
		if fn = handler.Function(); fn == nil {
			return t.cannot("call", t.stack[at], at-t.caller())
		}
		if n++; t.reach(at+1+n) != nil {
			return t.state.Meter.over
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

// enter begins a function of the script.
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

// caller is where the registers of the running function begin.
func (t *coroutine) caller() int {
	if t.depth == 0 {
		return 0
	}
	return t.frames[t.depth-1].base
}

// packed is the table arg of a function with ..., if it needs one.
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

// callNative runs a function in Go.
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
	began := m.began
	m.began = m.paid - m.bytes
	err = fn.native(c)
	m.began = began
	t.state.natives--
	if err == nil {
		err = c.err
	}
	if err != nil {
		return t.raised(err)
	}
	t.depth--
	return t.results(c.results, at, want)
}

// results puts the results of a function where its caller expects them.
func (t *coroutine) results(results []Value, at, want int) error {
	if err := t.reach(at + len(results)); err != nil {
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

// leave ends the frame of a function of the script, which returns n values from a place in the
// stack.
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

// invoke calls a function from Go, and returns where its results begin. They end at top if want is
// -1.
func (t *coroutine) invoke(f Value, want int, args ...Value) (at int, err error) {
	if t.depth > 0 {
		at = t.frames[t.depth-1].end
	}
	if err := t.reach(at + 1 + len(args)); err != nil {
		return 0, err
	}
	t.stack[at] = f
	t.top = at + 1 + copy(t.stack[at+1:], args)
	s, depth := t.state, t.depth
	own := s.Meter.wait(t)
	if s.nested++; s.nested == maxNested {
		err = t.fail("C stack overflow")
	} else if s.nested >= maxNested+maxNested/8 {
		err = t.raise(textHandling)
	} else if err = t.call(at, len(args), want); err == nil && t.depth > depth {
		err = t.run(depth + 1)
	}
	s.nested--
	s.Meter.goOn(own)
	if err != nil {
		t.unwind(depth, at)
	}
	return at, err
}

// unwind leaves functions that an error has ended.
func (t *coroutine) unwind(depth, at int) {
	t.depth = depth
	if t.open != nil {
		t.close(at)
	}
}

// capture returns the variable in a place of the stack, for a function that uses it.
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

// close gives the captured variables from a place of the stack on a life of their own.
func (t *coroutine) close(index int) {
	for u := t.open; u != nil && u.index >= index; u = t.open {
		t.open = u.next
		u.own, u.owner, u.next = *u.value, nil, nil
		u.value = &u.own
	}
}
