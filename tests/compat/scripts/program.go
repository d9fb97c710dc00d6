package scripts

import (
	"fmt"
	"math/rand/v2"
	"strings"

	"github.com/raftkv/raftkv/tests/support/gen"
)

// prelude defines how values are formatted. The output includes table iteration order.
const prelude = `local out = {}
local function show(v, deep)
  if type(v) == 'string' then return string.format('%q', v) end
  if type(v) ~= 'table' then return (type(v) == 'function' or type(v) == 'thread') and type(v) or tostring(v) end
  if (deep or 0) > 3 then return '{...}' end
  local parts = {}
  for key, value in next, v do parts[#parts + 1] = show(key, 9) .. '=' .. show(value, (deep or 0) + 1) end
  return '{' .. table.concat(parts, ',') .. '}' .. #v
end
local function str(v) return type(v) == 'table' and 'table' or tostring(v) end
-- a line's end in an error would end the reply, and C's functions may be off in the last digit
local function near(n) return tonumber(string.format('%.9g', n)) end
local function plain(v) return (string.gsub(str(v), '%c', '?')) end
local function key(v) return (type(v) == 'table' or type(v) == 'function') and type(v) or v end -- addresses have no order
local function put(...)
  for i = 1, select('#', ...) do out[#out + 1] = show((select(i, ...))) end
end`

// kind is the type that the generator expects a value to have.
type kind int

const (
	number kind = iota
	text
	boolean
	list     // a table with keys 1 to n
	record   // a table with string keys
	function // takes any arguments
	kinds
)

// generator generates one Lua program.
type generator struct {
	*rand.Rand
	commands *gen.Generator
	lines    program
	scope    []variable
	names    int
	depth    int // block nesting
	loops    int // enclosing loops
	inside   int // enclosing functions
	caught   int // enclosing pcalls
	frozen   int // if positive, tables must not be modified
	variadic bool
}

type variable struct {
	name string
	kind kind
}

// program is the lines of a script.
type program []string

// makeProgram returns program number n.
func makeProgram(seed, n uint64, commands *gen.Generator) program {
	m := &generator{Rand: rand.New(rand.NewPCG(seed, n)), commands: commands, variadic: true}
	if m.chance(12) {
		m.lines = program{"#!lua" + m.pick("", " flags=no-writes", " flags=allow-oom", " flags=no-writes,allow-stale", " flags=", " flag=x", " flags=x")}
	}
	m.lines = append(m.lines, strings.Split(prelude, "\n")...)
	if m.chance(8) {
		m.line("redis.setresp(%s)", m.pick("3", "3", "2"))
	}
	for range 2 + m.IntN(14) {
		m.statement()
	}
	m.line("return %s", m.result())
	return m.lines
}

// result returns the program's return expression: usually its output and a value for RESP
// conversion.
func (m *generator) result() string {
	switch m.IntN(8) {
	case 0:
		return m.any()
	case 1:
		return fmt.Sprintf("{%s = %s}", m.pick("ok", "err", "double", "map", "set", "big_number", "format"), m.any())
	case 2:
		return "{table.concat(out, ' '), " + m.any() + ", " + m.any() + "}"
	}
	return "table.concat(out, ' ')"
}

func (m *generator) line(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	if m.chance(8) { // errors include line numbers
		at := m.pick(", ", " + ", " .. (", " == (")
		text = strings.Replace(text, at, strings.TrimRight(at, " ")+"\n", 1+m.IntN(3))
	}
	m.lines = append(m.lines, strings.Split(text, "\n")...)
}

func (m *generator) pick(from ...string) string { return from[m.IntN(len(from))] }

// chance returns true with probability 1/n.
func (m *generator) chance(n int) bool { return m.IntN(n) == 0 }

func (m *generator) statement() {
	if m.depth > 3 {
		m.line("put(%s)", m.any())
		return
	}
	switch n := m.IntN(100); {
	case n < 16:
		m.declare()
	case n < 32:
		m.line("put(%s)", m.anyList())
	case n < 44:
		m.assign()
	case n < 56:
		m.protected()
	case n < 62:
		m.conditional()
	case n < 70:
		m.loop()
	case n < 75:
		m.function()
	case n < 79:
		m.changeTable()
	case n < 82:
		m.metatable()
	case n < 84:
		m.coroutine()
	case n < 85:
		m.raise()
	case n < 88 && m.variable(function) != "":
		m.line("put(pcall(%s, %s))", m.variable(function), m.anyList())
	case n < 95:
		m.line("put(%s)", m.call())
	default:
		m.line("put(%s)", m.library())
	}
}

