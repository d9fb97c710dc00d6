package scripts

import (
	"fmt"
	"strconv"
	"strings"
)

// any returns an expression of any kind. simple returns a non-table expression.
func (m *generator) any() string    { return m.value(kind(m.IntN(int(function)))) }
func (m *generator) simple() string { return m.value(kind(m.IntN(int(list)))) }

func (m *generator) anyList() string {
	list := []string{m.any()}
	for m.chance(3) {
		list = append(list, m.any())
	}
	return strings.Join(list, ", ")
}

// value returns an expression of kind k, or occasionally nil or another kind.
func (m *generator) value(k kind) string {
	rarely := 400 // an uncaught error ends the program
	if m.caught > 0 {
		rarely = 60
	}
	if m.chance(rarely) {
		return m.pick("nil", m.wrong(), m.any())
	}
	if m.depth > 12 {
		return literals[k]
	}
	m.depth += 2 // expressions nest less deeply than blocks
	defer func() { m.depth -= 2 }()
	if name := m.variable(k); name != "" && m.chance(3) {
		return name
	}
	switch k {
	case number:
		return m.number()
	case text:
		return m.text()
	case boolean:
		return m.boolean()
	case list:
		return m.list()
	}
	return m.record()
}

var literals = [kinds]string{"1", "'x'", "true", "{}", "{}", "type"}

// wrong returns an expression that raises an error.
func (m *generator) wrong() string {
	name := m.variable(kind(m.IntN(int(kinds))))
	if name == "" {
		name = "nothing"
	}
	return m.pick(name+".x.y", name+" + {}", "#"+name, name+"()", name+" .. {}", name+" < {}", "-"+name, name+":upper()", name+"[nil]", name+" < 1", "'a' + 1", "{} .. 'x'",
		"{[nil] = 1}", name+".x.y.z", "nothing.at.all", "string.rep()", "('x'):bad()", name+" % 'y'")
}

func (m *generator) small() string { return strconv.Itoa(m.IntN(9) - 1) }

func (m *generator) literal() string {
	switch m.IntN(12) {
	case 0:
		return m.pick("0.1", "1e15", "1e100", "0x10", "2^53", "1/3", "1e-5", ".5", "3.", "1e14", "123456789012", "1/0", "-1/0", "2^31", "2^63", "-2^31", "0xffffffff")
	case 1:
		return strconv.FormatFloat(m.NormFloat64()*100, 'f', m.IntN(4), 64)
	}
	return strconv.Itoa(m.IntN(30) - 3)
}

func (m *generator) number() string {
	switch m.IntN(16) {
	case 0, 1, 2, 3:
		return fmt.Sprintf("%s %s %s", m.value(number), m.pick("+", "-", "*", "/", "%", "+", "-"), m.value(number))
	case 4:
		return "near((" + m.value(number) + ") ^ " + m.pick("2", "0.5", "-1", "3") + ")"
	case 5:
		return "#" + m.variableOr(list)
	case 6:
		return "#" + m.variableOr(text)
	case 7:
		return fmt.Sprintf("(tonumber(%s) or %s)", m.value(text), m.small())
	case 8:
		return fmt.Sprintf("math.%s(%s)", m.pick("floor", "ceil", "abs", "sqrt", "floor", "deg", "rad", "frexp", "modf"), m.value(number))
	case 9:
		return fmt.Sprintf("math.%s(%s, %s)", m.pick("max", "min", "fmod", "ldexp", "max"), m.value(number), m.small())
	case 10:
		return fmt.Sprintf("bit.%s(%s, %s)", m.pick("band", "bor", "bxor", "lshift", "rshift", "arshift", "rol", "ror"), m.value(number), m.small())
	case 11:
		return "-" + m.variableOr(number)
	case 12:
		return fmt.Sprintf("(%s and %s or %s)", m.value(boolean), m.value(number), m.value(number))
	case 13:
		return fmt.Sprintf("near(math.%s(%s))", m.pick("exp", "sin", "cos", "tanh", "atan"), m.value(number))
	}
	return m.literal()
}

