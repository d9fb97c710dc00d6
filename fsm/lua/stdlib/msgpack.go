package stdlib

import (
	"encoding/binary"
	"math"

	"github.com/raftkv/raftkv/fsm/lua"
)

// MessagePack returns the cmsgpack library (lua-cmsgpack 0.4.0).
func MessagePack(m *lua.Meter) *lua.Table {
	t := library(m, 0, []function{
		{"pack", msgpackPack},
		{"unpack", msgpackUnpack},
		{"unpack_one", msgpackUnpackOne},
		{"unpack_limit", msgpackUnpackLimit},
	})
	t.SetString("_NAME", lua.StringOf("cmsgpack"))
	t.SetString("_VERSION", lua.StringOf("lua-cmsgpack 0.4.0"))
	t.SetString("_COPYRIGHT", lua.StringOf("Copyright (C) 2012, Salvatore Sanfilippo"))
	t.SetString("_DESCRIPTION", lua.StringOf("MessagePack C implementation for Lua"))
	return t
}

// msgpackDepth limits table nesting. Deeper tables are packed as nil.
const msgpackDepth = 16

func msgpackPack(c *lua.Call) error {
	if c.Len() == 0 {
		return c.ArgError(0, "MessagePack pack needs input.")
	}
	if 2*c.Len() > stackSize {
		return c.ArgError(0, "Too many arguments for MessagePack pack.")
	}
	p := packer{buffer{meter: c.Meter}}
	for i := 1; i <= c.Len(); i++ {
		if err := p.value(c.Arg(i), 0); err != nil {
			return err
		}
	}
	v, err := p.result()
	c.Push(v)
	return err
}

// packer writes values as MessagePack.
type packer struct{ buffer }

func (p *packer) value(v lua.Value, depth int) error {
	if err := p.grow(9); err != nil {
		return err
	}
	switch v.Kind() {
	case lua.Number:
		n, _ := v.Number()
		p.number(n)
		return nil
	case lua.String:
		s, _ := v.Text()
		p.size(len(s), stringSizes)
		return p.text(s)
	case lua.Boolean:
		if v.Truth() {
			p.bytes = append(p.bytes, 0xc3)
		} else {
			p.bytes = append(p.bytes, 0xc2)
		}
		return nil
	case lua.TableKind:
		if depth < msgpackDepth {
			return p.table(v.Table(), depth+1)
		}
	}
	p.bytes = append(p.bytes, 0xc0)
	return nil
}

// number writes n in the shortest lossless encoding, preferring integers.
func (p *packer) number(n float64) {
	i := toInt64(n)
	if float64(i) != n || n >= 1<<63 {
		if n == float64(float32(n)) {
			p.bytes = binary.BigEndian.AppendUint32(append(p.bytes, 0xca), math.Float32bits(float32(n)))
		} else {
			p.bytes = binary.BigEndian.AppendUint64(append(p.bytes, 0xcb), math.Float64bits(n))
		}
		return
	}
	switch {
	case -32 <= i && i <= math.MaxInt8:
		p.bytes = append(p.bytes, byte(i))
	case 0 <= i && i <= math.MaxUint8:
		p.bytes = append(p.bytes, 0xcc, byte(i))
	case 0 <= i && i <= math.MaxUint16:
		p.bytes = binary.BigEndian.AppendUint16(append(p.bytes, 0xcd), uint16(i))
	case 0 <= i && i <= math.MaxUint32:
		p.bytes = binary.BigEndian.AppendUint32(append(p.bytes, 0xce), uint32(i))
	case 0 <= i:
		p.bytes = binary.BigEndian.AppendUint64(append(p.bytes, 0xcf), uint64(i))
	case i >= math.MinInt8:
		p.bytes = append(p.bytes, 0xd0, byte(i))
	case i >= math.MinInt16:
		p.bytes = binary.BigEndian.AppendUint16(append(p.bytes, 0xd1), uint16(i))
	case i >= math.MinInt32:
		p.bytes = binary.BigEndian.AppendUint32(append(p.bytes, 0xd2), uint32(i))
	default:
		p.bytes = binary.BigEndian.AppendUint64(append(p.bytes, 0xd3), uint64(i))
	}
}

// sizeCodes holds the MessagePack format codes of one type, indexed by the width in bytes of the
// length field. A length below limit is embedded in the short code.
type sizeCodes struct {
	short, limit   byte
	one, two, four byte // codes for 1-, 2- and 4-byte lengths; 0 if the type has no such form
}

var (
	stringSizes = sizeCodes{short: 0xa0, limit: 32, one: 0xd9, two: 0xda, four: 0xdb}
	arraySizes  = sizeCodes{short: 0x90, limit: 16, two: 0xdc, four: 0xdd}
	mapSizes    = sizeCodes{short: 0x80, limit: 16, two: 0xde, four: 0xdf}
)

func (p *packer) size(n int, s sizeCodes) {
	switch {
	case n < int(s.limit):
		p.bytes = append(p.bytes, s.short|byte(n))
	case n <= math.MaxUint8 && s.one != 0:
		p.bytes = append(p.bytes, s.one, byte(n))
	case n <= math.MaxUint16:
		p.bytes = binary.BigEndian.AppendUint16(append(p.bytes, s.two), uint16(n))
	default:
		p.bytes = binary.BigEndian.AppendUint32(append(p.bytes, s.four), uint32(n))
	}
}

// table writes an array if the keys are 1 to n, and a map otherwise.
func (p *packer) table(t *lua.Table, depth int) error {
	n, isArray, err := p.count(t)
	if err != nil {
		return err
	}
	if isArray {
		p.size(n, arraySizes)
		for i := 1; i <= n; i++ {
			if err := p.value(t.GetInt(i), depth); err != nil {
				return err
			}
		}
		return nil
	}
	p.size(n, mapSizes)
	for k, v, _ := t.Next(lua.Value{}); !k.IsNil(); k, v, _ = t.Next(k) {
		if err := p.value(k, depth); err != nil {
			return err
		}
		if err := p.value(v, depth); err != nil {
			return err
		}
	}
	return nil
}

// count returns the number of keys in t and reports whether the keys are exactly the integers 1..n.
func (p *packer) count(t *lua.Table) (n int, isArray bool, err error) {
	highest := int32(0)
	isArray = true
	for k, _, _ := t.Next(lua.Value{}); !k.IsNil(); k, _, _ = t.Next(k) {
		if err := p.meter.Step(2); err != nil {
			return 0, false, err
		}
		n++
		i, isNumber := k.Number()
		if !isNumber || i <= 0 || float64(toInt32(i)) != i {
			isArray = false
			continue
		}
		highest = max(highest, int32(i))
	}
	return n, isArray && int(highest) == n, nil
}
