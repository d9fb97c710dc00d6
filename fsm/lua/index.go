package lua

import "math"

// maxChain is how many metatables a search may go through.
const maxChain = 100

// freeChain is through how many of them it goes for the step of its instruction.
const freeChain = 4

// follow pays for the next link of a chain. The next Step notices if that was too much.
func (m *Meter) follow(link int) {
	if link >= freeChain {
		m.steps--
	}
}

// index is object[key]. register is where the object is, or -1.
func (t *coroutine) index(object, key Value, register int) (Value, error) {
	for link := range maxChain {
		t.state.Meter.follow(link)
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
			return Value{}, t.cannot("index", object, register)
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

// setIndex is object[key] = value.
func (t *coroutine) setIndex(object, key, value Value, register int) error {
	for link := range maxChain {
		t.state.Meter.follow(link)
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
			return t.cannot("index", object, register)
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

// Change says that a script is about to change the table. It fails if the table is read-only. Set
// does not look at that, because the program may change what scripts may not.
func (t *Table) Change() error {
	if t.ReadOnly {
		return errReadOnly
	}
	if t.kept {
		t.meter.changed = true
	}
	return nil
}

// replace stores a value in place of another in the array. It does only what needs no thought.
func (t *Table) replace(key, value Value) bool {
	i, ok := t.index(key)
	if !ok || t.ReadOnly || t.kept || t.array[i].ref == nil && t.Meta != nil {
		return false
	}
	t.array[i] = value
	return true
}

// slot returns the place of a key in a table that a script may change.
func (t *coroutine) slot(table *Table, key Value) (*Value, error) {
	if err := table.Change(); err != nil {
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

// The names of metamethods.
var (
	metaIndex     = Constant("__index")
	metaNewIndex  = Constant("__newindex")
	metaCall      = Constant("__call")
	metaConcat    = Constant("__concat")
	metaEqual     = Constant("__eq")
	metaLess      = Constant("__lt")
	metaLessEqual = Constant("__le")
	metaText      = Constant("__tostring")
	metaTable     = Constant("__metatable")

	metaOperators = [...]Value{
		Constant("__add"), Constant("__sub"), Constant("__mul"), Constant("__div"), Constant("__mod"), Constant("__pow"),
	}
	metaNegate = Constant("__unm")

	textN   = Constant("n")
	textErr = Constant("err")
)

// metamethod returns what the metatable of a value has for an event, or nil.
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