// variableOr returns a variable of kind k or a parenthesized literal.
func (m *generator) variableOr(k kind) string {
	if name := m.variable(k); name != "" {
		return name
	}
	return "(" + literals[k] + ")"
}

func (m *generator) boolean() string {
	switch m.IntN(8) {
	case 0:
		return m.pick("true", "false")
	case 1:
		return "not " + m.variableOr(kind(m.IntN(int(kinds))))
	case 2:
		return fmt.Sprintf("(%s %s %s)", m.value(boolean), m.pick("and", "or"), m.value(boolean))
	case 3:
		return fmt.Sprintf("(%s) %s (%s)", m.value(text), m.pick("<", "<=", "==", "~=", ">"), m.value(text))
	case 4:
		return fmt.Sprintf("(%s) == (%s)", m.simple(), m.simple())
	}
	return fmt.Sprintf("(%s) %s (%s)", m.value(number), m.pick("<", "<=", "==", "~=", ">", ">="), m.value(number))
}

func (m *generator) list() string {
	var items []string
	for range m.IntN(6) {
		items = append(items, m.pick(m.simple(), m.simple(), m.value(number), m.literal(), "nil"))
	}
	if m.chance(8) && m.variadic {
		items = append(items, m.pick("...", "unpack(KEYS)", "unpack({1, 2, 3})"))
	}
	return "{" + strings.Join(items, m.pick(", ", "; ")) + "}"
}

func (m *generator) record() string {
	var items []string
	for range m.IntN(6) {
		switch m.IntN(6) {
		case 0:
			items = append(items, "[ "+m.pick(m.literal(), m.quoted())+"] = "+m.simple())
		case 1:
			items = append(items, m.field()+" = "+m.pick(m.value(list), m.value(record)))
		case 2:
			items = append(items, m.simple())
		default:
			items = append(items, m.field()+" = "+m.simple())
		}
	}
	return "{" + strings.Join(items, ", ") + "}"
}

// quoted returns a string literal in a random syntax.
func (m *generator) quoted() string {
	s := m.pick("", "a", "b", "abc", "x y", "10", " 7 ", "0x1F", "1e2", "hello world", "Key", "a,b,,c", "%d", "k=v; k2=v2", "é", "..", "-5")
	switch m.IntN(8) {
	case 0:
		return "[[" + s + "]]"
	case 1:
		return `"` + s + m.pick(`\n`, `\0`, `\65`, `\255\0`, `\"`, `\\`, `\t.`) + `"`
	case 2:
		return `"` + s + `"`
	}
	return "'" + s + "'"
}

func (m *generator) text() string {
	switch m.IntN(16) {
	case 0, 1:
		return fmt.Sprintf("(%s) .. (%s)", m.value(text), m.pick(m.value(text), m.value(number)))
	case 2:
		return fmt.Sprintf("string.sub(%s, %s%s)", m.value(text), m.small(), m.pick("", ", -1", ", -2", ", "+m.small()))
	case 3:
		return fmt.Sprintf("string.%s(%s)", m.pick("upper", "lower", "reverse", "len"), m.value(text))
	case 4:
		return m.pick("str("+m.simple()+")", "tostring("+m.literal()+")")
	case 5:
		return fmt.Sprintf("string.rep(%s, %s)", m.value(text), m.small())
	case 6:
		return m.format()
	case 7:
		return m.pick("ARGV[1]", "ARGV[2]", "ARGV[3]", "KEYS[1]", "KEYS[2]")
	case 8:
		return fmt.Sprintf("type(%s)", m.any())
	case 9:
		return fmt.Sprintf("(string.gsub(%s, '%s', %s))", m.value(text), m.pick("a", "%w+", "%s*", "(%w)(%w)", "[^,]*", "()"), m.pick("'<%0>'", "'%%'", "''", "string.upper", "{a = 'A', b = false}"))
	}
	return m.quoted()
}

