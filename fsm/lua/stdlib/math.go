package stdlib

import (
	"math"

	"github.com/raftkv/raftkv/fsm/libm"
	"github.com/raftkv/raftkv/fsm/lua"
)

// Math returns the math library. random and randomseed produce the same sequence as Redis for a
// given seed.
func Math(m *lua.Meter) *lua.Table {
	t := library(m, len(mathFunctions), mathFunctions)
	t.SetString("pi", lua.NumberOf(math.Pi))
	t.SetString("huge", lua.NumberOf(math.Inf(1)))
	t.SetString("mod", t.GetString("fmod")) // legacy alias
	return t
}

var mathFunctions = []function{
	{"abs", wrap1(1, math.Abs)},
	{"acos", wrap1(libmCost, libm.Acos)},
	{"asin", wrap1(libmCost, libm.Asin)},
	{"atan2", wrap2(libmCost, libm.Atan2)},
	{"atan", wrap1(libmCost, libm.Atan)},
	{"ceil", wrap1(1, math.Ceil)},
	{"cosh", wrap1(libmCost, libm.Cosh)},
	{"cos", wrap1(libmCost, libm.Cos)},
	{"deg", wrap1(1, func(x float64) float64 { return x / degree })},
	{"exp", wrap1(libmCost, libm.Exp)},
	{"floor", wrap1(1, math.Floor)},
	{"fmod", mathFmod},
	{"frexp", mathFrexp},
	{"ldexp", mathLdexp},
	{"log10", wrap1(libmCost, libm.Log10)},
	{"log", wrap1(libmCost, libm.Log)},
	{"max", mathMax},
	{"min", mathMin},
	{"modf", mathModf},
	{"pow", wrap2(libmCost, libm.Pow)},
	{"rad", wrap1(1, func(x float64) float64 { return x * degree })},
	{"random", mathRandom},
	{"randomseed", mathRandomseed},
	{"sinh", wrap1(libmCost, libm.Sinh)},
	{"sin", wrap1(libmCost, libm.Sin)},
	{"sqrt", wrap1(1, libm.Sqrt)},
	{"tanh", wrap1(libmCost, libm.Tanh)},
	{"tan", wrap1(libmCost, libm.Tan)},
}

const (
	degree   = math.Pi / 180
	libmCost = 40 // steps charged for a libm function
)

// wrap1 adapts a function of one number to a Native that costs the given steps.
func wrap1(steps int, f func(x float64) float64) lua.Native {
	return func(c *lua.Call) error {
		x := c.Number(1)
		if c.Err() != nil {
			return c.Err()
		}
		c.Push(lua.NumberOf(f(x)))
		return c.Step(steps)
	}
}

func wrap2(steps int, f func(x, y float64) float64) lua.Native {
	return func(c *lua.Call) error {
		x, y := c.Number(1), c.Number(2)
		if c.Err() != nil {
			return c.Err()
		}
		c.Push(lua.NumberOf(f(x, y)))
		return c.Step(steps)
	}
}

func mathFmod(c *lua.Call) error {
	x, y := c.Number(1), c.Number(2)
	if c.Err() != nil {
		return c.Err()
	}
	_, bits := math.Frexp(x)
	_, divisorBits := math.Frexp(y)
	if err := c.Step(libmCost + max(0, bits-divisorBits)); err != nil { // the remainder is computed bit by bit
		return err
	}
	c.Push(lua.NumberOf(libm.Mod(x, y)))
	return nil
}

func mathFrexp(c *lua.Call) error {
	fraction, exponent := math.Frexp(c.Number(1))
	c.Push(lua.NumberOf(fraction))
	c.Push(lua.NumberOf(float64(exponent)))
	return c.Err()
}

func mathLdexp(c *lua.Call) error {
	x, exponent := c.Number(1), int32(c.Int(2))
	c.Push(lua.NumberOf(math.Ldexp(x, int(exponent))))
	return c.Err()
}

func mathMax(c *lua.Call) error { return extremum(c, func(a, b float64) bool { return a > b }) }
func mathMin(c *lua.Call) error { return extremum(c, func(a, b float64) bool { return a < b }) }

// extremum implements max and min. Ties go to the earlier argument.
func extremum(c *lua.Call, preferred func(a, b float64) bool) error {
	found := c.Number(1)
	for i := 2; i <= c.Len(); i++ {
		if n := c.Number(i); preferred(n, found) {
			found = n
		}
	}
	c.Push(lua.NumberOf(found))
	return c.Err()
}

func mathModf(c *lua.Call) error {
	x := c.Number(1)
	whole := math.Trunc(x)
	rest := x - whole
	if rest == 0 || math.IsInf(x, 0) {
		rest = math.Copysign(0, x)
	}
	c.Push(lua.NumberOf(whole))
	c.Push(lua.NumberOf(rest))
	return c.Err()
}

// mathRandom uses the lrand48 generator, with 32-bit arithmetic where C uses int.
func mathRandom(c *lua.Call) error {
	c.Random = (c.Random*0x5deece66d + 0xb) % (1 << 48)
	r := float64(c.Random>>17%math.MaxInt32) / math.MaxInt32
	from, to, last := int32(1), int32(0), 1
	switch c.Len() {
	case 0:
		c.Push(lua.NumberOf(r))
		return nil
	case 1:
		to = int32(c.Int(1))
	case 2:
		from, to, last = int32(c.Int(1)), int32(c.Int(2)), 2
	default:
		return c.Errorf("wrong number of arguments")
	}
	if c.Err() == nil && from > to {
		return c.ArgError(last, "interval is empty")
	}
	c.Push(lua.NumberOf(math.Floor(float64(r*float64(to-from+1))) + float64(from)))
	return c.Err()
}

func mathRandomseed(c *lua.Call) error {
	seed := uint64(uint32(c.Int(1)))
	if c.Err() == nil {
		c.Random = seed<<16 | 0x330e
	}
	return c.Err()
}
