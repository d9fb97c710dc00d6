package stdlib

import (
	"strings"

	"github.com/raftkv/raftkv/fsm/lua"
)

func stringFind(c *lua.Call) error { return search(c, true) }

func stringMatch(c *lua.Call) error { return search(c, false) }

// freePattern is the pattern length up to which scanning for special characters is not charged.
const freePattern = 1024

// search implements string.find and string.match.
func search(c *lua.Call, find bool) error {
	s, p := c.String(1), c.String(2)
	from := max(optIndex(c, 3, 1, len(s)), 1) - 1
	if c.Err() != nil {
		return c.Err()
	}
	start := int(min(from, int64(len(s))))
	pattern := cutNUL(p)
	if find && (c.Arg(4).Truth() || !strings.ContainsAny(pattern, "^$*+?.([%-")) {
		return searchPlain(c, s, p, start)
	}
	if err := c.Step(max(0, len(pattern)-freePattern) / 8); err != nil {
		return err
	}
	anchored := strings.HasPrefix(pattern, "^")
	m := matcher{call: c, text: s, pattern: pattern}
	first := 0
	if anchored {
		first = 1
	}
	for ; start <= len(s); start++ {
		end := m.begin(start, first)
		if m.err != nil {
			return m.err
		}
		if end >= 0 {
			if !find {
				return m.push(start, end)
			}
			c.Push(lua.NumberOf(float64(start + 1)))
			c.Push(lua.NumberOf(float64(end)))
			if m.level == 0 {
				return nil
			}
			return m.push(start, end)
		}
		if anchored {
			break
		}
	}
	c.Push(lua.Value{})
	return nil
}

func searchPlain(c *lua.Call, s, p string, start int) error {
	if err := c.Step((len(s) - start + len(p)) / 8); err != nil {
		return err
	}
	i := indexOf(s[start:], p)
	if i < 0 {
		c.Push(lua.Value{})
		return nil
	}
	c.Push(lua.NumberOf(float64(start + i + 1)))
	c.Push(lua.NumberOf(float64(start + i + len(p))))
	return nil
}

// stringGmatch implements string.gmatch. The iterator keeps its position in a table, so that
// advancing an iterator shared by all runs counts as a change (see lua.State.Changed).
func stringGmatch(c *lua.Call) error {
	s, p := c.String(1), cString(c, 2)
	if c.Err() != nil {
		return c.Err()
	}
	state := lua.NewTable(c.Meter, 1, 0)
	state.SetInt(1, lua.NumberOf(0))
	c.Push(lua.NewFunction("?", func(c *lua.Call) error {
		m := matcher{call: c, text: s, pattern: p}
		position, _ := state.GetInt(1).Number()
		if err := state.BeginWrite(); err != nil {
			return err
		}
		for start := int(position); start <= len(s); start++ {
			end := m.begin(start, 0)
			if m.err != nil {
				return m.err
			}
			if end >= 0 {
				next := end
				if end == start {
					next++
				}
				state.SetInt(1, lua.NumberOf(float64(next)))
				return m.push(start, end)
			}
		}
		return nil
	}, c.Arg(1), c.Arg(2), lua.TableOf(state)))
	return nil
}

func stringGsub(c *lua.Call) error {
	s, p := c.String(1), cString(c, 2)
	limit := optInt(c, 4, int(int32(len(s)+1)))
	replacement := c.Arg(3)
	text, isText := replacement.ToString()
	if !isText && replacement.Table() == nil && replacement.Function() == nil {
		c.ArgError(3, "string/function/table expected")
	}
	if c.Err() != nil {
		return c.Err()
	}
	first := 0
	if strings.HasPrefix(p, "^") {
		first = 1
	}
	var buf [128]byte
	g := substitution{
		matcher:     matcher{call: c, text: s, pattern: p},
		replacement: replacement, template: text, isText: isText,
		result: buffer{meter: c.Meter, bytes: buf[:0]},
	}
	n, err := g.run(first, limit)
	if err != nil {
		return err
	}
	if g.copied == 0 && len(g.result.bytes) == 0 {
		c.Push(asString(c.Arg(1), s)) // nothing was replaced
	} else {
		if err := g.result.text(s[g.copied:]); err != nil {
			return err
		}
		v, err := g.result.result()
		if err != nil {
			return err
		}
		c.Push(v)
	}
	c.Push(lua.NumberOf(float64(n)))
	return nil
}

