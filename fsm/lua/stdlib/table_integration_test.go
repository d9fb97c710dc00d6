//go:build integration

package stdlib

import (
	"fmt"
	"math"
	"math/rand/v2"
	"regexp"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/lua"
	"github.com/raftkv/raftkv/tests/support/realredis"
)

// sortScript sorts with a possibly inconsistent comparator and records the comparisons.
const sortScript = `local seen, list, kind = {}, {}, ARGV[1]
for i = 2, #ARGV do list[i - 1] = tonumber(ARGV[i]) end
local function order(a, b)
  seen[#seen + 1] = tostring(a) .. ":" .. tostring(b)
  if #seen > 3000 then error("enough", 0) end
  if kind == "less" then return a < b
  elseif kind == "greater" then return a > b
  elseif kind == "atmost" then return a <= b
  elseif kind == "always" then return true
  elseif kind == "never" then return false
  elseif kind == "odd" then return (a + b) % 2 == 1
  elseif kind == "bynumber" then return #seen % 3 == 0
  end
end
local ok, err = pcall(table.sort, list, kind ~= "none" and order or nil)
for i = 1, #list do seen[#seen + 1] = tostring(list[i]) end
seen[#seen + 1] = tostring(err)
return table.concat(seen, " ")`

func sortHere(kind string, numbers []int) string {
	m := newMeter()
	list := lua.NewTable(m, 0, 0)
	for i, n := range numbers {
		list.SetInt(i+1, lua.NumberOf(float64(n)))
	}
	var seen []string
	order := lua.NewFunction("order", func(c *lua.Call) error {
		show := func(v lua.Value) string {
			if s, ok := v.ToString(); ok {
				return s
			}
			return "nil"
		}
		seen = append(seen, show(c.Arg(1))+":"+show(c.Arg(2)))
		if len(seen) > 3000 {
			return fmt.Errorf("enough")
		}
		a, isA := c.Arg(1).Number()
		b, isB := c.Arg(2).Number()
		if kind == "odd" && !(isA && isB) {
			return fmt.Errorf("arithmetic")
		}
		if !(isA && isB) && (kind == "less" || kind == "greater" || kind == "atmost") {
			return fmt.Errorf("compare")
		}
		c.Push(lua.BooleanOf(map[string]bool{
			"less": a < b, "greater": a > b, "atmost": a <= b, "always": true, "odd": math.Mod(math.Mod(a+b, 2)+2, 2) == 1, "bynumber": len(seen)%3 == 0,
		}[kind]))
		return nil
	})
	if kind == "none" {
		order = lua.Value{}
	}
	_, err := lua.Invoke(m, Table(m).GetString("sort").Function(), lua.TableOf(list), order)
	for i := range list.Len() {
		s, _ := list.GetInt(i + 1).ToString()
		seen = append(seen, s)
	}
	if err == nil {
		return strings.Join(append(seen, "nil"), " ")
	}
	return strings.Join(append(seen, err.Error()), " ")
}

func TestSortAsRedis(t *testing.T) {
	redis := realredis.Followed.Run(t).Client(t)
	for seed := range uint64(500) {
		r := rand.New(rand.NewPCG(seed, 0))
		kind := pick(r, "none", "less", "greater", "atmost", "always", "never", "odd", "bynumber")
		numbers := make([]int, r.IntN(pick(r, 4, 10, 60)))
		command := [][]byte{[]byte("EVAL"), []byte(sortScript), []byte("0"), []byte(kind)}
		for i := range numbers {
			numbers[i] = r.IntN(20)
			command = append(command, fmt.Append(nil, numbers[i]))
		}
		reply, err := redis.Do(command)
		if err != nil {
			t.Fatal(err)
		}
		_, want, _ := strings.Cut(strings.TrimSuffix(string(reply), "\r\n"), "\r\n")
		for _, text := range []string{"arithmetic", "compare"} { // the rest of these messages comes from the interpreter
			if i := strings.Index(want, "user_script:"); i >= 0 && strings.Contains(want[i:], text) {
				want = want[:i] + text
			}
		}
		if got := sortHere(kind, numbers); got != want {
			t.Errorf("%s %v\n got %s\nwant %s", kind, numbers, got, want)
		}
	}
}

