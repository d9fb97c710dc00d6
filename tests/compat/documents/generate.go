package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
)

// generator makes commands that both modules have, with few enough names that paths often match.
type generator struct {
	*rand.Rand
	doc     string // the latest document
	decoded any
}

func (g *generator) pick(choices ...string) string { return choices[g.IntN(len(choices))] }

func (g *generator) name() string { return g.pick("a", "a", "b", "b", "c", "d") }

func (g *generator) index() string { return strconv.Itoa(g.IntN(6) - 2) }

func (g *generator) number() string {
	return g.pick("0", "1", "2", "3", "-1", "40", "1000", "0.5", "-2.25", "0.1", "1.5e-3")
}

func (g *generator) scalar() string {
	if g.IntN(2) == 0 {
		return g.number()
	}
	return g.pick("null", "true", "false", `""`, `"a"`, `"b"`, `"é\n\"\u20ac"`)
}

// value returns JSON text. A few values are too large for one buffer.
func (g *generator) value(depth int) string {
	kind, n := g.IntN(5), g.IntN(5)
	if depth == 0 || kind == 0 && depth < 3 {
		return g.scalar()
	}
	if g.IntN(400) == 0 {
		n, depth = 300+g.IntN(500), 1
	}
	var children []string
	for i := range n {
		child := g.value(depth - 1)
		switch {
		case kind%2 == 1:
		case i < 4:
			child = fmt.Sprintf(`"%c":%s`, 'a'+(i+kind+n)%4, child)
		default:
			child = fmt.Sprintf(`"m%d":%s`, i, child)
		}
		children = append(children, child)
	}
	if kind%2 == 1 {
		return "[" + strings.Join(children, ",") + "]"
	}
	return "{" + strings.Join(children, ",") + "}"
}

// argument returns a value that is sometimes invalid.
func (g *generator) argument() string {
	text := g.value(g.IntN(3))
	if g.IntN(50) == 0 {
		return text + g.pick(",", "]", " x")
	}
	return text
}

func (g *generator) condition() string {
	left := g.pick("@", "@."+g.name(), "@."+g.name())
	switch g.IntN(8) {
	case 0:
		return "@." + g.name()
	case 1:
		return left + g.pick("==", "<", ">=") + g.pick(`"a"`, `"b"`)
	case 2:
		return left + "==" + g.pick("true", "false")
	}
	return left + g.pick("==", "!=", "<", "<=", ">", ">=") + g.pick("0", "1", "2", "0.5")
}

// child returns a selector for children of v, and one of those children. Some selectors do not suit v.
func (g *generator) child(v any) (selector string, child any) {
	list, isArray := v.([]any)
	if g.IntN(20) == 0 {
		isArray = !isArray
	}
	if !isArray {
		members, _ := v.(map[string]any)
		name := g.name()
		for try := 0; try < 3 && members[name] == nil; try++ {
			name = g.name()
		}
		return g.pick("."+name, "."+name, "."+name, "."+name, `["`+name+`"]`, ".*", ".."+name, `["`+name+`","e"]`), members[name]
	}
	i := g.IntN(max(len(list), 1))
	if len(list) > 0 {
		child = list[i]
	}
	slice := g.pick("", g.index()) + ":" + g.pick("", g.index()) + g.pick("", "", ":2")
	filter := "?(" + g.condition() + g.pick("", "", "&&"+g.condition(), "||"+g.condition()) + ")"
	at := strconv.Itoa(i)
	return "[" + g.pick(at, at, at, strconv.Itoa(i-len(list)), g.index(), "*", slice, filter, filter, at+","+strconv.Itoa(i+1)) + "]", child
}

// path returns a path into doc, and a value that it probably matches.
func (g *generator) path(doc any) (path string, match any) {
	path, match = "$", doc
	for range g.IntN(4) {
		if kindOf(match) != "array" && kindOf(match) != "object" && g.IntN(10) > 0 {
			break
		}
		var selector string
		selector, match = g.child(match)
		path += selector
	}
	if g.IntN(3) == 0 && !indefinite(path) {
		return cmp.Or(path[1:], "."), match
	}
	return path, match
}

func kindOf(v any) string {
	switch v.(type) {
	case []any:
		return "array"
	case map[string]any:
		return "object"
	}
	return fmt.Sprintf("%T", v)
}

// commandsFor lists the commands for each kind of value, and under "" those for any kind.
var commandsFor = map[string][]string{
	"":        {"SET", "SET", "SET", "GET", "GET", "MGET", "MSET", "DEL", "FORGET", "CLEAR", "TYPE", "RESP"},
	"array":   {"ARRLEN", "ARRINDEX", "ARRAPPEND", "ARRINSERT", "ARRPOP", "ARRTRIM"},
	"object":  {"OBJLEN", "OBJKEYS"},
	"string":  {"STRLEN", "STRAPPEND"},
	"float64": {"NUMINCRBY", "NUMMULTBY"},
	"bool":    {"TOGGLE"},
}

// command returns a command on the key k, which holds doc. Its path is at position 2.
func (g *generator) command(doc string) []string {
	if doc != g.doc {
		g.doc, g.decoded = doc, nil
		_ = json.Unmarshal([]byte(doc), &g.decoded) // fails only if the key is absent
	}
	path, match := g.path(g.decoded)
	kind := g.pick("", kindOf(match))
	if commandsFor[kind] == nil || g.IntN(20) == 0 {
		kind = g.pick("", "array", "object", "string", "float64", "bool")
	}
	name := g.pick(commandsFor[kind]...)
	if strings.HasSuffix(name, "SET") && (strings.Contains(path, "..") || indefinite(path) && endsWithName.MatchString(path)) {
		return g.command(doc) // valkey-json corrupts its memory if it assigns to nested matches or to new members of several
	}
	return g.arguments(name, path)
}

func (g *generator) arguments(name, path string) []string {
	args := []string{"JSON." + name, "k", path}
	var optional []string
	switch name {
	case "SET":
		args, optional = append(args, g.argument()), []string{g.pick("NX", "XX")}
	case "GET":
		optional = []string{"INDENT", "\t", "NEWLINE", "\n", "SPACE", " "}
	case "MSET":
		args = append(args, g.argument())
	case "STRAPPEND":
		args = append(args, g.pick(`"x"`, `"é"`, `""`))
	case "ARRINDEX":
		args, optional = append(args, g.value(g.IntN(4)/3)), []string{g.index(), g.index()}
	case "ARRAPPEND":
		args, optional = append(args, g.argument()), []string{g.scalar()}
	case "ARRINSERT":
		args, optional = append(args, g.index(), g.argument()), []string{g.scalar()}
	case "ARRPOP":
		optional = []string{g.index()}
	case "ARRTRIM":
		args = append(args, g.index(), g.index())
	case "NUMINCRBY", "NUMMULTBY":
		args = append(args, g.number())
	}
	if g.IntN(3) == 0 {
		args = append(args, optional...)
	}
	return args
}
