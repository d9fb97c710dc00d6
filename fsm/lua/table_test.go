package lua

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/support/realredis"
)

// recordTables is the socket of a Redis 7.2 from which to record table order into testdata:
//
//	redis-server --port 0 --unixsocket /tmp/redis.sock &
//	go test ./fsm/lua -run TestTableOrder -record-tables /tmp/redis.sock
var recordTables = flag.String("record-tables", "", "record the order of tables from the Redis at this socket")

// orderScript modifies a table like replayTable and returns its length and keys. It stops the
// collector, which would change the order unpredictably.
const orderScript = `collectgarbage("stop")
local t = {}
for op, key in string.gmatch(ARGV[1], "(%a)(%S*)") do
  local value = 1
  if op == string.upper(op) then value = nil end
  op = string.lower(op)
  if op == "n" then key = tonumber(key) elseif op == "b" then key = key == "t" end
  t[key] = value
end
local result = {tostring(#t)}
for key in pairs(t) do result[#result + 1] = tostring(key) end
collectgarbage("restart")
return table.concat(result, " ")`

func newMeter() *Meter { return &Meter{steps: 1 << 40, bytes: 1 << 40} }

// replayTable applies changes such as n5 (t[5] = 1), N5 (t[5] = nil), sfoo and bt (t[true] = 1).
func replayTable(changes string) string {
	t := NewTable(newMeter(), 0, 0)
	for c := range strings.FieldsSeq(changes) {
		value := NumberOf(1)
		if c[0] < 'a' {
			value = Value{}
		}
		switch c[0] | 0x20 {
		case 'n':
			n, _ := strconv.ParseFloat(c[1:], 64)
			t.Set(NumberOf(n), value)
		case 's':
			t.Set(StringOf(c[1:]), value)
		case 'b':
			t.Set(BooleanOf(c[1:] == "t"), value)
		}
	}
	result := []string{strconv.Itoa(t.Len())}
	for key, _, _ := t.Next(Value{}); !key.IsNil(); key, _, _ = t.Next(key) {
		result = append(result, keyText(key))
	}
	return strings.Join(result, " ")
}

func keyText(key Value) string {
	if n, ok := key.Number(); ok {
		return fmt.Sprintf("%.14g", n)
	}
	if s, ok := key.Text(); ok {
		return s
	}
	return strconv.FormatBool(key.Truth())
}

// randomChanges mixes small integers, powers of two, fractions, strings and booleans.
func randomChanges(r *rand.Rand) string {
	var b strings.Builder
	span := 1 + r.IntN(60)
	for range r.IntN(150) {
		op := "nnnnnNNNsssSSbB"[r.IntN(15)]
		b.WriteByte(op)
		switch kind := r.IntN(12); {
		case op|0x20 == 's':
			fmt.Fprint(&b, "k", r.IntN(span))
		case op|0x20 == 'b':
			b.WriteByte("tf"[r.IntN(2)])
		case kind == 0:
			fmt.Fprintf(&b, "%.6g", r.NormFloat64()*100)
		case kind == 1:
			fmt.Fprint(&b, 1<<r.IntN(34))
		default:
			fmt.Fprint(&b, r.IntN(span))
		}
		b.WriteByte(' ')
	}
	return b.String()
}

func recordOrder(t *testing.T, file string) {
	redis, err := (&realredis.Server{Socket: *recordTables}).Dial()
	if err != nil {
		t.Fatal(err)
	}
	defer redis.Close()
	var b strings.Builder
	for seed := range uint64(200) {
		changes := randomChanges(rand.New(rand.NewPCG(seed, 0)))
		reply, err := redis.Do([][]byte{[]byte("EVAL"), []byte(orderScript), []byte("0"), []byte(changes)})
		if err != nil || reply[0] != '$' {
			t.Fatalf("%s %v", reply, err)
		}
		fmt.Fprintf(&b, "%s\n%s\n", changes, strings.Split(string(reply), "\r\n")[1])
	}
	if err := os.WriteFile(file, []byte(b.String()), 0o644); err != nil {
		t.Fatal(err)
	}
}

func TestTableOrder(t *testing.T) {
	const file = "testdata/tables.txt"
	if *recordTables != "" {
		recordOrder(t, file)
	}
	data, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	lines := strings.Split(strings.TrimSuffix(string(data), "\n"), "\n")
	if len(lines) < 400 {
		t.Fatal("only", len(lines), "lines")
	}
	for i := 0; i+1 < len(lines); i += 2 {
		if got := replayTable(lines[i]); got != lines[i+1] {
			t.Errorf("%s\n got %s\nwant %s", lines[i], got, lines[i+1])
		}
	}
}

// FuzzTable compares a table with a map.
func FuzzTable(f *testing.F) {
	f.Add([]byte("\x01\x05\x02\x05\x03\x05\x04\x05\x02\x00"))
	f.Add([]byte("\x81\x05\x42\x05\xc3\x05\x81\x00\xff\x05"))
	f.Fuzz(func(t *testing.T, data []byte) {
		table, model := NewTable(newMeter(), int(uint(len(data))%5), len(data)%3), map[string]Value{}
		for ; len(data) >= 2; data = data[2:] {
			var key Value
			switch n := int(data[0] & 0x3f); data[0] >> 6 {
			case 0, 1:
				key = NumberOf(float64(n))
			case 2:
				key = StringOf(strconv.Itoa(n) + "s")
			case 3:
				key = NumberOf(float64(n-20) / 4)
			}
			value := Value{}
			if data[1] > 2 {
				value = NumberOf(float64(data[1]))
			}
			table.Set(key, value)
			model[keyText(key)] = value
			if got := table.Get(key); !got.Equal(value) {
				t.Fatalf("%v: got %v, want %v", key, got, value)
			}
			if n := table.Len(); n > 0 && table.GetInt(n).IsNil() || !table.GetInt(n+1).IsNil() {
				t.Fatalf("%d is not a border", n)
			}
		}
		found := 0
		for key, value, position := table.Walk(0); !key.IsNil(); key, value, position = table.Walk(position) {
			if found++; !model[keyText(key)].Equal(value) {
				t.Fatalf("%v = %v, want %v", key, value, model[keyText(key)])
			}
			delete(model, keyText(key))
			table.Set(key, Value{}) // allowed during iteration
		}
		for key, value := range model {
			if !value.IsNil() {
				t.Fatalf("Walk left out %s = %v", key, value)
			}
		}
	})
}

