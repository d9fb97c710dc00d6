package stdlib

import (
	"errors"
	"math"
	"runtime/metrics"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/lua"
)

// bench calls library functions, each with a new Meter.
type bench struct {
	t      *testing.T
	memory int
}

// call calls a library function and checks that it stays within its memory limit. ok is false on
// error.
func (b bench) call(library func(*lua.Meter) *lua.Table, name string, args ...lua.Value) (results []lua.Value, ok bool) {
	b.t.Helper()
	s := lua.NewState(lua.Limits{Steps: 1 << 30, Memory: b.memory})
	f := library(s.Meter).GetString(name)
	before := heapAllocated()
	results, err := s.Call(f, args...)
	if took := heapAllocated() - before; took > 2*b.memory {
		b.t.Errorf("%s took %d bytes of memory, and may take %d (%v)", name, took, b.memory, err)
	}
	return results, err == nil
}

// heapAllocated returns the total bytes allocated by the process.
func heapAllocated() int {
	sample := []metrics.Sample{{Name: "/gc/heap/allocs:bytes"}}
	metrics.Read(sample)
	return int(sample[0].Value.Uint64())
}

// equal reports whether two values are deeply equal, with relative tolerance inexact for numbers.
func equal(a, b lua.Value, inexact float64) bool {
	x, y := a.Table(), b.Table()
	if x == nil || y == nil {
		i, isNumber := a.Number()
		j, areNumbers := b.Number()
		if isNumber && areNumbers {
			return i == j || math.Abs(i-j) <= inexact*math.Abs(i) || i != i && j != j
		}
		return a.Equal(b)
	}
	n := 0
	for k, v, _ := x.Next(lua.Value{}); !k.IsNil(); k, v, _ = x.Next(k) {
		if !equal(v, y.Get(k), inexact) {
			return false
		}
		n++
	}
	for k, _, _ := y.Next(lua.Value{}); !k.IsNil(); k, _, _ = y.Next(k) {
		n--
	}
	return n == 0
}

// depth returns the nesting depth of v. plain is false if a key is neither a string nor a number,
// since a copy would not match it.
func depth(v lua.Value) (levels int, plain bool) {
	t := v.Table()
	if t == nil {
		return 0, true
	}
	plain = true
	for k, e, _ := t.Next(lua.Value{}); !k.IsNil(); k, e, _ = t.Next(k) {
		below, isPlain := depth(e)
		plain = plain && isPlain && (k.Kind() == lua.Number || k.Kind() == lua.String)
		levels = max(levels, below)
	}
	return levels + 1, plain
}

