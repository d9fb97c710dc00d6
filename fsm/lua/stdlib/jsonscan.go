package stdlib

import (
	"strings"
	"unicode/utf8"

	"github.com/raftkv/raftkv/fsm/lua"
)

// jsonKind is the type of a token.
type jsonKind uint8

const (
	jsonObject jsonKind = iota // opening brace
	jsonObjectEnd
	jsonArray
	jsonArrayEnd
	jsonString
	jsonNumber
	jsonBoolean
	jsonNull
	jsonColon
	jsonComma
	jsonEnd
	jsonError
)

// jsonKinds holds the token names used in errors.
var jsonKinds = [...]string{
	"T_OBJ_BEGIN", "T_OBJ_END", "T_ARR_BEGIN", "T_ARR_END", "T_STRING", "T_NUMBER", "T_BOOLEAN", "T_NULL", "T_COLON", "T_COMMA", "T_END",
}

type jsonToken struct {
	kind    jsonKind
	at      int // offset in the input
	text    lua.Value
	number  float64 // 0 for false and 1 for true
	message string  // message of an error token
}

// jsonScanner tokenizes JSON. Like Redis, it treats a NUL as the end of the input.
type jsonScanner struct {
	text    string
	at      int
	token   jsonToken // current token
	strict  bool      // reject non-JSON numbers
	scratch buffer    // for strings with escapes
}

// peek returns the byte at offset at, or 0 past the end.
func (s *jsonScanner) peek(at int) byte {
	if at < len(s.text) {
		return s.text[at]
	}
	return 0
}

// next scans a token. Syntax errors become error tokens; only Meter errors are returned.
func (s *jsonScanner) next() error {
	for {
		switch b := s.peek(s.at); b {
		case ' ', '\t', '\n', '\r':
			s.at++
		case '{':
			return s.take(jsonObject, 1)
		case '}':
			return s.take(jsonObjectEnd, 1)
		case '[':
			return s.take(jsonArray, 1)
		case ']':
			return s.take(jsonArrayEnd, 1)
		case ',':
			return s.take(jsonComma, 1)
		case ':':
			return s.take(jsonColon, 1)
		case 0:
			return s.take(jsonEnd, 0)
		case '"':
			return s.string()
		default:
			return s.word(b)
		}
	}
}

func (s *jsonScanner) take(kind jsonKind, size int) error {
	s.token = jsonToken{kind: kind, at: s.at}
	s.at += size
	return s.scratch.meter.Step(4)
}

// fail produces an error token at the current offset.
func (s *jsonScanner) fail(why string) error {
	err := s.take(jsonError, 0)
	s.token.message = why
	return err
}

// word scans a number or keyword.
func (s *jsonScanner) word(first byte) error {
	rest := s.text[s.at:]
	switch {
	case first == '-' || isDigit(first):
		if s.strict && !isStrict(rest) {
			return s.fail("invalid number")
		}
		return s.number(rest)
	case strings.HasPrefix(rest, "true"):
		err := s.take(jsonBoolean, len("true"))
		s.token.number = 1
		return err
	case strings.HasPrefix(rest, "false"):
		return s.take(jsonBoolean, len("false"))
	case strings.HasPrefix(rest, "null"):
		return s.take(jsonNull, len("null"))
	case !s.strict && strings.IndexByte("+iInN", first) >= 0 && !isStrict(rest):
		return s.number(rest)
	}
	return s.fail("invalid token")
}

// isStrict reports whether s is acceptable in strict mode. It returns false only for numbers that C
// accepts but JSON does not, so it returns true for text that is not a number at all.
func isStrict(s string) bool {
	s = strings.TrimPrefix(s, "-")
	if len(s) > 1 && s[0] == '0' {
		return s[1]|0x20 != 'x' && !isDigit(s[1])
	}
	return !strings.HasPrefix(s, "+") && !hasPrefixFold(s, "inf") && !hasPrefixFold(s, "nan")
}

func (s *jsonScanner) number(rest string) error {
	n, size := scanInteger(rest)
	if size == 0 {
		if size = scanNumber(rest); size == 0 {
			return s.fail("invalid number")
		}
		if err := s.scratch.meter.Step(8 + size/4); err != nil {
			return err
		}
		n, _ = lua.ParseNumber(rest[:size])
	}
	err := s.take(jsonNumber, size)
	s.token.number = n
	return err
}

func (s *jsonScanner) string() error {
	start := s.at
	s.at++
	from := s.at // start of the bytes not yet in scratch
	s.scratch.bytes = s.scratch.bytes[:0]
	for {
		switch s.peek(s.at) {
		case '"':
			text, err := s.content(from)
			if err != nil {
				return err
			}
			err = s.take(jsonString, 1)
			s.token.at, s.token.text = start, text
			return err
		case 0:
			return s.fail("unexpected end of string")
		case '\\':
			if err := s.scratch.text(s.text[from:s.at]); err != nil {
				return err
			}
			why, err := s.escape()
			if err != nil {
				return err
			}
			if why != "" {
				return s.fail(why)
			}
			from = s.at
		default:
			s.at++
		}
	}
}

// content returns the string that ends at the current offset.
func (s *jsonScanner) content(from int) (lua.Value, error) {
	if len(s.scratch.bytes) == 0 {
		return substring(s.scratch.meter, s.text, from, s.at)
	}
	if err := s.scratch.text(s.text[from:s.at]); err != nil {
		return lua.Value{}, err
	}
	return s.scratch.result()
}

// escape decodes an escape sequence into scratch. If the sequence is invalid, it returns the
// reason.
func (s *jsonScanner) escape() (why string, err error) {
	if err := s.scratch.grow(utf8.UTFMax); err != nil {
		return "", err
	}
	b := s.peek(s.at + 1)
	if b == 'u' {
		r, size := s.codepoint()
		if size == 0 {
			return "invalid unicode escape code", nil
		}
		s.scratch.bytes = utf8.AppendRune(s.scratch.bytes, r)
		s.at += size
		return "", nil
	}
	i := strings.IndexByte(`"\/btnfr`, b)
	if i < 0 {
		return "invalid escape code", nil
	}
	s.scratch.bytes = append(s.scratch.bytes, "\"\\/\b\t\n\f\r"[i])
	s.at += 2
	return "", nil
}

// codepoint decodes \uXXXX or a surrogate pair. size is 0 if it is invalid.
func (s *jsonScanner) codepoint() (r rune, size int) {
	r = s.hex(s.at + 2)
	if r < 0 {
		return 0, 0
	}
	if r&0xf800 != 0xd800 {
		return r, 6
	}
	if r&0x400 != 0 || s.peek(s.at+6) != '\\' || s.peek(s.at+7) != 'u' {
		return 0, 0
	}
	low := s.hex(s.at + 8)
	if low&^0x3ff != 0xdc00 {
		return 0, 0
	}
	return (r&0x3ff)<<10 + low&0x3ff + 0x10000, 12
}

// hex parses four hex digits, or returns -1.
func (s *jsonScanner) hex(at int) (r rune) {
	for i := range 4 {
		b := s.peek(at + i)
		switch {
		case isDigit(b):
			b -= '0'
		case isHexDigit(b):
			b = b | 0x20 - 'a' + 10
		default:
			return -1
		}
		r = r<<4 | rune(b)
	}
	return r
}