func TestTableNext(t *testing.T) {
	table := NewTable(newMeter(), 0, 0)
	if key, _, ok := table.Next(Value{}); !ok || !key.IsNil() {
		t.Error("an empty table has a key")
	}
	table.SetString("a", True)
	if _, _, ok := table.Next(StringOf("b")); ok {
		t.Error("Next accepted a key that was never in the table")
	}
	table.SetString("a", Value{})
	if key, _, ok := table.Next(StringOf("a")); !ok || !key.IsNil() {
		t.Error("a removed key is not found")
	}
}

func TestLookupsDoNotAllocate(t *testing.T) {
	table := NewTable(newMeter(), 0, 0)
	name, other := StringOf("name"), StringOf("other")
	table.Set(name, True)
	table.SetInt(1, True)
	table.SetInt(-5, True)
	if n := testing.AllocsPerRun(100, func() {
		table.Get(name)
		table.Get(other)
		table.GetString("name")
		table.GetInt(1)
		table.GetInt(-5)
		table.SetString("name", False)
	}); n > 0 {
		t.Error(n, "allocations")
	}
}

func TestTableMemoryIsCharged(t *testing.T) {
	m := &Meter{steps: 1 << 40, bytes: 10_000}
	table := NewTable(m, 0, 0)
	n := 0
	for ; m.Step(1) == nil && n < 10_000; n++ {
		table.SetInt(n+1, True)
	}
	if n != 257 { // arrays of 4, 8 … 256 values total 8 kB, and the next doubles that
		t.Error("the limit came after", n, "values")
	}
	if big := NewTable(m, 1<<40, 0); big.size() > 200 {
		t.Error("a table got more than the limit")
	}
}

// TestCollidingKeysAreCharged looks up keys that all share one chain.
func TestCollidingKeysAreCharged(t *testing.T) {
	m := newMeter()
	table := NewTable(m, 0, 1024)
	for i := range 1000 {
		table.SetString("key:"+strconv.Itoa(i), True)
	}
	chained := NewTable(m, 0, 1024)
	for i := range 1000 {
		chained.Set(NumberOf(float64(uint64(1023*i)<<21)), True)
	}
	cost := func(table *Table) int64 {
		before := m.steps
		for key, _, position := table.Walk(0); !key.IsNil(); key, _, position = table.Walk(position) {
			table.Get(key)
		}
		return before - m.steps
	}
	if usual, long := cost(table), cost(chained); usual > 1000 || long < 10_000 {
		t.Errorf("ordinary keys cost %d steps, colliding keys %d", usual, long)
	}
}

func TestSetList(t *testing.T) {
	table := NewTable(newMeter(), 0, 1)
	table.SetString("x", True)
	table.SetInt(2, True) // moves to the array with the others
	table.setList(1, []Value{False, False, False})
	table.setList(4, []Value{False})
	if n := table.Len(); n != 4 || len(table.array) != 4 || table.GetInt(2).Truth() || !table.GetString("x").Truth() {
		t.Error(n, table.array, table.nodes)
	}
}

// TestWalkIsCharged finds the first key of a large, mostly empty table.
func TestWalkIsCharged(t *testing.T) {
	m := newMeter()
	table := NewTable(m, 10_000, 0)
	before := m.steps
	table.Next(Value{})
	if paid := before - m.steps; paid < 1000 {
		t.Error("only", paid, "steps")
	}
}

func BenchmarkTable(b *testing.B) {
	m := newMeter()
	fields := NewTable(m, 0, 0)
	names := []Value{}
	for _, s := range []string{"id", "name", "data", "opts", "timestamp", "delay", "priority", "attempts"} {
		names = append(names, Constant(s))
		fields.Set(names[len(names)-1], True)
	}
	array := NewTable(m, 0, 0)
	for i := range 1000 {
		array.SetInt(i+1, True)
	}
	b.Run("field", func(b *testing.B) {
		for i := range b.N {
			fields.Get(names[i&7])
		}
	})
	b.Run("index", func(b *testing.B) {
		for i := range b.N {
			array.Get(NumberOf(float64(i&511 + 1)))
		}
	})
	b.Run("next", func(b *testing.B) {
		key := Value{}
		for range b.N {
			key, _, _ = fields.Next(key)
		}
	})
	b.Run("append100", func(b *testing.B) {
		b.ReportAllocs()
		for range b.N {
			t := NewTable(m, 0, 0)
			for i := range 100 {
				t.SetInt(i+1, True)
			}
		}
	})
	b.Run("fields8", func(b *testing.B) {
		b.ReportAllocs()
		for range b.N {
			t := NewTable(m, 0, 0)
			for _, name := range names {
				t.Set(name, True)
			}
		}
	})
}
