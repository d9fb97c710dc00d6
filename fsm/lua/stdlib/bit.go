package stdlib

import (
	"math"
	"math/bits"

	"github.com/raftkv/raftkv/fsm/lua"
)

// Bit returns the bit library (Lua BitOp 1.0.2), which operates on 32-bit integers.
func Bit(m *lua.Meter) *lua.Table {
	return library(m, len(bitFunctions), bitFunctions)
}

var bitFunctions = []function{
	{"tobit", unary(func(b uint32) uint32 { return b })},
	{"bnot", unary(func(b uint32) uint32 { return ^b })},
	{"band", folded(func(a, b uint32) uint32 { return a & b })},
	{"bor", folded(func(a, b uint32) uint32 { return a | b })},
	{"bxor", folded(func(a, b uint32) uint32 { return a ^ b })},
	{"lshift", shifted(func(b uint32, n int) uint32 { return b << n })},
	{"rshift", shifted(func(b uint32, n int) uint32 { return b >> n })},
	{"arshift", shifted(func(b uint32, n int) uint32 { return uint32(int32(b) >> n) })},
	{"rol", shifted(bits.RotateLeft32)},
	{"ror", shifted(func(b uint32, n int) uint32 { return bits.RotateLeft32(b, -n) })},
	{"bswap", unary(bits.ReverseBytes32)},
	{"tohex", bitToHex},
}

// bitArg rounds argument i to the nearest integer and returns its low 32 bits. Adding 2^52 + 2^51
// moves those bits to the bottom of the mantissa.
func bitArg(c *lua.Call, i int) uint32 {
	return uint32(math.Float64bits(c.Number(i) + (1<<52 + 1<<51)))
}

func pushBits(c *lua.Call, b uint32) error {
	if err := c.Err(); err != nil {
		return err
	}
	c.Push(lua.NumberOf(float64(int32(b))))
	return nil
}

func unary(op func(uint32) uint32) lua.Native {
	return func(c *lua.Call) error { return pushBits(c, op(bitArg(c, 1))) }
}

// folded returns a Native that combines all its arguments with op. It reads the first argument and
// then the others in reverse order, which determines the invalid argument that an error names.
func folded(op func(a, b uint32) uint32) lua.Native {
	return func(c *lua.Call) error {
		if err := c.Step(c.Len()); err != nil {
			return err
		}
		b := bitArg(c, 1)
		for i := c.Len(); i > 1; i-- {
			b = op(b, bitArg(c, i))
		}
		return pushBits(c, b)
	}
}

func shifted(op func(b uint32, n int) uint32) lua.Native {
	return func(c *lua.Call) error {
		b := bitArg(c, 1)
		return pushBits(c, op(b, int(bitArg(c, 2)&31)))
	}
}

// bitToHex formats the low n hex digits of a number. n defaults to 8; a negative n selects upper
// case.
func bitToHex(c *lua.Call) error {
	b, n, digits := bitArg(c, 1), 8, "0123456789abcdef"
	if c.Len() > 1 {
		n = int(int32(bitArg(c, 2)))
	}
	if err := c.Err(); err != nil {
		return err
	}
	if n < 0 {
		n, digits = -n, "0123456789ABCDEF"
	}
	var text [8]byte
	n = min(n, len(text))
	for i := n - 1; i >= 0; i-- {
		text[i] = digits[b&15]
		b >>= 4
	}
	v, err := substring(c.Meter, string(text[:]), 0, n)
	c.Push(v)
	return err
}
