package stdlib

import (
	"strings"

	"github.com/raftkv/raftkv/fsm/lua"
)

const (
	maxCaptures = 32
	// maxNesting limits how many optional parts of a pattern can be open at a time.
	maxNesting = 100_000

	captureOpen     = -1 // its end has not come yet
	capturePosition = -2 // () captures a position
)

// matcher compares a text with a pattern of Lua. It goes through the pattern as it compares, so a
// mistake in a part that is never reached is no error, as in Lua. Each step of it costs one of the
// script's, and thus a pattern that tries too many ways comes to an end.
type matcher struct {
	call          *lua.Call
	text, pattern string
	err           error // ends the search: nothing matches from then on
	nesting       int
	level         int // captures
	captures      [maxCaptures]capture
}

type capture struct{ begin, size int }

// newPattern cuts a pattern at its first zero byte, where C's strings end.
func newPattern(s string) string {
	if i := strings.IndexByte(s, 0); i >= 0 {
		return s[:i]
	}
	return s
}

// cString returns an argument up to its first zero byte, where it ends for C, and pays for the search.
func cString(c *lua.Call, i int) string {
	s := c.String(i)
	c.Step(len(s) / 64)
	return newPattern(s)
}

// at returns a byte of the pattern, and 0 behind its end.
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

// fail ends the search.
func (m *matcher) fail(err error) int {
	if m.err == nil {
		m.err = err
	}
	return -1
}

// begin starts at a position of the text with no captures.
func (m *matcher) begin(s, p int) int {
	m.level = 0
	return m.match(s, p)
}

// try is match for a part of the pattern whose result decides what else is tried.
func (m *matcher) try(s, p int) int {
	if m.nesting == maxNesting {
		return m.fail(m.call.Errorf("pattern too complex"))
	}
	if err := m.call.Step(1); err != nil {
		return m.fail(err)
	}
	m.nesting++
	end := m.match(s, p)
	m.nesting--
	return end
}

// match returns where a match that begins at s ends, or -1. p is a position in the pattern.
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
		found := s < len(m.text) && m.single(m.text[s], p, end)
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

// special matches %b, %f and %1. It returns where to go on.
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
	open, shut := m.at(p), m.at(p+1)
	if open == 0 || shut == 0 {
		return m.fail(m.call.Errorf("unbalanced pattern"))
	}
	if m.textAt(s) != open {
		return -1
	}
	depth, from := 1, s
	for s++; s < len(m.text); s++ {
		if m.text[s] == shut {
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

// longest matches an item as often as it can, and then less often until the rest matches too.
func (m *matcher) longest(s, p, end int) int {
	n := s
	for n < len(m.text) && m.single(m.text[n], p, end) {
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

// shortest matches an item as seldom as it can.
func (m *matcher) shortest(s, p, end int) int {
	for {
		if r := m.try(s, end+1); r >= 0 || m.err != nil {
			return r
		}
		if s >= len(m.text) || !m.single(m.text[s], p, end) {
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

// itemEnd returns the position behind a single character, a class or a set, or -1 for a mistake.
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

// single says whether a byte is what the item at p says.
func (m *matcher) single(b byte, p, end int) bool {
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

// inSet says whether a byte is in the set that begins at p and has its ] at end.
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

// inClass is for %a and the like. A capital letter stands for all others.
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

// captured returns capture i of a match, or all that matched if there are no captures.
func (m *matcher) captured(i, from, to int) (lua.Value, error) {
	if i >= m.level {
		if i > 0 {
			return lua.Value{}, m.call.Errorf("invalid capture index")
		}
		return part(m.call.Meter, m.text, from, to)
	}
	switch c := m.captures[i]; c.size {
	case captureOpen:
		return lua.Value{}, m.call.Errorf("unfinished capture")
	case capturePosition:
		return lua.NumberOf(float64(c.begin + 1)), nil
	default:
		return part(m.call.Meter, m.text, c.begin, c.begin+c.size)
	}
}

// push returns all captures to the script, or all that matched if there are none.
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
