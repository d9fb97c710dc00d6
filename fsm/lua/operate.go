package lua

// operate is the slow path that executes any instruction. It may call functions and thereby move
// the stack, which invalidates f and r.
func (t *coroutine) operate(f *frame, i *instruction, r *[window]Value) error {
	switch i.op {
	case opCall:
		at, n := f.base+int(i.a), int(i.b)-1
		if n < 0 {
			n = t.top - at - 1
		}
		return t.call(at, n, int(i.c)-1)
	case opReturn:
		from, n := f.base+int(i.a), int(i.b)-1
		if n < 0 {
			n = t.top - from
		}
		t.leave(from, n)
	case opTailCall:
		return t.tailCall(f, i)
	case opNil:
		clear(r[i.a : int(i.b)+1])
	case opGlobal:
		return t.load(i, TableOf(t.state.Globals), f.fn.proto.constants[i.d])
	case opSetGlobal:
		return t.setIndex(TableOf(t.state.Globals), f.fn.proto.constants[i.d], r[i.a], -1)
	case opSetUpvalue:
		u := f.fn.upvalues[i.b]
		*u.value = r[i.a]
		t.state.Meter.changed = t.state.Meter.changed || u.baseline
	case opField:
		return t.load(i, r[i.b], f.fn.proto.constants[i.d])
	case opIndex:
		return t.load(i, r[i.b], r[i.c])
	case opSetField:
		return t.setIndex(r[i.a], f.fn.proto.constants[i.d], r[i.c], int(i.a))
	case opSetIndex:
		return t.setIndex(r[i.a], r[i.b], r[i.c], int(i.a))
	case opMethod:
		object := r[i.b]
		r[i.a+1] = object
		return t.load(i, object, f.fn.proto.constants[i.d])
	case opTable:
		r[i.a] = TableOf(NewTable(t.state.Meter, decodeSize(i.b), decodeSize(i.c)))
	case opStore:
		t.store(f, i)
	case opFunction:
		return t.closure(f, i)
	case opVariadic:
		return t.variadic(f, i)
	case opClose:
		t.close(f.base + int(i.a))
	case opPrepare:
		return t.prepare(f, i, r)
	case opIterate:
		return t.iterate(f, i, r)
	case opNot:
		r[i.a] = BooleanOf(!r[i.b].Truth())
	default:
		return t.compute(f, i, r)
	}
	return nil
}

// load evaluates object[key] and stores the result in register i.a.
func (t *coroutine) load(i *instruction, object, key Value) error {
	v, err := t.index(object, key, int(i.b))
	if err == nil {
		t.set(i.a, v)
	}
	return err
}

// set writes a register of the running function. It is safe after the stack has moved.
func (t *coroutine) set(register uint8, v Value) {
	t.stack[t.frames[t.depth-1].base+int(register)] = v
}

func (t *coroutine) tailCall(f *frame, i *instruction) error {
	at, n := f.base+int(i.a), int(i.b)-1
	if n < 0 {
		n = t.top - at - 1
	}
	if fn := t.stack[at].Function(); fn == nil || fn.native != nil {
		return t.call(at, n, -1) // the following opReturn returns the results
	}
	if t.open != nil {
		t.close(f.base)
	}
	slot, want, tails := f.slot, f.want, f.tails+1
	t.top = slot + copy(t.stack[slot:], t.stack[at:at+1+n])
	t.depth--
	if err := t.call(slot, n, want); err != nil {
		return err // a limit was hit, so no frame was pushed
	}
	t.frames[t.depth-1].tails = tails
	return nil
}

// store appends the list items of a table constructor.
func (t *coroutine) store(f *frame, i *instruction) {
	at, n := f.base+int(i.a), int(i.b)-1
	if n < 0 {
		n = t.top - at - 1
	}
	t.stack[at].Table().setList(int(i.d)+1, t.stack[at+1:at+1+n])
}

func (t *coroutine) closure(f *frame, i *instruction) error {
	p := f.fn.proto.protos[i.d]
	if err := t.state.Meter.Allocate(functionSize + 8*len(p.captures)); err != nil {
		return err
	}
	fn := newClosure(p)
	t.state.Meter.objectID(&fn.self)
	if len(p.captures) > 0 {
		fn.upvalues = make([]*upvalue, len(p.captures))
		for n, u := range p.captures {
			if u.Local {
				fn.upvalues[n] = t.capture(f.base + u.Index)
			} else {
				fn.upvalues[n] = f.fn.upvalues[u.Index]
			}
		}
	}
	t.stack[f.base+int(i.a)] = Value{ref: &fn.self}
	return nil
}

func (t *coroutine) variadic(f *frame, i *instruction) error {
	want := int(i.b) - 1
	return t.results(t.stack[f.base-f.variadic:f.base], f.base+int(i.a), want)
}

// prepare validates the operands of a numeric for loop. opLoop adds the step before each iteration,
// so the index starts one step early.
func (t *coroutine) prepare(f *frame, i *instruction, r *[window]Value) error {
	for n, what := range [...]string{"initial value", "limit", "step"} {
		v := &r[int(i.a)+n]
		number, ok := t.state.Meter.Convert(*v)
		if !ok {
			return t.fail("'for' " + what + " must be a number")
		}
		*v = NumberOf(number)
	}
	r[i.a].num -= r[i.a+2].num
	f.pc += int(i.d)
	return nil
}

func (t *coroutine) iterate(f *frame, i *instruction, r *[window]Value) error {
	generator, state, control := r[i.a], r[i.a+1], r[i.a+2]
	first, want := f.base+int(i.a)+3, int(i.b)
	if fn, table := generator.Function(), state.Table(); fn != nil && fn.step != nil && table != nil {
		key, value, ok := fn.step(table, control)
		if !ok {
			return t.raise(StringOf("invalid key to 'next'"))
		}
		r[i.a+3], r[i.a+4] = key, value
		for n := 2; n < want; n++ {
			r[int(i.a)+3+n] = Value{}
		}
	} else {
		at, err := t.invoke(generator, want, state, control)
		if err != nil {
			return err
		}
		copy(t.stack[first:first+want], t.stack[at:])
	}
	if v := t.stack[first]; !v.IsNil() {
		t.stack[first-1] = v
		t.frames[t.depth-1].pc += int(i.d)
	}
	return nil
}

// ipairsNext is the fast path of the ipairs iterator.
func ipairsNext(t *Table, control Value) (key, value Value, ok bool) {
	i, _ := t.meter.Convert(control)
	i++
	if value = t.GetInt(int(i)); value.IsNil() {
		return Value{}, Value{}, true
	}
	return NumberOf(i), value, true
}