// argument matches the function name in an error, which depends on the call site.
var argument = regexp.MustCompile(`to '\w+' \(`)

// changeScript applies a sequence of table library calls to one table.
const changeScript = `collectgarbage("stop")
local list, seen, i = {10, 20, 30, x = 1, [7] = 70}, {}, 1
while i < #ARGV do
  local n, args = tonumber(ARGV[i + 1]), {}
  for a = 1, n do args[a] = tonumber(ARGV[i + 1 + a]) or ARGV[i + 1 + a] end
  local ok, result = pcall(function() return table[ARGV[i]](list, unpack(args, 1, n)) end)
  seen[#seen + 1] = tostring(result)
  i = i + 2 + n
end
for key, value in pairs(list) do seen[#seen + 1] = tostring(key) .. "=" .. tostring(value) end
collectgarbage("restart")
return table.concat(seen, "|")`

func text(v lua.Value) string {
	if s, ok := v.ToString(); ok {
		return s
	}
	return "nil"
}

func TestTableChangesAsRedis(t *testing.T) {
	redis := realredis.Followed.Run(t).Client(t)
	for seed := range uint64(500) {
		r := rand.New(rand.NewPCG(seed, 0))
		m := newMeter()
		library, list := Table(m), lua.NewTable(m, 3, 2)
		for i := range 3 {
			list.SetInt(i+1, lua.NumberOf(float64(10*i+10)))
		}
		list.SetString("x", lua.NumberOf(1))
		list.SetInt(7, lua.NumberOf(70))
		var seen []string
		command := [][]byte{[]byte("EVAL"), []byte(changeScript), []byte("0")}
		for range r.IntN(40) {
			name := pick(r, "insert", "insert", "insert", "remove", "remove", "concat", "getn", "maxn", "setn")
			args := []lua.Value{lua.TableOf(list)}
			for range r.IntN(4) {
				args = append(args, pick(r, lua.NumberOf(float64(r.IntN(12)-2)), lua.NumberOf(float64(r.IntN(40))), lua.StringOf("t"), lua.NumberOf(2.5)))
			}
			command = append(command, []byte(name), fmt.Append(nil, len(args)-1))
			for _, a := range args[1:] {
				command = append(command, []byte(text(a)))
			}
			results, err := lua.Invoke(m, library.GetString(name).Function(), args...)
			switch {
			case err != nil:
				seen = append(seen, err.Error())
			case len(results) == 0:
				seen = append(seen, "nil")
			default:
				seen = append(seen, text(results[0]))
			}
		}
		for key, value, position := list.Walk(0); !key.IsNil(); key, value, position = list.Walk(position) {
			seen = append(seen, text(key)+"="+text(value))
		}
		reply, err := redis.Do(command)
		if err != nil {
			t.Fatal(err)
		}
		_, want, _ := strings.Cut(strings.TrimSuffix(string(reply), "\r\n"), "\r\n")
		want = argument.ReplaceAllString(strings.ReplaceAll(want, "user_script:6: ", ""), "to '?' (")
		if got := argument.ReplaceAllString(strings.Join(seen, "|"), "to '?' ("); got != want {
			t.Errorf("%s\n got %s\nwant %s", command[3:], got, want)
		}
	}
}

func pick[T any](r *rand.Rand, from ...T) T { return from[r.IntN(len(from))] }

func randomText(r *rand.Rand) string {
	var b strings.Builder
	for range r.IntN(pick(r, 4, 12, 40)) {
		b.WriteString(pick(r, "a", "b", "c", "ab", "x", "1", "42", " ", "\n", "A", "Z", "%", "(", ")", "[", "]", ".", ",", "-", "\x00", "é", "\"", "\\", "\r", "foo", "=", ":"))
	}
	return b.String()
}