// substitution is the state of a string.gsub call.
type substitution struct {
	matcher
	replacement lua.Value
	template    string // the replacement as text, if it is a string or number
	isText      bool
	result      buffer
	copied      int // bytes of text already copied to result
}

// run replaces up to limit matches and returns their number.
func (g *substitution) run(first, limit int) (n int, err error) {
	for s := 0; n < limit; {
		end := g.begin(s, first)
		if g.err != nil {
			return n, g.err
		}
		if end >= 0 {
			n++
			if err := g.result.text(g.text[g.copied:s]); err != nil {
				return n, err
			}
			if err := g.replace(s, end); err != nil {
				return n, err
			}
			g.copied = end
		}
		switch {
		case end > s:
			s = end
		case s < len(g.text):
			s++
		default:
			return n, nil
		}
		if first > 0 {
			return n, nil
		}
	}
	return n, nil
}

// replace appends the replacement for a match.
func (g *substitution) replace(from, to int) error {
	if g.isText {
		return g.fill(from, to)
	}
	var v lua.Value
	if t := g.replacement.Table(); t != nil {
		key, err := g.captured(0, from, to)
		if err != nil {
			return err
		}
		if v, err = index(g.call, g.replacement, key); err != nil {
			return err
		}
	} else {
		args := make([]lua.Value, 0, 4)
		for i := range max(g.level, 1) {
			a, err := g.captured(i, from, to)
			if err != nil {
				return err
			}
			args = append(args, a)
		}
		results, err := g.call.Call(g.replacement, args...)
		if err != nil {
			return err
		}
		if len(results) > 0 {
			v = results[0]
		}
	}
	if !v.Truth() {
		return g.result.text(g.text[from:to])
	}
	s, ok := v.ToString()
	if !ok {
		return g.call.Errorf("invalid replacement value (a %s)", v.Kind())
	}
	return g.result.text(s)
}

// fill appends the template, expanding %0 to %9.
func (g *substitution) fill(from, to int) error {
	rest := g.template
	for {
		i := strings.IndexByte(rest, '%')
		if i < 0 {
			return g.result.text(rest)
		}
		if err := g.result.text(rest[:i]); err != nil {
			return err
		}
		next := "\x00" // C reads the terminating NUL
		if rest = rest[i+1:]; rest != "" {
			next, rest = rest[:1], rest[1:]
		}
		switch {
		case next == "0":
			next = g.text[from:to]
		case isDigit(next[0]):
			v, err := g.captured(int(next[0]-'1'), from, to)
			if err != nil {
				return err
			}
			next, _ = v.ToString()
		}
		if err := g.result.text(next); err != nil {
			return err
		}
	}
}

// index evaluates v[key], including metamethods.
func index(c *lua.Call, v, key lua.Value) (lua.Value, error) {
	for range 100 {
		t := v.Table()
		if t == nil {
			return lua.Value{}, c.Errorf("attempt to index a %s value", v.Kind())
		}
		found := t.Get(key)
		if !found.IsNil() || t.Meta == nil {
			return found, nil
		}
		handler := t.Meta.GetString("__index")
		if handler.IsNil() {
			return handler, nil
		}
		if handler.Function() != nil {
			results, err := c.Call(handler, v, key)
			if err != nil || len(results) == 0 {
				return lua.Value{}, err
			}
			return results[0], nil
		}
		v = handler
	}
	return lua.Value{}, c.Errorf("loop in gettable")
}
