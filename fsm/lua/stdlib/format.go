package stdlib

import (
	"bytes"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/raftkv/raftkv/fsm/lua"
)

// directive is a printf conversion specification.
type directive struct {
	minus, plus, space, alternate, zero bool
	width                               int
	precision                           int // -1 if absent
	verb                                byte
}

func stringFormat(c *lua.Call) error {
	f := c.String(1)
	if c.Err() != nil {
		return c.Err()
	}
	var buf [128]byte
	b := buffer{meter: c.Meter, bytes: buf[:0]}
	for arg := 1; ; {
		i := strings.IndexByte(f, '%')
		if i < 0 {
			break
		}
		if err := b.text(f[:i]); err != nil {
			return err
		}
		if f = f[i+1:]; strings.HasPrefix(f, "%") {
			f = f[1:]
			if err := b.text("%"); err != nil {
				return err
			}
			continue
		}
		if arg++; arg > c.Len() {
			return c.ArgError(arg, "no value")
		}
		d, size, problem := readDirective(f)
		if problem != "" {
			return c.Errorf("invalid format (%s)", problem)
		}
		f = f[size:]
		if err := formatArg(c, &b, d, arg); err != nil {
			return err
		}
	}
	if err := b.text(f); err != nil {
		return err
	}
	v, err := b.result()
	c.Push(v)
	return err
}

// readDirective parses the text after a %. size is the number of bytes consumed.
func readDirective(f string) (d directive, size int, problem string) {
	if f != "" && f[0] >= 'A' { // fast path: a bare verb
		return directive{precision: -1, verb: f[0]}, 1, ""
	}
	at := func(i int) byte {
		if i < len(f) {
			return f[i]
		}
		return 0
	}
	for ; ; size++ {
		switch at(size) {
		case '-':
			d.minus = true
		case '+':
			d.plus = true
		case ' ':
			d.space = true
		case '#':
			d.alternate = true
		case '0':
			d.zero = true
		default:
			if size > 5 {
				return d, 0, "repeated flags"
			}
			return readSizes(d, size, at)
		}
	}
}

// readSizes parses the width and precision, of at most two digits each, and the verb.
func readSizes(d directive, i int, at func(int) byte) (_ directive, size int, problem string) {
	number := func() (n int) {
		for range 2 {
			if isDigit(at(i)) {
				n = n*10 + int(at(i)-'0')
				i++
			}
		}
		return n
	}
	d.width, d.precision = number(), -1
	if at(i) == '.' {
		i++
		d.precision = number()
	}
	if isDigit(at(i)) {
		return d, 0, "width or precision too long"
	}
	if d.verb = at(i); d.verb != 0 {
		i++
	}
	return d, i, ""
}

// formatArg appends argument arg formatted by d.
func formatArg(c *lua.Call, b *buffer, d directive, arg int) error {
	var buf [64]byte
	digits := buf[:0]
	switch d.verb {
	case 'q':
		return quote(c, b, arg)
	case 's':
		return formatText(c, b, d, arg)
	case 'c':
		digits = append(digits, byte(toInt32(c.Number(arg))))
		d.zero = false
	case 'd', 'i':
		digits = d.appendInteger(digits, toInt64(c.Number(arg)))
	case 'o', 'u', 'x', 'X':
		digits = d.appendUnsigned(digits, toUint64(c.Number(arg)))
	case 'e', 'E', 'f', 'g', 'G':
		if d.precision > 17 { // strconv's fast path covers only lower precisions
			if err := c.Step(400); err != nil {
				return err
			}
		}
		digits = d.appendFloat(digits, c.Number(arg))
		d.zero = d.zero && !d.isNonFinite(c.Number(arg))
	case 0:
		return c.Errorf("invalid option '%%' to 'format'")
	default:
		return c.Errorf("invalid option '%%%s' to 'format'", string([]byte{d.verb}))
	}
	if c.Err() != nil {
		return c.Err()
	}
	if len(digits) > 0 && digits[0] == 0 { // a NUL terminates the C string
		digits = digits[:0]
		if d.width--; d.minus {
			d.width = 0
		}
	}
	return d.pad(b, string(digits))
}

func formatText(c *lua.Call, b *buffer, d directive, arg int) error {
	s := c.String(arg)
	if c.Err() != nil {
		return c.Err()
	}
	if d.precision < 0 && len(s) >= 100 {
		return b.text(s)
	}
	if d.precision >= 0 && d.precision < len(s) {
		s = s[:d.precision]
	}
	d.zero = false
	return d.pad(b, cutNUL(s))
}

// pad appends s padded to the width, with spaces or with zeros after the sign.
func (d directive) pad(b *buffer, s string) error {
	missing := d.width - len(s)
	if missing <= 0 {
		return b.text(s)
	}
	if err := b.grow(d.width); err != nil {
		return err
	}
	front := 0
	if d.zero && !d.minus {
		front = signSize(s, d.verb)
		b.bytes = append(b.bytes, s[:front]...)
	}
	if d.minus {
		b.bytes = append(b.bytes, s...)
	}
	fill := byte(' ')
	if d.zero && !d.minus {
		fill = '0'
	}
	for range missing {
		b.bytes = append(b.bytes, fill)
	}
	if !d.minus {
		b.bytes = append(b.bytes, s[front:]...)
	}
	return nil
}

