package stdlib

import (
	"math"

	"github.com/raftkv/raftkv/fsm/lua"
)

func msgpackUnpack(c *lua.Call) error { return unpackUpTo(c, 0, 0) }

func msgpackUnpackOne(c *lua.Call) error { return unpackUpTo(c, 1, optionalInt64(c, 2)) }

func msgpackUnpackLimit(c *lua.Call) error {
	limit := toInt64(c.Number(2))
	return unpackUpTo(c, limit, optionalInt64(c, 3))
}

// optionalInt64 returns argument i as an integer, or 0 if it is nil.
func optionalInt64(c *lua.Call, i int) int64 {
	if c.Arg(i).IsNil() {
		return 0
	}
	return toInt64(c.Number(i))
}

// unpackUpTo unpacks at most limit values starting at offset. Before the values, it pushes the
// offset of the next value, or -1 at the end of the input. If limit and offset are both 0, it
// pushes all values and no offset.
func unpackUpTo(c *lua.Call, limit, offset int64) error {
	if err := c.Err(); err != nil {
		return err
	}
	data := c.String(1)
	if err := c.Err(); err != nil {
		return err
	}
	if offset < 0 || limit < 0 {
		return c.Errorf("Invalid request to unpack with offset of %d and limit of %d.", int32(offset), int32(len(data)))
	}
	if offset > int64(len(data)) {
		return c.Errorf("Start offset %d greater than input length %d.", int32(offset), int32(len(data)))
	}
	all := limit == 0 && offset == 0
	u := msgUnpacker{call: c, data: data, at: int(offset), stack: 1}
	if all {
		limit, u.stack = math.MaxInt32, c.Len()
	}
	var values []lua.Value
	for ; limit > 0 && u.at < len(data); limit-- {
		v, err := u.value()
		if err != nil {
			return err
		}
		values = append(values, v)
		u.stack++
	}
	if !all {
		if err := u.needStack("in function mp_unpack_full"); err != nil {
			return err
		}
		next := -1
		if u.at < len(data) {
			next = u.at
		}
		c.Push(lua.NumberOf(float64(next)))
	}
	for _, v := range values {
		c.Push(v)
	}
	return nil
}

// msgUnpacker reads values from MessagePack.
type msgUnpacker struct {
	call  *lua.Call
	data  string
	at    int
	stack int // depth that Redis's Lua stack would have
}

func (u *msgUnpacker) needStack(why string) error {
	if u.stack+1 > stackSize {
		return u.call.Errorf("stack overflow (%s)", why)
	}
	return nil
}

// take advances past n bytes.
func (u *msgUnpacker) take(n uint64) error {
	if uint64(len(u.data)-u.at) < n {
		return u.call.Errorf("Missing bytes in input.")
	}
	u.at += int(n)
	return nil
}

// uint reads a big-endian integer of up to 8 bytes.
func (u *msgUnpacker) uint(size int) (uint64, error) {
	if err := u.take(uint64(size)); err != nil {
		return 0, err
	}
	n := uint64(0)
	for _, b := range []byte(u.data[u.at-size : u.at]) {
		n = n<<8 | uint64(b)
	}
	return n, nil
}

func (u *msgUnpacker) value() (lua.Value, error) {
	code, err := u.uint(1)
	if err != nil {
		return lua.Value{}, err
	}
	if err := u.needStack("too many return values at once; use unpack_one or unpack_limit instead."); err != nil {
		return lua.Value{}, err
	}
	if err := u.call.Step(5); err != nil {
		return lua.Value{}, err
	}
	switch {
	case code < 0x80 || code >= 0xe0:
		return lua.NumberOf(float64(int8(code))), nil
	case code < 0x90:
		return u.table(code&15, true)
	case code < 0xa0:
		return u.table(code&15, false)
	case code < 0xc0:
		return u.string(code & 31)
	}
	switch code {
	case 0xc0:
		return lua.Value{}, nil
	case 0xc2, 0xc3:
		return lua.BooleanOf(code == 0xc3), nil
	case 0xca, 0xcb, 0xcc, 0xcd, 0xce, 0xcf, 0xd0, 0xd1, 0xd2, 0xd3:
		return u.number(code)
	case 0xd9, 0xda, 0xdb, 0xdc, 0xdd, 0xde, 0xdf:
		return u.sized(code)
	}
	return lua.Value{}, u.call.Errorf("Bad data format in input.")
}

// number reads the number that follows code.
func (u *msgUnpacker) number(code uint64) (lua.Value, error) {
	size := 4 << (code & 1) // float size
	if code >= 0xcc {
		size = 1 << (code & 3)
	}
	i, err := u.uint(size)
	n := float64(int64(i)) // Redis treats even uint64 as signed
	switch code {
	case 0xca:
		n = float64(math.Float32frombits(uint32(i)))
	case 0xcb:
		n = math.Float64frombits(i)
	case 0xd0:
		n = float64(int8(i))
	case 0xd1:
		n = float64(int16(i))
	case 0xd2:
		n = float64(int32(i))
	}
	return lua.NumberOf(n), err
}

// sized reads a length-prefixed string, array or map.
func (u *msgUnpacker) sized(code uint64) (lua.Value, error) {
	size := 2
	switch code {
	case 0xd9:
		size = 1
	case 0xdb, 0xdd, 0xdf:
		size = 4
	}
	n, err := u.uint(size)
	switch {
	case err != nil:
		return lua.Value{}, err
	case code <= 0xdb:
		return u.string(n)
	}
	return u.table(n, code >= 0xde)
}

func (u *msgUnpacker) string(n uint64) (lua.Value, error) {
	if err := u.take(n); err != nil {
		return lua.Value{}, err
	}
	return substring(u.call.Meter, u.data, u.at-int(n), u.at)
}

// table reads n values, or n key-value pairs if keys is set.
func (u *msgUnpacker) table(n uint64, keys bool) (lua.Value, error) {
	t := lua.NewTable(u.call.Meter, 0, 0)
	u.stack++
	defer func() { u.stack-- }()
	if !keys {
		if err := u.needStack("in function mp_decode_to_lua_array"); err != nil {
			return lua.Value{}, err
		}
	}
	for i := range n {
		key, err := lua.NumberOf(float64(i+1)), error(nil)
		if keys {
			key, err = u.value()
		}
		if err != nil {
			return lua.Value{}, err
		}
		u.stack++
		v, err := u.value()
		u.stack--
		if err != nil {
			return lua.Value{}, err
		}
		if key.IsNil() {
			return lua.Value{}, u.call.Fail("table index is nil")
		}
		if k, _ := key.Number(); k != k {
			return lua.Value{}, u.call.Fail("table index is NaN")
		}
		t.Set(key, v)
	}
	return lua.TableOf(t), u.call.Step(10)
}