func (m *generator) format() string {
	switch m.IntN(4) {
	case 0:
		return fmt.Sprintf("string.format('%%%s%s', %s)", m.pick("", "5", "-8", "05", "+", " ", "#", ".3", "10.2"), m.pick("d", "i", "u", "x", "X", "o", "c"), m.pick(m.literal(), m.small()))
	case 1:
		return fmt.Sprintf("string.format('%%%s%s', %s)", m.pick("", "12", "-12", "012", "+", " ", "#", ".3", "10.2", ".0", ".17"), m.pick("g", "e", "f", "G", "E"), m.value(number))
	case 2:
		return fmt.Sprintf("string.format('%%%s', %s)", m.pick("s", "q", "10s", "-10s", ".2s", "5.1s"), m.value(text))
	}
	return fmt.Sprintf("string.format('%%s and %%d%%%%', %s, %s)", m.value(text), m.literal())
}

func (m *generator) pattern() string {
	return m.pick("a", ".", "%w+", "%s*", "[abc]", "^%s*(.-)%s*$", "(%w)(%w)", "%d+", "[^,]*", "%%", "()", "x?y", "b-", "(%a+)=(%w+)", "%b()", "%f[%w]%w+", "l+$", "[a-c%d]", "%", "[a", "(a", "%1", "[%w_]+")
}

// library returns a library call with all its results.
func (m *generator) library() string {
	return "pcall(" + m.pick(
		"string.find, "+m.value(text)+", '"+m.pattern()+"'"+m.pick("", ", "+m.small(), ", 1, true"),
		"string.match, "+m.value(text)+", '"+m.pattern()+"'",
		"string.gsub, "+m.value(text)+", '"+m.pattern()+"', "+m.pick("'%0%0'", "'x'", "'%2'", "string.len")+m.pick("", ", 1"),
		"string.byte, "+m.value(text)+", "+m.small()+", "+m.small(),
		"string.char, "+m.small()+", 65, "+m.literal(),
		"table.concat, "+m.value(list)+", "+m.value(text),
		"table.concat, "+m.value(list)+", ',', "+m.small()+", "+m.small(),
		"table.getn, "+m.value(list), "table.maxn, "+m.value(record), "unpack, "+m.value(list), "unpack, "+m.value(list)+", "+m.small()+", "+m.small(),
		"tonumber, "+m.value(text)+", "+m.pick("10", "16", "2", "36", "8", "1"),
		"cjson.encode, "+m.any(), "cjson.decode, "+m.json(), "cjson.decode, "+m.value(text),
		"function(...) return cmsgpack.unpack(cmsgpack.pack("+m.anyList()+")) end", "cmsgpack.pack, "+m.any(),
		"struct.pack, '"+m.layout()+"', "+m.value(number)+", "+m.value(number), "struct.unpack, '"+m.layout()+"', "+m.value(text),
		"select, "+m.small()+", "+m.anyList(), "select, '#', "+m.anyList(), "next, "+m.value(record), "rawget, "+m.value(record)+", 'a'", "rawequal, "+m.simple()+", "+m.simple(),
		"loadstring("+m.pick("'return 1+1'", "'return ...'", "'x ='", "'error(1)'", m.value(text))+")", "redis.sha1hex, "+m.value(text),
		m.pick("redis.error_reply, ", "redis.status_reply, ")+m.value(text), "math.modf, "+m.value(number), "math.frexp, "+m.value(number), "bit.tohex, "+m.value(number)+", "+m.small(),
		"bit.tobit, "+m.value(number), "bit.bnot, "+m.value(number), "function() return nothing end", "function() nothing = 1 end", "ipairs", "setmetatable, 1, 2", "getmetatable, 'x'",
	) + ")"
}

func (m *generator) layout() string {
	return m.pick("", ">", "<", "!") + m.pick("b", "B", "h", "H", "i", "I", "l", "L", "f", "d", "i3", "I7", "s", "c0", "c2", "x", "z") + m.pick("", "b", "I", "d", "s")
}

func (m *generator) json() string {
	return "'" + m.pick("[1,2,3]", `{"a":1,"b":[true,null]}`, "[]", "{}", `"x"`, `{"a":{"b":{"c":1.5e3}}}`, "[1,,2]", "nul", `["\\u00e9\\n"]`, "1e5", "[0x10]", `{"1":1}`, "[[[[1]]]]", " [ 1 ] ", "[1] x") + "'"
}
