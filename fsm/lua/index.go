package lua

import "math"

// maxChain limits the length of an __index or __newindex chain.
const maxChain = 100

// freeChain is the number of metatable links that can be followed without an extra charge.
const freeChain = 4

// chargeLink charges for one link of a metatable chain. If that exceeds the budget, the next call
// to Step reports it.
func (m *Meter) chargeLink(link int) {
	if link >= freeChain {
		m.steps--
	}
}

// index evaluates object[key]. register is the register that holds object, or -1 if there is none.
func (t *coroutine) index(object, key Value, register int) (Value, error) {
	for link := range maxChain {
		t.state.Meter.chargeLink(link)
		var handler Value
		if table := object.Table(); table != nil {
			v := table.Get(key)
			if !v.IsNil() || table.Meta == nil {
				return v, nil
			}
			if handler = table.Meta.Get(metaIndex); handler.IsNil() {
				return Value{}, nil
			}
		} else if handler = t.state.metamethod(object, metaIndex); handler.IsNil() {
			return Value{}, t.typeError("index", object, register)
		}
		if handler.Function() != nil {
			at, err := t.invoke(handler, 1, object, key)
			if err != nil {
				return Value{}, err
			}
			return t.stack[at], nil
		}
		object, register = handler, -1
	}
	return Value{}, t.fail("loop in gettable")
}

// setIndex executes object[key] = value.
func (t *coroutine) setIndex(object, key, value Value, register int) error {
	for link := range maxChain {
		t.state.Meter.chargeLink(link)
		var handler Value
		if table := object.Table(); table != nil {
			slot, err := t.slot(table, key)
			if err != nil {
				return err
			}
			if !slot.IsNil() || table.Meta == nil {
				*slot = value
				return nil
			}
			if handler = table.Meta.Get(metaNewIndex); handler.IsNil() {
				*slot = value
				return nil
			}
		} else if handler = t.state.metamethod(object, metaNewIndex); handler.IsNil() {
			return t.typeError("index", object, register)
		}
		if handler.Function() != nil {
			_, err := t.invoke(handler, 0, object, key, value)
			return err
		}
		object, register = handler, -1
	}
	return t.fail("loop in settable")
}

var errReadOnly = &Error{Value: Constant("Attempt to modify a readonly table")}

// BeginWrite must be called before a script modifies t. It fails if t is read-only. Set skips this
// check, so the host can modify tables that scripts cannot.
func (t *Table) BeginWrite() error {
	if t.ReadOnly {
		return errReadOnly
	}
	if t.baseline {
		t.meter.changed = true
	}
	return nil
}

// replace is the fast path for assigning to an array element. It returns false if the slow path is
// needed.
func (t *Table) replace(key, value Value) bool {
	i, ok := t.index(key)
	if !ok || t.ReadOnly || t.baseline || t.array[i].ref == nil && t.Meta != nil {
		return false
	}
	t.array[i] = value
	return true
}

// slot validates a script's write to table[key] and returns the value's location.
func (t *coroutine) slot(table *Table, key Value) (*Value, error) {
	if err := table.BeginWrite(); err != nil {
		return nil, t.fail(err.Error())
	}
	switch {
	case key.ref == nil:
		return nil, t.fail("table index is nil")
	case key.ref == &numberMark && math.IsNaN(key.num):
		return nil, t.fail("table index is NaN")
	}
	return table.slot(key), nil
}

// Metamethod names.
var (
	metaIndex     = Constant("__index")
	metaNewIndex  = Constant("__newindex")
	metaCall      = Constant("__call")
	metaConcat    = Constant("__concat")
	metaEqual     = Constant("__eq")
	metaLess      = Constant("__lt")
	metaLessEqual = Constant("__le")
	metaToString  = Constant("__tostring")
	metaMetatable = Constant("__metatable")

	metaOperators = [...]Value{
		Constant("__add"), Constant("__sub"), Constant("__mul"), Constant("__div"), Constant("__mod"), Constant("__pow"),
	}
	metaNegate = Constant("__unm")

	textN   = Constant("n")
	textErr = Constant("err")
)

// metamethod returns v's handler for event, or nil.
func (s *State) metamethod(v Value, event Value) Value {
	if meta := s.metatable(v); meta != nil {
		return meta.Get(event)
	}
	return Value{}
}

func (s *State) metatable(v Value) *Table {
	if table := v.Table(); table != nil {
		return table.Meta
	}
	if v.Kind() == String {
		return s.Strings
	}
	return nil
}
