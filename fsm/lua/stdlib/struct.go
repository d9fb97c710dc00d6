package stdlib

import (
	"math"
	"strings"

	"github.com/raftkv/raftkv/fsm/lua"
)

// Struct returns the struct library, which packs values into C structures. As on x86-64, long,
// size_t and double are 8 bytes, and int and float are 4.
func Struct(m *lua.Meter) *lua.Table {
	return library(m, len(structFunctions), structFunctions)
}

var structFunctions = []function{{"pack", structPack}, {"unpack", structUnpack}, {"size", structSize}}

// maxIntSize is the maximum size of an integer. Only the low 8 bytes are significant.
const maxIntSize = 32

// layout is a cursor over a format string.
type layout struct {
	call   *lua.Call
	format string // unparsed remainder
	big    bool   // big endian
	align  uint64 // maximum alignment, a power of 2
}

func newLayout(c *lua.Call) *layout {
	return &layout{call: c, format: cString(c, 1), align: 1}
}

// next parses a format option. It returns the option, the size of its value, and the padding needed
// to align that value at offset pos.
func (l *layout) next(pos uint64) (option byte, size, padding uint64, err error) {
	option = l.format[0]
	l.format = l.format[1:]
	if err := l.call.Step(2); err != nil {
		return 0, 0, 0, err
	}
	switch option {
	case 'b', 'B', 'x':
		size = 1
	case 'h', 'H':
		size = 2
	case 'f':
		size = 4
	case 'l', 'L', 'T', 'd':
		size = 8
	case 'c':
		size, err = l.number(1)
		return option, size, 0, err
	case 'i', 'I':
		if size, err = l.number(4); err == nil && size > maxIntSize {
			err = l.call.Errorf("integral size %d is larger than limit of %d", size, maxIntSize)
		}
	}
	if size > 0 {
		to := min(size, l.align)
		padding = (to - pos&(to-1)) & (to - 1)
	}
	return option, size, padding, err
}

// number parses an optional number.
func (l *layout) number(def uint64) (uint64, error) {
	n, digits := uint64(0), 0
	for ; digits < len(l.format) && l.format[digits] >= '0' && l.format[digits] <= '9'; digits++ {
		if n = n*10 + uint64(l.format[digits]-'0'); n > math.MaxInt32 {
			return 0, l.call.Errorf("integral size overflow")
		}
	}
	l.format = l.format[digits:]
	if digits == 0 {
		n = def
	}
	return n, nil
}

// control applies an option that has no value.
func (l *layout) control(option byte) error {
	switch option {
	case ' ':
	case '>', '<':
		l.big = option == '>'
	case '!':
		align, err := l.number(8)
		if err != nil {
			return err
		}
		if align == 0 || align&(align-1) != 0 {
			return l.call.Errorf("alignment %d is not a power of 2", align)
		}
		l.align = align
	default:
		return l.call.ArgError(1, "invalid format option '"+string([]byte{option})+"'")
	}
	return nil
}

// integer appends the low size bytes of n.
func (l *layout) integer(b []byte, n uint64, size int) []byte {
	for i := range size {
		if l.big {
			i = size - 1 - i
		}
		b = append(b, byte(n>>(8*i))) // 0 beyond 8 bytes
	}
	return b
}

func structPack(c *lua.Call) error {
	l, out := newLayout(c), buffer{meter: c.Meter}
	if err := c.Err(); err != nil {
		return err
	}
	for arg := 2; l.format != ""; {
		option, size, padding, err := l.next(uint64(len(out.bytes)))
		if err != nil {
			return err
		}
		if err := out.grow(int(padding) + maxIntSize); err != nil {
			return err
		}
		out.bytes = append(out.bytes, make([]byte, padding)...)
		switch option {
		case 'x':
			out.bytes = append(out.bytes, 0)
		case 'b', 'B', 'h', 'H', 'l', 'L', 'T', 'i', 'I', 'f', 'd':
			n := packedNumber(c, arg)
			switch arg++; option {
			case 'f':
				out.bytes = l.integer(out.bytes, uint64(math.Float32bits(float32(n))), 4)
			case 'd':
				out.bytes = l.integer(out.bytes, math.Float64bits(n), 8)
			default:
				out.bytes = l.integer(out.bytes, toUint64(n), int(size))
			}
		case 'c', 's':
			if err = packString(c, &out, arg, size); err == nil && option == 's' {
				out.bytes = append(out.bytes, 0)
			}
			arg++
		default:
			err = l.control(option)
		}
		if err == nil {
			err = c.Err()
		}
		if err != nil {
			return err
		}
	}
	v, err := out.result()
	c.Push(v)
	return err
}

// packedNumber returns a number argument. Redis reports a missing argument as nil.
func packedNumber(c *lua.Call, arg int) float64 {
	if arg > c.Len() {
		c.ArgError(arg, "number expected, got nil")
		return 0
	}
	return c.Number(arg)
}

