package stdlib

import (
	"errors"
	"strings"

	"github.com/raftkv/raftkv/fsm/lua"
	"github.com/raftkv/raftkv/resp/bigcopy"
)

// Table returns the table library.
func Table(m *lua.Meter) *lua.Table { return library(m, len(tableFunctions), tableFunctions) }

var tableFunctions = []function{
	{"concat", tableConcat},
	{"foreach", tableForeach},
	{"foreachi", tableForeachi},
	{"getn", tableGetn},
	{"maxn", tableMaxn},
	{"insert", tableInsert},
	{"remove", tableRemove},
	{"setn", tableSetn},
	{"sort", tableSort},
}

// checkInt returns argument i truncated to 64 bits and then to 32, like luaL_checkint.
func checkInt(c *lua.Call, i int) int { return int(int32(toInt64(c.Number(i)))) }

func optInt(c *lua.Call, i, def int) int {
	if c.Arg(i).IsNil() {
		return def
	}
	return checkInt(c, i)
}

// length returns the table in argument 1 and its length.
func length(c *lua.Call) (*lua.Table, int) {
	t := c.Table(1)
	if t == nil {
		return nil, 0
	}
	return t, t.Len()
}

// checkFunction returns argument i, which must be a function.
func checkFunction(c *lua.Call, i int) lua.Value {
	f := c.Arg(i)
	if f.Function() == nil {
		c.TypeError(i, "function")
	}
	return f
}

func tableConcat(c *lua.Call) error {
	separator := ""
	if !c.Arg(2).IsNil() {
		separator = c.String(2)
	}
	t := c.Table(1)
	first := optInt(c, 3, 1)
	if c.Err() != nil {
		return c.Err()
	}
	last := optInt(c, 4, t.Len())
	if c.Err() != nil {
		return c.Err()
	}
	// The first pass validates the elements and computes the size.
	size, numbers := 0, 0
	for i := first; i <= last; i++ {
		v := t.GetInt(i)
		if s, ok := v.Text(); ok {
			size += len(s)
		} else if _, ok := v.Number(); ok {
			numbers++
		} else {
			return c.Errorf("invalid value (%s) at index %d in table for 'concat'", v.Kind(), i)
		}
		if err := c.Step(1); err != nil {
			return err
		}
	}
	if last > first {
		size += (last - first) * len(separator)
	}
	size += numbers * 24
	if err := chargeString(c.Meter, size); err != nil {
		return err
	}
	var b strings.Builder
	b.Grow(size)
	for i := first; i <= last; i++ {
		s, _ := t.GetInt(i).ToString()
		bigcopy.Write(&b, s)
		if i < last {
			b.WriteString(separator)
		}
	}
	s := b.String()
	if len(s) < size/2 {
		s = strings.Clone(s) // the size estimate for numbers was too high
	}
	c.Push(lua.StringOf(s))
	return nil
}

func tableForeach(c *lua.Call) error {
	t, f := c.Table(1), checkFunction(c, 2)
	if c.Err() != nil {
		return c.Err()
	}
	key, value, ok := t.Next(lua.Value{})
	for ; !key.IsNil(); key, value, ok = t.Next(key) {
		if done, err := visit(c, f, key, value); done || err != nil {
			return err
		}
	}
	if !ok {
		return errors.New("invalid key to 'next'")
	}
	return nil
}

func tableForeachi(c *lua.Call) error {
	t, n := length(c)
	f := checkFunction(c, 2)
	if c.Err() != nil {
		return c.Err()
	}
	for i := 1; i <= n; i++ {
		if done, err := visit(c, f, lua.NumberOf(float64(i)), t.GetInt(i)); done || err != nil {
			return err
		}
	}
	return nil
}

// visit calls f for foreach. A non-nil first result is pushed and ends the iteration.
func visit(c *lua.Call, f, key, value lua.Value) (done bool, err error) {
	if err := c.Step(1); err != nil {
		return true, err
	}
	results, err := c.Call(f, key, value)
	if err != nil || len(results) == 0 || results[0].IsNil() {
		return false, err
	}
	c.Push(results[0])
	return true, nil
}

func tableGetn(c *lua.Call) error {
	_, n := length(c)
	c.Push(lua.NumberOf(float64(n)))
	return c.Err()
}

func tableMaxn(c *lua.Call) error {
	t := c.Table(1)
	if t == nil {
		return c.Err()
	}
	highest := 0.0
	for key, _, position := t.Walk(0); !key.IsNil(); key, _, position = t.Walk(position) {
		if n, ok := key.Number(); ok && n > highest {
			highest = n
		}
		if err := c.Step(1); err != nil {
			return err
		}
	}
	c.Push(lua.NumberOf(highest))
	return nil
}

func tableInsert(c *lua.Call) error {
	t, n := length(c)
	if t == nil {
		return c.Err()
	}
	end := n + 1
	position := end
	switch c.Len() {
	case 2:
	case 3:
		position = checkInt(c, 2)
		end = max(end, position)
	default:
		return c.Errorf("wrong number of arguments to 'insert'")
	}
	if c.Err() != nil {
		return c.Err()
	}
	if err := t.BeginWrite(); err != nil {
		return err
	}
	if err := chargeMoves(c.Meter, position, end); err != nil {
		return err
	}
	for i := end; i > position; i-- {
		t.SetInt(i, t.GetInt(i-1))
	}
	t.SetInt(position, c.Arg(c.Len()))
	return nil
}

// chargeMoves charges for shifting elements. Outside the array part, each move costs a hash lookup.
func chargeMoves(m *lua.Meter, from, to int) error {
	if from < 1 {
		return m.Step(1 + 8*(to-from))
	}
	return m.Step(1 + (to-from)/2)
}

func tableRemove(c *lua.Call) error {
	t, end := length(c)
	position := optInt(c, 2, end)
	if c.Err() != nil || position < 1 || position > end {
		return c.Err()
	}
	c.Push(t.GetInt(position))
	if err := t.BeginWrite(); err != nil {
		return err
	}
	if err := chargeMoves(c.Meter, position, end); err != nil {
		return err
	}
	for ; position < end; position++ {
		t.SetInt(position, t.GetInt(position+1))
	}
	t.SetInt(end, lua.Value{})
	return nil
}

func tableSetn(c *lua.Call) error {
	if c.Table(1) == nil {
		return c.Err()
	}
	return c.Errorf("'setn' is obsolete")
}
