package upstash

import (
	"bufio"
	"bytes"
	"encoding/base64"
	"fmt"
	"unicode/utf8"

	"github.com/raftkv/raftkv/resp/decimal"
)

// An encoder converts well-formed RESP2 replies to JSON without copying them. Its methods return the bytes after the value
// that they have written. Write errors stay in the Writer.
type encoder struct {
	*bufio.Writer
	base64 bool // strings are encoded
}

func (e *encoder) text(s string) { _, _ = e.WriteString(s) }
func (e *encoder) raw(b []byte)  { _, _ = e.Write(b) }

// cutLine returns the first line of b without its type byte.
func cutLine(b []byte) (line, rest []byte) {
	line, rest, _ = bytes.Cut(b[1:], []byte("\r\n"))
	return line, rest
}

// reply writes the object for one command's reply.
func (e *encoder) reply(b []byte) (rest []byte) {
	if b[0] == '-' {
		return e.value(b)
	}
	e.text(`{"result":`)
	if after, ok := bytes.CutPrefix(b, []byte("+OK\r\n")); ok { // the client decodes an OK only inside an array
		rest = after
		e.text(`"OK"`)
	} else {
		rest = e.value(b)
	}
	e.text("}")
	return rest
}

func (e *encoder) error(text []byte) {
	e.text(`{"error":`)
	e.quote(text)
	e.text("}")
}

func (e *encoder) value(b []byte) (rest []byte) {
	line, rest := cutLine(b)
	switch kind := b[0]; {
	case kind == '+':
		e.string(line)
	case kind == '-':
		e.error(line)
	case kind == ':':
		e.raw(line)
	case line[0] == '-':
		e.text("null")
	case kind == '$':
		n, _ := decimal.ParseInt(line)
		e.string(rest[:n])
		return rest[n+2:]
	default:
		return e.elements(b, e.value)
	}
	return rest
}

// elements writes an array, and calls write for each element.
func (e *encoder) elements(b []byte, write func([]byte) []byte) (rest []byte) {
	line, rest := cutLine(b)
	n, _ := decimal.ParseInt(line)
	e.text("[")
	for i := range n {
		if i > 0 {
			e.text(",")
		}
		rest = write(rest)
	}
	e.text("]")
	return rest
}

func (e *encoder) string(s []byte) {
	if !e.base64 {
		e.quote(s)
		return
	}
	const chunk = 3 * 256 // needs no padding
	e.text(`"`)
	for ; len(s) > 0; s = s[min(len(s), chunk):] {
		e.raw(base64.StdEncoding.AppendEncode(e.AvailableBuffer(), s[:min(len(s), chunk)]))
	}
	e.text(`"`)
}

// quote writes a JSON string, in which each byte that is not UTF-8 becomes U+FFFD.
func (e *encoder) quote(s []byte) {
	e.text(`"`)
	plain := 0 // s[:plain] needs no escapes
	for plain < len(s) {
		r, n := utf8.DecodeRune(s[plain:])
		if r >= ' ' && r != '"' && r != '\\' && (r != utf8.RuneError || n > 1) {
			plain += n
			continue
		}
		if e.raw(s[:plain]); r == '"' || r == '\\' {
			e.raw(append(e.AvailableBuffer(), '\\', byte(r)))
		} else {
			e.raw(fmt.Appendf(e.AvailableBuffer(), `\u%04x`, r))
		}
		s, plain = s[plain+1:], 0
	}
	e.raw(s)
	e.text(`"`)
}
