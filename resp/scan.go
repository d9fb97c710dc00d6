package resp

import (
	"bytes"
	"strconv"
)

// ParseInPlace is like Parse, but a top-level bulk string aliases b instead of being copied. The
// caller must not reuse b.
func ParseInPlace(b []byte) (Value, error) {
	line, rest, ok := bytes.Cut(b, []byte("\r\n"))
	if ok && len(line) > 1 && line[0] == byte(KindBulk) {
		n, err := parseInt(line[1:])
		if err == nil && n >= 0 && n <= MaxBulk && int64(len(rest)) == n+2 && rest[n] == '\r' && rest[n+1] == '\n' {
			return Value{Kind: KindBulk, Str: rest[:n:n]}, nil
		}
	}
	return Parse(b)
}

// ArrayHeader parses the leading "*<n>\r\n" of a reply and returns the rest. ok is false unless the
// reply is a non-null array.
func ArrayHeader(reply []byte) (n int, elements []byte, ok bool) {
	line, elements, found := bytes.Cut(reply, []byte("\r\n"))
	if !found || len(line) < 2 || line[0] != byte(KindArray) {
		return 0, nil, false
	}
	n, err := strconv.Atoi(string(line[1:]))
	return n, elements, err == nil && n >= 0
}

// Len returns the length in bytes of the first reply in b, including nested replies. It does not
// validate b, which must come from a Writer.
func Len(b []byte) int {
	pos := 0
	for left := 1; left > 0; left-- {
		end := pos + bytes.IndexByte(b[pos:], '\n') + 1
		kind := b[pos]
		switch kind {
		case '$', '=', '!', '*', '~', '>', '%', '|':
		default: // a single-line reply
			pos = end
			continue
		}
		n, _ := strconv.Atoi(string(b[pos+1 : end-2]))
		pos = end
		switch {
		case n < 0: // RESP2 null
		case kind == '$' || kind == '=' || kind == '!':
			pos += n + 2
		case kind == '%':
			left += 2 * n
		case kind == '|': // the value follows its attributes
			left += 2*n + 1
		default:
			left += n
		}
	}
	return pos
}