// packString appends size bytes of a string argument, or all of it if size is 0.
func packString(c *lua.Call, out *buffer, arg int, size uint64) error {
	if arg > c.Len() {
		return c.ArgError(arg, "string expected, got nil")
	}
	s := c.String(arg)
	if size == 0 {
		size = uint64(len(s))
	}
	if uint64(len(s)) < size {
		c.ArgError(arg+1, "string too short") // Redis's argument number is off by one
	}
	if err := c.Err(); err != nil {
		return err
	}
	if err := out.grow(int(size) + 1); err != nil { // plus a NUL
		return err
	}
	out.bytes = append(out.bytes, s[:size]...)
	return nil
}

func structUnpack(c *lua.Call) error {
	l := newLayout(c)
	data, pos := c.String(2), uint64(1)
	if !c.Arg(3).IsNil() {
		pos = uint64(toInt64(c.Number(3)))
	}
	if pos == 0 {
		c.ArgError(3, "offset must be 1 or greater")
	}
	if err := c.Err(); err != nil {
		return err
	}
	u := unpacker{layout: l, data: data, pos: pos - 1}
	for l.format != "" {
		if err := u.option(); err != nil {
			return err
		}
	}
	for _, v := range u.results {
		c.Push(v)
	}
	c.Push(lua.NumberOf(float64(int64(u.pos + 1))))
	return nil
}

// unpacker reads values from a string.
type unpacker struct {
	*layout
	data    string
	pos     uint64
	results []lua.Value
}

// fits returns an error if fewer than size bytes remain.
func (u *unpacker) fits(size uint64) error {
	if n := uint64(len(u.data)); size > n || u.pos > n-size {
		return u.call.ArgError(2, "data string too short")
	}
	return nil
}

func (u *unpacker) option() error {
	option, size, padding, err := u.next(u.pos)
	if err != nil {
		return err
	}
	u.pos += padding
	if err := u.fits(size); err != nil {
		return err
	}
	if u.call.Len()+len(u.results)+2 > stackSize {
		return u.call.Errorf("stack overflow (too many results)")
	}
	switch option {
	case 'x':
	case 'b', 'B', 'h', 'H', 'l', 'L', 'T', 'i', 'I':
		u.push(lua.NumberOf(u.integer(int(size), option >= 'a')))
	case 'f':
		u.push(lua.NumberOf(float64(math.Float32frombits(uint32(u.bits(4))))))
	case 'd':
		u.push(lua.NumberOf(math.Float64frombits(u.bits(8))))
	case 'c', 's':
		if size, err = u.length(option, size); err != nil {
			return err
		}
		v, err := substring(u.call.Meter, u.data, int(u.pos), int(u.pos+size))
		if err != nil {
			return err
		}
		u.push(v)
		if option == 's' {
			size++
		}
	default:
		return u.control(option)
	}
	u.pos += size
	return nil
}

func (u *unpacker) push(v lua.Value) { u.results = append(u.results, v) }

// bits reads an integer, keeping only its low 8 bytes.
func (u *unpacker) bits(size int) (n uint64) {
	for i := range size {
		if !u.big {
			i = size - 1 - i
		}
		n = n<<8 | uint64(u.data[u.pos:][i])
	}
	return n
}

// integer reads an integer as a number. For sizes above 8 bytes, the position of the sign bit wraps
// around, because x86 takes shift counts modulo 64.
func (u *unpacker) integer(size int, signed bool) float64 {
	n := u.bits(size)
	if !signed {
		return float64(n)
	}
	if mask := ^uint64(0) << ((size*8 - 1) & 63); n&mask != 0 {
		n |= mask
	}
	return float64(int64(n))
}

// length returns the length of a string field. "c0" uses the previous value as its length; "s" ends
// at a NUL.
func (u *unpacker) length(option byte, size uint64) (uint64, error) {
	if option == 's' {
		n := strings.IndexByte(u.data[u.pos:], 0)
		if n < 0 {
			return 0, u.call.Errorf("unfinished string in data")
		}
		return uint64(n), u.call.Step(n / 64)
	}
	if size > 0 {
		return size, nil
	}
	last := len(u.results) - 1
	if last >= 0 {
		if n, ok := u.call.Convert(u.results[last]); ok {
			size = toUint64(n)
			u.results = u.results[:last]
			return size, u.fits(size)
		}
	}
	return 0, u.call.Errorf("format 'c0' needs a previous size")
}

func structSize(c *lua.Call) error {
	l, pos := newLayout(c), uint64(0)
	if err := c.Err(); err != nil {
		return err
	}
	for l.format != "" {
		option, size, padding, err := l.next(pos)
		if err != nil {
			return err
		}
		switch {
		case option == 's':
			return c.ArgError(1, "option 's' has no fixed size")
		case option == 'c' && size == 0:
			return c.ArgError(1, "option 'c0' has no fixed size")
		case !isAlphanumeric(option):
			if err := l.control(option); err != nil {
				return err
			}
		}
		pos += padding + size
	}
	c.Push(lua.NumberOf(float64(pos)))
	return nil
}