// FuzzJSON checks that any decoded value survives a round trip.
func FuzzJSON(f *testing.F) {
	for _, s := range []string{
		`{"a":[1,-2.5e3,null,true],"b":{"c":"\u00e9\ud83d\ude00\n"}}`, `[[[[{}]]]]`, `[1e400,nan,0x1.8p3,"\ud800"]`, "[1]\x00", `"\`,
		`{"a":1,"a":2`, `"\n\t"`, `{"1":1,"100":2}`, `[0.1,-0,12345678901234567890]`,
	} {
		f.Add([]byte(s))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		b := bench{t, 1 << 20}
		first, ok := b.call(JSON, "decode", lua.StringOf(string(text)))
		if !ok {
			return
		}
		encoded, ok := b.call(JSON, "encode", first[0])
		if !ok {
			return // infinity cannot be encoded; sparse arrays cannot occur, since JSON keys are strings
		}
		again, ok := b.call(JSON, "decode", encoded[0])
		if !ok || !equal(first[0], again[0], 1e-13) {
			s, _ := encoded[0].Text()
			t.Errorf("%q became %q", text, s)
		}
	})
}

// FuzzMessagePack is FuzzJSON for MessagePack.
func FuzzMessagePack(f *testing.F) {
	for _, s := range []string{
		"\x93\x01\xa1a\xc0", "\x82\xa1a\x01\x02\x91\xc3", "\xdd\xff\xff\xff\xff\x01", "\xdf\xff\xff\xff\xff", "\xdb\xff\xff\xff\xffa", "\xcb\x3f\xb9\x99\x99\x99\x99\x99\x9a",
		"\xcf\xff\xff\xff\xff\xff\xff\xff\xff", "\x81\xc0\x01", "\x81\x90\x01",
	} {
		f.Add([]byte(s))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		b := bench{t, 1 << 20}
		first, ok := b.call(MessagePack, "unpack", lua.StringOf(string(data)))
		if !ok || len(first) == 0 || len(first) > 1000 {
			return
		}
		for _, v := range first {
			if levels, plain := depth(v); levels > msgpackDepth || !plain {
				return
			}
		}
		packed, ok := b.call(MessagePack, "pack", first...)
		if !ok {
			return
		}
		again, ok := b.call(MessagePack, "unpack", packed[0])
		if !ok || len(again) != len(first) {
			t.Fatalf("%q: %d values became %d", data, len(first), len(again))
		}
		for i := range first {
			if !equal(first[i], again[i], 0) {
				s, _ := packed[0].Text()
				t.Errorf("%q became %q", data, s)
			}
		}
	})
}

// FuzzStruct checks that values unpacked with a lossless format survive a round trip.
func FuzzStruct(f *testing.F) {
	f.Add("!8bhild>BHIL", []byte("0123456789012345678901234567890123456789012345678901234567890123456789"))
	f.Add("bc0 i3 s", []byte("\x02abcdefgh\x00"))
	f.Add("c2147483647 i32 !3 z", []byte("abc"))
	f.Fuzz(func(t *testing.T, format string, data []byte) {
		b := bench{t, 1 << 20}
		b.call(Struct, "size", lua.StringOf(format))
		first, ok := b.call(Struct, "unpack", lua.StringOf(format), lua.StringOf(string(data)))
		if !ok || strings.ContainsAny(format, "0") || strings.ContainsAny(format, "iI") && strings.ContainsAny(format, "123456789") {
			return // lossy: a length is not returned, or an integer exceeds 8 bytes
		}
		values := first[:len(first)-1] // drop the position
		for _, v := range values {
			if n, ok := v.Number(); ok && math.Abs(n) >= 1<<53 && strings.ContainsAny(format, "lLT") {
				return
			}
		}
		packed, ok := b.call(Struct, "pack", append([]lua.Value{lua.StringOf(format)}, values...)...)
		if !ok {
			t.Fatalf("%q does not pack what it unpacks of %q", format, data)
		}
		again, ok := b.call(Struct, "unpack", lua.StringOf(format), packed[0])
		if !ok || len(again) != len(first) {
			t.Fatalf("%q does not unpack what it packs of %q", format, data)
		}
		for i := range values {
			if !equal(first[i], again[i], 0) {
				t.Errorf("%q of %q: value %d differs", format, data, i+1)
			}
		}
	})
}

// TestGreedyInput checks that a tiny input cannot allocate gigabytes before hitting a limit.
func TestGreedyInput(t *testing.T) {
	b := bench{t, 16 << 20}
	sparse := lua.NewTable(lua.NewState(lua.Limits{Steps: 1000, Memory: 1 << 20}).Meter, 0, 0)
	sparse.SetInt(1<<31-1, lua.True)
	m := lua.NewState(lua.Limits{Steps: 1 << 30, Memory: 16 << 20}).Meter
	json := JSON(m)
	for _, args := range [][]lua.Value{{lua.False, lua.NumberOf(0)}, {lua.TableOf(sparse)}} {
		name := "encode_sparse_array"
		if len(args) == 1 {
			name = "encode"
		}
		if _, err := lua.Invoke(m, json.GetString(name).Function(), args...); len(args) == 1 && !errors.As(err, new(lua.LimitError)) {
			t.Errorf("2 billion nulls: %v", err)
		}
	}
	b.call(JSON, "decode", lua.StringOf("["+strings.Repeat("[],", 8<<20)))
	b.call(JSON, "decode", lua.StringOf("["+strings.Repeat(`"",`, 8<<20)))
	b.call(JSON, "decode", lua.StringOf("["+strings.Repeat(`"\n",`, 8<<20)))
	b.call(MessagePack, "unpack", lua.StringOf("\xdd\xff\xff\xff\xff"+strings.Repeat("\x90", 32<<20)))
	b.call(MessagePack, "unpack", lua.StringOf("\xdd\xff\xff\xff\xff"+strings.Repeat("\xa0", 32<<20)))
}

// TestSettingsEndWithTheRun checks that settings do not leak into the next run, since a node
// restored from a snapshot has the defaults.
func TestSettingsEndWithTheRun(t *testing.T) {
	for source, changes := range map[string]bool{
		"return cjson.encode_max_depth()":         false,
		"return cjson.encode_sparse_array()":      false,
		"return cjson.encode({1, 2})":             false,
		"cjson.encode_max_depth(5)":               true,
		"cjson.encode_invalid_numbers('null')":    true,
		"cjson.decode_invalid_numbers(false)":     true,
		"pcall(cjson.encode_sparse_array, 1, -1)": false,
		"cjson.encode_sparse_array(true)":         true,
	} {
		s := newScriptState()
		s.SetBaseline()
		p, err := lua.Compile("@user_script", []byte(source))
		if err != nil {
			t.Fatal(err)
		}
		if _, err := s.Run(p); err != nil || s.Changed() != changes {
			t.Errorf("%s: changed is %v (%v)", source, s.Changed(), err)
		}
	}
}
