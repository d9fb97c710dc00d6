package stdlib

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/fsm/lua"
)

// JSON returns the cjson library (Lua CJSON 2.1.0). Its settings last until the end of the run.
func JSON(m *lua.Meter) *lua.Table { return jsonLibrary(m, false) }

// JSONWithArrays returns the cjson library of Redis 8.8, in which a metatable can mark a table as an array.
func JSONWithArrays(m *lua.Meter) *lua.Table { return jsonLibrary(m, true) }

// arrayMark is the metatable field that makes cjson encode a table as an array.
var arrayMark = lua.Constant("__is_cjson_array")

func jsonLibrary(m *lua.Meter, arrays bool) *lua.Table {
	s := &jsonSettings{
		sparseRatio: 2, sparseSafe: 10, encodeDepth: 1000, decodeDepth: 1000, precision: 14, keepBuffer: 1, decodeInvalid: 1, arrays: arrays,
	}
	functions := []function{
		{"encode", s.encode},
		{"decode", s.decode},
		{"encode_sparse_array", s.encodeSparseArray},
		{"encode_max_depth", s.number(boundedSetting{&s.encodeDepth, 1, math.MaxInt32})},
		{"decode_max_depth", s.number(boundedSetting{&s.decodeDepth, 1, math.MaxInt32})},
		{"encode_number_precision", s.number(boundedSetting{&s.precision, 1, 14})},
		{"encode_keep_buffer", s.choice(&s.keepBuffer, "off", "on")},
		{"encode_invalid_numbers", s.choice(&s.encodeInvalid, "off", "on", "null")},
		{"decode_invalid_numbers", s.choice(&s.decodeInvalid, "off", "on")},
		{"new", s.newJSON},
	}
	if arrays {
		functions = slices.Insert(functions, 2, function{"decode_array_with_array_mt", s.choice(&s.markArrays, "off", "on")})
	}
	t := library(m, 0, functions)
	t.SetString("null", lua.Null)
	t.SetString("_NAME", lua.StringOf("cjson"))
	t.SetString("_VERSION", lua.StringOf("2.1.0"))
	return t
}

// newJSON implements cjson.new, which returns a library with its own settings.
func (s *jsonSettings) newJSON(c *lua.Call) error {
	if err := c.Allocate(2048); err != nil {
		return err
	}
	c.Push(lua.TableOf(jsonLibrary(c.Meter, s.arrays)))
	return c.Step(100)
}

// jsonSettings holds the configurable options. Flags are 0 or 1, as in Redis.
type jsonSettings struct {
	convertSparse int32 // encode sparse arrays as objects instead of failing
	sparseRatio   int32 // an array is sparse above this many slots per value; 0 disables the check
	sparseSafe    int32 // arrays up to this length are never sparse
	encodeDepth   int32
	decodeDepth   int32
	precision     int32 // significant digits
	keepBuffer    int32 // no effect here
	encodeInvalid int32 // allow NaN and infinity; 2 encodes them as null
	decodeInvalid int32 // allow NaN, infinity, hexadecimal and other non-JSON numbers
	markArrays    int32 // give decoded arrays a metatable with arrayMark
	arrays        bool  // the encoder looks for arrayMark; fixed
}

func checkMaxArgs(c *lua.Call, limit int) error {
	if c.Len() > limit {
		return c.ArgError(limit+1, "found too many arguments")
	}
	return nil
}

// boundedSetting is an integer setting with an inclusive range.
type boundedSetting struct {
	value    *int32
	min, max int32
}

// number returns the accessor for an integer setting.
func (s *jsonSettings) number(setting boundedSetting) lua.Native {
	return func(c *lua.Call) error {
		if err := checkMaxArgs(c, 1); err != nil {
			return err
		}
		return s.setNumber(c, 1, setting)
	}
}

// setNumber updates a setting if the argument is present, and pushes its current value.
func (s *jsonSettings) setNumber(c *lua.Call, arg int, setting boundedSetting) error {
	if !c.Arg(arg).IsNil() {
		n := int32(toInt64(c.Number(arg)))
		if n < setting.min || n > setting.max {
			c.ArgError(1, fmt.Sprintf("expected integer between %d and %d", setting.min, setting.max))
		}
		if err := c.Err(); err != nil {
			return err
		}
		*setting.value = n
		c.MarkChanged()
	}
	c.Push(lua.NumberOf(float64(*setting.value)))
	return nil
}

// choice returns the accessor for an enumerated setting.
func (s *jsonSettings) choice(setting *int32, values ...string) lua.Native {
	return func(c *lua.Call) error {
		if err := checkMaxArgs(c, 1); err != nil {
			return err
		}
		return s.setChoice(c, setting, values)
	}
}

// setChoice is like setNumber for an enumerated setting. false and true select the first two
// values.
func (s *jsonSettings) setChoice(c *lua.Call, setting *int32, values []string) error {
	switch v := c.Arg(1); {
	case v.IsNil():
	case v.Kind() == lua.Boolean:
		*setting = 0
		if v.Truth() {
			*setting = 1
		}
		c.MarkChanged()
	default:
		name, _, _ := strings.Cut(c.String(1), "\x00")
		n := int32(slices.Index(values, name))
		if n < 0 {
			c.ArgError(1, "invalid option '"+name+"'")
		}
		if err := c.Err(); err != nil {
			return err
		}
		*setting = n
		c.MarkChanged()
	}
	if *setting > 1 {
		c.Push(lua.StringOf(values[*setting]))
	} else {
		c.Push(lua.BooleanOf(*setting == 1))
	}
	return nil
}

func (s *jsonSettings) encodeSparseArray(c *lua.Call) error {
	if err := checkMaxArgs(c, 3); err != nil {
		return err
	}
	if err := s.setChoice(c, &s.convertSparse, []string{"off", "on"}); err != nil {
		return err
	}
	if err := s.setNumber(c, 2, boundedSetting{&s.sparseRatio, 0, math.MaxInt32}); err != nil {
		return err
	}
	return s.setNumber(c, 3, boundedSetting{&s.sparseSafe, 0, math.MaxInt32})
}