// block writes lines with a scope of their own.
func (m *generator) block(limit int) {
	scope := len(m.scope)
	m.depth++
	for range 1 + m.IntN(limit) {
		m.statement()
	}
	m.depth--
	m.scope = m.scope[:scope]
}

// add brings a new variable into scope.
func (m *generator) add(k kind) string {
	m.names++
	name := fmt.Sprintf("%c%d", "nsbtrf"[k], m.names)
	m.scope = append(m.scope, variable{name, k})
	return name
}

func (m *generator) declare() {
	k := kind(m.IntN(int(function)))
	value := m.value(k)
	if m.chance(5) {
		first, second := m.add(k), m.add(number)
		m.line("local %s, %s = %s, %s", first, second, value, m.pick("1", "#ARGV", "2.5"))
		return
	}
	m.line("local %s = %s", m.add(k), value)
}

// variable returns the name of a variable of kind k, or "" if there is none.
func (m *generator) variable(k kind) string {
	var names []string
	for _, v := range m.scope {
		if v.kind == k {
			names = append(names, v.name)
		}
	}
	if len(names) == 0 {
		return ""
	}
	return m.pick(names...)
}

// assign emits an assignment. Strings must not grow on each loop iteration.
func (m *generator) assign() {
	k := kind(m.IntN(int(function)))
	name := m.variable(k)
	switch {
	case name == "":
		m.declare()
	case k == text:
		m.line("%s = string.sub(%s, 1, 90)", name, m.value(k))
	case k == number && m.chance(4):
		m.line("%s = %s + 1", name, name)
	case k == list && m.chance(2), k == record:
		m.changeTable()
	case m.chance(6):
		other := m.variable(k)
		m.line("%s, %s = %s, %s", name, other, m.value(k), name)
	default:
		m.line("%s = %s", name, m.value(k))
	}
}

func (m *generator) changeTable() {
	if m.frozen > 0 {
		m.declare()
		return
	}
	if name := m.variable(list); name != "" && m.chance(2) {
		switch m.IntN(7) {
		case 0:
			m.line("table.insert(%s, %s)", name, m.simple())
		case 1:
			m.line("table.insert(%s, %s, %s)", name, m.small(), m.simple())
		case 2:
			m.line("put(table.remove(%s%s))", name, m.pick("", ", 1", ", #"+name))
		case 3:
			m.line("put(pcall(table.sort, %s%s))", name, m.pick("", ", function(a, b) return a > b end", ", function(a, b) return str(a) < str(b) end"))
		case 4:
			m.line("%s[%s] = nil", name, m.small())
		default:
			m.line("%s[%s] = %s", name, m.pick("#"+name+" + 1", m.small()), m.simple())
		}
		return
	}
	name := m.variable(record)
	if name == "" {
		m.declare()
		return
	}
	if m.chance(3) {
		m.line("%s[key(%s)] = %s", name, m.pick(m.value(text), m.value(number), "true"), m.simple())
		return
	}
	m.line("%s.%s = %s", name, m.field(), m.pick(m.simple(), "nil"))
}

func (m *generator) field() string { return m.pick("a", "b", "c", "x", "y", "name", "n", "id") }

func (m *generator) conditional() {
	m.line("if %s then", m.value(boolean))
	m.block(3)
	for m.chance(4) {
		m.line("elseif %s then", m.value(boolean))
		m.block(2)
	}
	if m.chance(2) {
		m.line("else")
		m.block(2)
	}
	m.line("end")
}