// signSize returns the length of a leading sign or 0x prefix.
func signSize(s string, verb byte) int {
	if s != "" && strings.IndexByte("+- ", s[0]) >= 0 {
		return 1
	}
	if verb|0x20 == 'x' && len(s) > 1 && s[1] == verb {
		return 2
	}
	return 0
}

func (d *directive) appendSign(to []byte, negative bool) []byte {
	switch {
	case negative:
		return append(to, '-')
	case d.plus:
		return append(to, '+')
	case d.space:
		return append(to, ' ')
	}
	return to
}

func (d *directive) appendInteger(to []byte, n int64) []byte {
	to = d.appendSign(to, n < 0)
	magnitude := uint64(n)
	if n < 0 {
		magnitude = -magnitude
	}
	return d.appendDigits(to, magnitude, 10)
}

func (d *directive) appendUnsigned(to []byte, n uint64) []byte {
	switch d.verb {
	case 'o':
		to = d.appendDigits(to, n, 8)
		if d.alternate && (len(to) == 0 || to[0] != '0') {
			to = slices.Insert(to, 0, '0')
		}
		return to
	case 'u':
		return d.appendDigits(to, n, 10)
	}
	if d.alternate && n != 0 {
		to = append(to, '0', d.verb)
	}
	start := len(to)
	to = d.appendDigits(to, n, 16)
	if d.verb == 'X' {
		upper(to[start:])
	}
	return to
}

// appendDigits appends n with at least d.precision digits. An explicit precision disables zero
// padding.
func (d *directive) appendDigits(to []byte, n uint64, base int) []byte {
	var buf [64]byte
	digits := buf[:0]
	if n != 0 || d.precision != 0 {
		digits = strconv.AppendUint(digits, n, base)
	}
	for range d.precision - len(digits) {
		to = append(to, '0')
	}
	if d.precision >= 0 {
		d.zero = false
	}
	return append(to, digits...)
}

func (d *directive) isNonFinite(n float64) bool { return n != n || math.IsInf(n, 0) }

func (d *directive) appendFloat(to []byte, n float64) []byte {
	start := len(to)
	to = d.appendSign(to, math.Signbit(n))
	switch n = math.Abs(n); {
	case n != n:
		to = append(to, "nan"...)
	case math.IsInf(n, 0):
		to = append(to, "inf"...)
	default:
		to = d.appendFinite(to, n)
	}
	if d.verb < 'a' {
		upper(to[start:])
	}
	return to
}

func (d *directive) appendFinite(to []byte, n float64) []byte {
	precision := d.precision
	if precision < 0 {
		precision = 6
	}
	verb := d.verb | 0x20
	if verb != 'g' {
		start := len(to)
		to = strconv.AppendFloat(to, n, verb, precision, 64)
		if d.alternate && precision == 0 {
			to = addPoint(to, start)
		}
		return to
	}
	precision = max(precision, 1)
	if !d.alternate {
		return strconv.AppendFloat(to, n, 'g', precision, 64)
	}
	// With #, trailing zeros are kept. The exponent after rounding selects the notation.
	start := len(to)
	to = strconv.AppendFloat(to, n, 'e', precision-1, 64)
	exponent, _ := strconv.Atoi(string(to[bytes.LastIndexByte(to, 'e')+1:]))
	if exponent >= -4 && exponent < precision {
		to = strconv.AppendFloat(to[:start], n, 'f', precision-1-exponent, 64)
	}
	return addPoint(to, start)
}

// addPoint adds a decimal point after the mantissa if it has none.
func addPoint(to []byte, start int) []byte {
	end := start
	for end < len(to) && to[end] != 'e' {
		if to[end] == '.' {
			return to
		}
		end++
	}
	return slices.Insert(to, end, '.')
}

func upper(text []byte) {
	for i, b := range text {
		if 'a' <= b && b <= 'z' {
			text[i] = b - 0x20
		}
	}
}

// quote implements %q.
func quote(c *lua.Call, b *buffer, arg int) error {
	s := c.String(arg)
	if c.Err() != nil {
		return c.Err()
	}
	if err := b.text(`"`); err != nil {
		return err
	}
	for {
		i := strings.IndexAny(s, "\"\\\n\r\x00")
		if i < 0 {
			break
		}
		if err := b.text(s[:i]); err != nil {
			return err
		}
		escaped := "\\" + s[i:i+1]
		switch s[i] {
		case '\r':
			escaped = `\r`
		case 0:
			escaped = `\000`
		}
		if err := b.text(escaped); err != nil {
			return err
		}
		s = s[i+1:]
	}
	if err := b.text(s); err != nil {
		return err
	}
	return b.text(`"`)
}
