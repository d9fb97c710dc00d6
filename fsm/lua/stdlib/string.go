package stdlib

import (
	"strings"

	"github.com/raftkv/raftkv/fsm/lua"
	"github.com/raftkv/raftkv/resp/bigcopy"
)

// String returns the string library.
func String(m *lua.Meter) *lua.Table {
	t := library(m, len(stringFunctions), stringFunctions)
	t.SetString("gfind", t.GetString("gmatch")) // legacy alias
	return t
}

var stringFunctions = []function{
	{"byte", stringByte},
	{"char", stringChar},
	{"dump", stringDump},
	{"find", stringFind},
	{"format", stringFormat},
	{"gfind", stringGmatch},
	{"gmatch", stringGmatch},
	{"gsub", stringGsub},
	{"len", stringLen},
	{"lower", stringLower},
	{"match", stringMatch},
	{"rep", stringRep},
	{"reverse", stringReverse},
	{"sub", stringSub},
	{"upper", stringUpper},
}

// bytesAsStrings holds all one-byte strings, followed by the empty string. Scripts are not charged
// for them.
var bytesAsStrings = func() (all [257]lua.Value) {
	for i := range 256 {
		all[i] = lua.Constant(string([]byte{byte(i)}))
	}
	all[256] = lua.Constant("")
	return all
}()

// substring returns s[from:to] as a Value.
func substring(m *lua.Meter, s string, from, to int) (lua.Value, error) {
	switch to - from {
	case 0:
		return bytesAsStrings[256], nil
	case 1:
		return bytesAsStrings[s[from]], nil
	}
	if len(s) <= 64 || to-from == len(s) {
		return m.String(s[from:to])
	}
	if len(s) > 64+2*(to-from) { // for a longer substring, the charge for the new string covers the copy
		if err := m.Step((to - from) / 16); err != nil {
			return lua.Value{}, err
		}
	}
	return m.String(bigcopy.CloneString(s[from:to])) // a subslice would pin all of s without being charged
}

// asString returns arg if it is already a string, and s otherwise.
func asString(arg lua.Value, s string) lua.Value {
	if _, ok := arg.Text(); ok {
		return arg
	}
	return lua.StringOf(s)
}

// chargeString charges for building a string of the given size.
func chargeString(m *lua.Meter, size int) error {
	if err := m.Step(size / 16); err != nil {
		return err
	}
	return m.Allocate(stringSize + size)
}

// absIndex resolves a string position, where -1 is the last byte.
func absIndex(position int64, size int) int64 {
	if position < 0 {
		position += int64(size) + 1
	}
	return max(position, 0)
}

func optIndex(c *lua.Call, i int, def int64, size int) int64 {
	if !c.Arg(i).IsNil() {
		def = toInt64(c.Number(i))
	}
	return absIndex(def, size)
}

func stringByte(c *lua.Call) error {
	s := c.String(1)
	from := optIndex(c, 2, 1, len(s))
	to := optIndex(c, 3, from, len(s))
	if c.Err() != nil {
		return c.Err()
	}
	from, to = max(from, 1), min(to, int64(len(s)))
	if to-from >= stackSize-int64(c.Len()) {
		return c.Errorf("stack overflow (string slice too long)")
	}
	if err := c.Step(max(0, int(to-from))); err != nil {
		return err
	}
	for ; from <= to; from++ {
		c.Push(lua.NumberOf(float64(s[from-1])))
	}
	return nil
}

func stringChar(c *lua.Call) error {
	if err := c.Step(c.Len()); err != nil {
		return err
	}
	text := make([]byte, c.Len())
	for i := range text {
		b := checkInt(c, i+1)
		if b != b&0xff {
			c.ArgError(i+1, "invalid value")
		}
		text[i] = byte(b)
	}
	if c.Err() != nil {
		return c.Err()
	}
	v, err := substring(c.Meter, string(text), 0, len(text))
	c.Push(v)
	return err
}

// stringDump always fails. Redis scripts cannot load bytecode either.
func stringDump(c *lua.Call) error {
	if checkFunction(c, 1); c.Err() != nil {
		return c.Err()
	}
	return c.Errorf("unable to dump given function")
}

func stringLen(c *lua.Call) error {
	c.Push(lua.NumberOf(float64(len(c.String(1)))))
	return c.Err()
}

func stringLower(c *lua.Call) error { return flipCase(c, 'A', 'Z') }

func stringUpper(c *lua.Call) error { return flipCase(c, 'a', 'z') }

// flipCase pushes a copy of its argument in which every letter in the range [first, last] has its
// case flipped.
func flipCase(c *lua.Call, first, last byte) error {
	s := c.String(1)
	if c.Err() != nil {
		return c.Err()
	}
	if err := chargeString(c.Meter, len(s)); err != nil {
		return err
	}
	var b strings.Builder
	b.Grow(len(s))
	for i := range len(s) {
		letter := s[i]
		if first <= letter && letter <= last {
			letter ^= 0x20
		}
		b.WriteByte(letter)
	}
	c.Push(lua.StringOf(b.String()))
	return nil
}

func stringRep(c *lua.Call) error {
	s, n := c.String(1), checkInt(c, 2)
	if c.Err() != nil {
		return c.Err()
	}
	if s == "" || n <= 0 {
		c.Push(bytesAsStrings[256])
		return nil
	}
	if err := chargeString(c.Meter, len(s)*n); err != nil {
		return err
	}
	c.Push(lua.StringOf(bigcopy.Repeat(s, n)))
	return nil
}

func stringReverse(c *lua.Call) error {
	s := c.String(1)
	if c.Err() != nil {
		return c.Err()
	}
	if err := chargeString(c.Meter, len(s)); err != nil {
		return err
	}
	var b strings.Builder
	b.Grow(len(s))
	for i := len(s) - 1; i >= 0; i-- {
		b.WriteByte(s[i])
	}
	c.Push(lua.StringOf(b.String()))
	return nil
}

func stringSub(c *lua.Call) error {
	s := c.String(1)
	from := absIndex(toInt64(c.Number(2)), len(s))
	to := optIndex(c, 3, -1, len(s))
	if c.Err() != nil {
		return c.Err()
	}
	from, to = max(from, 1), min(to, int64(len(s)))
	if from > to {
		from, to = 1, 0
	}
	v, err := substring(c.Meter, s, int(from-1), int(to))
	c.Push(v)
	return err
}
