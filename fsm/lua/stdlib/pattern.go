package stdlib

import (
	"strings"

	"github.com/raftkv/raftkv/fsm/lua"
)

const (
	maxCaptures = 32
	// maxNesting limits the backtracking depth.
	maxNesting = 100_000
	// Each level of backtracking takes nestingBytes of stack. The matcher checks for that memory every
	// nestingStep levels.
	nestingBytes, nestingStep = 400, 2048

	captureOpen     = -1 // not closed yet
	capturePosition = -2 // () captures a position
)

// matcher matches a Lua pattern against a string. It interprets the pattern lazily, so as in Lua a
// malformed part is an error only if it is reached. Every step is charged to the script, which
// bounds backtracking.
type matcher struct {
	call          *lua.Call
	text, pattern string
	err           error // once set, all matches fail
	nesting       int
	checked       int // the depth up to which the memory for the stack has been checked
	level         int // number of captures
	captures      [maxCaptures]capture
}

type capture struct{ begin, size int }

// cutNUL truncates s at the first NUL, as C does.
func cutNUL(s string) string {
	s, _, _ = strings.Cut(s, "\x00")
	return s
}

// cString returns argument i truncated at the first NUL, and charges for the search.
func cString(c *lua.Call, i int) string {
	s := c.String(i)
	c.Step(len(s) / 64)
	return cutNUL(s)
}

// at returns pattern byte p, or 0 past the end.
func (m *matcher) at(p int) byte {
	if p < len(m.pattern) {
		return m.pattern[p]
	}
	return 0
}

func (m *matcher) textAt(s int) byte {
	if s >= 0 && s < len(m.text) {
		return m.text[s]
	}
	return 0
}

// fail aborts the match with err.
func (m *matcher) fail(err error) int {
	if m.err == nil {
		m.err = err
	}
	return -1
}

// begin starts a match at text offset s with no captures.
func (m *matcher) begin(s, p int) int {
	m.level = 0
	return m.match(s, p)
}

// try calls match recursively at a backtracking point, enforcing maxNesting.
func (m *matcher) try(s, p int) int {
	if m.nesting == maxNesting {
		return m.fail(m.call.Errorf("pattern too complex"))
	}
	if err := m.call.Step(1); err != nil {
		return m.fail(err)
	}
	if m.nesting++; m.nesting > m.checked+nestingStep {
		if m.checked = m.nesting; m.call.CheckParser(nestingBytes*m.nesting) != nil {
			return m.fail(lua.ErrHeap)
		}
	}
	end := m.match(s, p)
	m.nesting--
	return end
}

// match matches pattern[p:] at text[s:] and returns the end offset, or -1.
func (m *matcher) match(s, p int) int {
	for {
		if err := m.call.Step(1); err != nil {
			return m.fail(err)
		}
		if p == len(m.pattern) {
			return s
		}
		switch m.pattern[p] {
		case '(':
			if m.at(p+1) == ')' {
				return m.open(s, p+2, capturePosition)
			}
			return m.open(s, p+1, captureOpen)
		case ')':
			return m.close(s, p+1)
		case '$':
			if p+1 == len(m.pattern) {
				if s == len(m.text) {
					return s
				}
				return -1
			}
		case '%':
			if next := m.at(p + 1); next == 'b' || next == 'f' || isDigit(next) {
				if s, p = m.special(s, p); s < 0 {
					return -1
				}
				continue
			}
		}
		end := m.itemEnd(p)
		if end < 0 {
			return -1
		}
		found := s < len(m.text) && m.matchesByte(m.text[s], p, end)
		switch m.at(end) {
		case '?':
			if found {
				if r := m.try(s+1, end+1); r >= 0 || m.err != nil {
					return r
				}
			}
			p = end + 1
		case '*':
			return m.longest(s, p, end)
		case '+':
			if !found {
				return -1
			}
			return m.longest(s+1, p, end)
		case '-':
			return m.shortest(s, p, end)
		default:
			if !found {
				return -1
			}
			s, p = s+1, end
		}
	}
}

// special matches %b, %f or a back-reference and returns the new text and pattern offsets.
func (m *matcher) special(s, p int) (int, int) {
	switch m.pattern[p+1] {
	case 'b':
		return m.balanced(s, p+2), p + 4
	case 'f':
		p += 2
		if m.at(p) != '[' {
			return m.fail(m.call.Errorf("missing '[' after '%%f' in pattern")), 0
		}
		end := m.itemEnd(p)
		if end < 0 || m.inSet(m.textAt(s-1), p, end-1) || !m.inSet(m.textAt(s), p, end-1) {
			return -1, 0
		}
		return s, end
	}
	l := int(m.pattern[p+1]) - '1'
	if l < 0 || l >= m.level || m.captures[l].size == captureOpen {
		return m.fail(m.call.Errorf("invalid capture index")), 0
	}
	c := m.captures[l]
	if c.size < 0 || !strings.HasPrefix(m.text[s:], m.text[c.begin:c.begin+c.size]) {
		return -1, 0
	}
	if err := m.call.Step(c.size / 16); err != nil {
		return m.fail(err), 0
	}
	return s + c.size, p + 2
}

// balanced matches %bxy.
func (m *matcher) balanced(s, p int) int {
	open, closer := m.at(p), m.at(p+1)
	if open == 0 || closer == 0 {
		return m.fail(m.call.Errorf("unbalanced pattern"))
	}
	if m.textAt(s) != open {
		return -1
	}
	depth, from := 1, s
	for s++; s < len(m.text); s++ {
		if m.text[s] == closer {
			if depth--; depth == 0 {
				break
			}
		} else if m.text[s] == open {
			depth++
		}
	}
	if err := m.call.Step((s - from) / 8); err != nil {
		return m.fail(err)
	}
	if s == len(m.text) {
		return -1
	}
	return s + 1
}