// loop emits a short loop.
func (m *generator) loop() {
	if m.loops > 1 {
		m.conditional()
		return
	}
	m.loops++
	defer func() { m.loops-- }()
	scope := len(m.scope)
	defer func() { m.scope = m.scope[:scope] }()
	end := "end"
	switch table := m.variable(list); m.IntN(5) {
	case 0:
		step := m.pick("", "", ", 1", ", 2", ", -1", ", 0.5", ", 0.1")
		m.line("for %s = %s, %s%s do", m.add(number), m.small(), m.small(), step)
	case 1:
		m.names++
		name := fmt.Sprintf("i%d", m.names)
		m.line("local %s = 0\nwhile %s < %d and %s do %s = %s + 1", name, name, 1+m.IntN(5), m.value(boolean), name, name)
	case 2:
		m.names++
		name := fmt.Sprintf("i%d", m.names)
		m.line("local %s = 0\nrepeat %s = %s + 1", name, name, name)
		end = fmt.Sprintf("until %s > %d or %s", name, 1+m.IntN(5), m.value(boolean))
	default:
		if table == "" || m.chance(2) {
			if table = m.variable(record); table == "" {
				table = m.value(list)
			}
		}
		m.frozen++ // otherwise the loop might not terminate
		defer func() { m.frozen-- }()
		m.names++
		key, value := fmt.Sprintf("k%d", m.names), fmt.Sprintf("v%d", m.names)
		m.line("for %s, %s in %s(%s) do\nput(%s)", key, value, m.pick("pairs", "pairs", "ipairs"), table, value)
		m.line("local %s = str(%s)", m.add(text), key)
	}
	m.block(3)
	if m.chance(5) {
		m.line("if %s then break end", m.value(boolean))
	}
	m.line("%s", end)
}

// body emits a function body, with enclosing variables as upvalues.
func (m *generator) body(limit int) {
	m.inside++
	m.block(limit)
	m.inside--
}

// protected emits statements that may raise errors.
func (m *generator) protected() {
	m.line("put(%s(function(...)", m.pick("pcall", "pcall", "pcall", "xpcall"))
	xpcall := strings.Contains(m.lines[len(m.lines)-1], "xpcall")
	m.caught++
	defer func() { m.caught-- }()
	m.body(4)
	if m.chance(3) {
		m.raise()
	} else if m.chance(2) {
		m.line("return %s", m.anyList())
	}
	if xpcall {
		m.line("end, function(e) return {e} end))")
		return
	}
	m.line("end%s))", m.pick("", "", ", 1, 'x'"))
}

func (m *generator) raise() {
	if m.chance(3) {
		m.line("do local x = %s end", m.wrong())
		return
	}
	message := "plain(" + m.value(text) + ")"
	m.line("if %s then %s end", m.value(boolean), m.pick("error("+message+")", "error("+message+", "+m.pick("0", "1", "2")+")",
		"assert(false, "+message+")", "assert(nil)", "return "+m.value(text)))
}

// function emits a function that later statements may call.
func (m *generator) function() {
	if m.inside > 1 {
		m.declare()
		return
	}
	m.names++
	name := fmt.Sprintf("f%d", m.names)
	scope := len(m.scope)
	m.frozen++ // a loop may call it
	outer := m.variadic
	more := m.pick("", ", ...", ", x, y")
	m.variadic = more == ", ..."
	m.line("local function %s(%s%s)", name, m.add(number), more)
	m.body(4)
	m.scope = m.scope[:scope]
	m.line("return %s\nend", m.anyList())
	m.frozen--
	m.variadic = outer
	m.scope = append(m.scope, variable{name, function})
}

func (m *generator) metatable() {
	name := m.variable(record)
	if name == "" {
		m.declare()
		return
	}
	event := m.pick("add", "sub", "mul", "div", "mod", "pow", "unm", "concat", "eq", "lt", "le", "call", "tostring", "index", "newindex", "len")
	m.line("setmetatable(%s, {__%s = function(a, b) return %s end})", name, event, m.pick("1", "'x'", "true", "nil", "b", "rawget(a, 'x')"))
	use := m.pick("%s + 1", "1 - %s", "%s * %s", "%s / 2", "%s %% 2", "2 ^ %s", "-%s", "'a' .. %s", "%s == {}", "%s < %s", "%s <= %s", "%s(1)", "%s.nothing", "#%s")
	if event == "tostring" {
		use = "tostring(%s)"
	}
	m.line("put(pcall(function() return %s end))", strings.ReplaceAll(strings.ReplaceAll(use, "%s", name), "%%", "%"))
	m.line("setmetatable(%s, nil)", name)
}

func (m *generator) coroutine() {
	m.names++
	name := fmt.Sprintf("co%d", m.names)
	m.line("local %s = coroutine.%s(function(...)", name, m.pick("create", "wrap"))
	wrap := strings.Contains(m.lines[len(m.lines)-1], "wrap")
	m.body(2)
	m.line("put(coroutine.yield(%s))", m.anyList())
	m.body(2)
	m.line("return %s\nend)", m.anyList())
	for range 1 + m.IntN(3) {
		if wrap {
			m.line("put(pcall(%s, %s))", name, m.simple())
		} else {
			m.line("put(coroutine.resume(%s, %s))\nput(coroutine.status(%s))", name, m.simple(), name)
		}
	}
}
