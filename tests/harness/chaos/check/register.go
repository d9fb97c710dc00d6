package check

import (
	"fmt"
	"slices"
)

// register is a key that holds a whole value or nothing.
type register struct {
	present bool
	value   string
}

// registerModel models a key under SET, GET, SET NX, GETSET, DEL, EXISTS and compare-and-set. WATCH
// guarantees that there was no intervening write, which is equivalent to comparing values because
// the workload's values are unique. A nil reply to EXEC proves nothing: Redis may abort on any
// intervening write, even one that kept the value. A search for a value must report the key
// exactly once if the key holds the value, and nothing otherwise.
func registerModel() model {
	return model{
		kinds: []Kind{Get, Set, SetNX, GetSet, CAS, Del, Exists, Find},
		init:  register{},
		step: func(state any, e *event) (any, bool) {
			next, ok := state.(register).step(e)
			return next, ok
		},
		show: func(state any) string {
			if r := state.(register); r.present {
				return fmt.Sprintf("%q", r.value)
			}
			return "nil"
		},
	}
}

func (r register) step(e *event) (register, bool) {
	result, known := e.op.Result, !e.pending
	written := register{true, e.arg}
	switch e.op.Kind {
	case Get:
		return r, r.is(result)
	case Set:
		return written, true
	case SetNX:
		if known && result.Nil != r.present {
			return r, false
		}
		if r.present {
			return r, true
		}
		return written, true
	case GetSet:
		return written, !known || r.is(result)
	case CAS:
		switch matches := r.is(e.op.Expect); {
		case known && result.Nil:
			return r, true
		case matches:
			return written, true
		default:
			return r, !known
		}
	case Del:
		return register{}, !known || r.present == (result.Int == 1)
	case Exists:
		return r, r.present == (result.Int == 1)
	case Find:
		var want []string
		if r == written {
			want = []string{e.op.Key}
		}
		return r, result.Int == int64(len(want)) && slices.Equal(result.List, want)
	}
	return r, false
}

// is reports whether a read of the key would give v.
func (r register) is(v Value) bool {
	if v.Nil {
		return !r.present
	}
	return r.present && r.value == v.Text
}