// longest matches an item greedily, backtracking until the rest of the pattern matches.
func (m *matcher) longest(s, p, end int) int {
	n := s
	for n < len(m.text) && m.matchesByte(m.text[n], p, end) {
		n++
	}
	if err := m.call.Step((n - s) / 4); err != nil {
		return m.fail(err)
	}
	for ; n >= s; n-- {
		if r := m.try(n, end+1); r >= 0 || m.err != nil {
			return r
		}
	}
	return -1
}

// shortest matches an item lazily.
func (m *matcher) shortest(s, p, end int) int {
	for {
		if r := m.try(s, end+1); r >= 0 || m.err != nil {
			return r
		}
		if s >= len(m.text) || !m.matchesByte(m.text[s], p, end) {
			return -1
		}
		s++
	}
}

func (m *matcher) open(s, p, size int) int {
	if m.level >= maxCaptures {
		return m.fail(m.call.Errorf("too many captures"))
	}
	m.captures[m.level] = capture{s, size}
	m.level++
	r := m.try(s, p)
	if r < 0 {
		m.level--
	}
	return r
}

func (m *matcher) close(s, p int) int {
	l := m.level - 1
	for l >= 0 && m.captures[l].size != captureOpen {
		l--
	}
	if l < 0 {
		return m.fail(m.call.Errorf("invalid pattern capture"))
	}
	m.captures[l].size = s - m.captures[l].begin
	r := m.try(s, p)
	if r < 0 {
		m.captures[l].size = captureOpen
	}
	return r
}

// itemEnd returns the offset after the character, class or set at p, or -1 on error.
func (m *matcher) itemEnd(p int) int {
	switch m.pattern[p] {
	case '%':
		if p+1 == len(m.pattern) {
			return m.fail(m.call.Errorf("malformed pattern (ends with '%%')"))
		}
		return p + 2
	case '[':
		from := p
		if p++; m.at(p) == '^' {
			p++
		}
		for first := true; first || m.at(p) != ']'; first = false {
			if p >= len(m.pattern) {
				return m.fail(m.call.Errorf("malformed pattern (missing ']')"))
			}
			if m.pattern[p] == '%' && p+1 < len(m.pattern) {
				p++
			}
			p++
		}
		if err := m.call.Step((p - from) / 8); err != nil {
			return m.fail(err)
		}
		return p + 1
	}
	return p + 1
}

// matchesByte reports whether b matches the single-character pattern item at p.
func (m *matcher) matchesByte(b byte, p, end int) bool {
	switch m.pattern[p] {
	case '.':
		return true
	case '%':
		return inClass(b, m.pattern[p+1])
	case '[':
		return m.inSet(b, p, end-1)
	}
	return m.pattern[p] == b
}

// inSet reports whether b is in the set that starts at p and closes at end.
func (m *matcher) inSet(b byte, p, end int) bool {
	if end-p > 32 && m.call.Step((end-p)/8) != nil {
		m.fail(m.call.Step(0))
		return false
	}
	found := true
	if p++; m.pattern[p] == '^' {
		found = false
		p++
	}
	for ; p < end; p++ {
		switch c := m.pattern[p]; {
		case c == '%':
			if p++; inClass(b, m.pattern[p]) {
				return found
			}
		case m.pattern[p+1] == '-' && p+2 < end:
			if p += 2; c <= b && b <= m.pattern[p] {
				return found
			}
		case c == b:
			return found
		}
	}
	return !found
}

// inClass reports whether b is in a class such as %a. An upper-case class is the complement.
func inClass(b, class byte) (in bool) {
	letter := 'a' <= b|0x20 && b|0x20 <= 'z'
	switch class | 0x20 {
	case 'a':
		in = letter
	case 'c':
		in = b < ' ' || b == 0x7f
	case 'd':
		in = isDigit(b)
	case 'l':
		in = 'a' <= b && b <= 'z'
	case 'p':
		in = ' ' < b && b < 0x7f && !letter && !isDigit(b)
	case 's':
		in = b == ' ' || '\t' <= b && b <= '\r'
	case 'u':
		in = 'A' <= b && b <= 'Z'
	case 'w':
		in = letter || isDigit(b)
	case 'x':
		in = isHexDigit(b)
	case 'z':
		in = b == 0
	default:
		return class == b
	}
	return in == ('a' <= class && class <= 'z')
}

// captured returns capture i, or the whole match if there are no captures.
func (m *matcher) captured(i, from, to int) (lua.Value, error) {
	if i >= m.level {
		if i > 0 {
			return lua.Value{}, m.call.Errorf("invalid capture index")
		}
		return substring(m.call.Meter, m.text, from, to)
	}
	switch c := m.captures[i]; c.size {
	case captureOpen:
		return lua.Value{}, m.call.Errorf("unfinished capture")
	case capturePosition:
		return lua.NumberOf(float64(c.begin + 1)), nil
	default:
		return substring(m.call.Meter, m.text, c.begin, c.begin+c.size)
	}
}

// push pushes all captures, or the whole match if there are none.
func (m *matcher) push(from, to int) error {
	for i := range max(m.level, 1) {
		v, err := m.captured(i, from, to)
		if err != nil {
			return err
		}
		m.call.Push(v)
	}
	return nil
}
