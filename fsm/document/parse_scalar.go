package document

import (
	"encoding/binary"
	"math"
	"math/bits"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

// specialBytes tests eight bytes of text. The lowest set bit of the result is in the first byte that a JSON string
// must escape.
func specialBytes(w uint64) uint64 {
	const ones, highBits = 0x0101010101010101, 0x8080808080808080
	return ((w - ones*' ') | ((w ^ ones*'"') - ones) | ((w ^ ones*'\\') - ones)) &^ w & highBits
}

// plainPrefix returns how many bytes at the start of text stand for themselves in a JSON string.
func plainPrefix(text []byte) (n int) {
	for ; n+8 <= len(text); n += 8 {
		if special := specialBytes(binary.LittleEndian.Uint64(text[n:])); special != 0 {
			return n + bits.TrailingZeros64(special)/8
		}
	}
	for n < len(text) && text[n] >= ' ' && text[n] != '"' && text[n] != '\\' {
		n++
	}
	return n
}

// The characters with a short escape, and the letters that stand for them.
const (
	escapedChars  = "\"\\\b\f\n\r\t/"
	escapeLetters = `"\bfnrt/`
)

func (p *parser) string() bool {
	p.unescaped = p.unescaped[:0]
	for p.at++; ; {
		plain := p.text[p.at : p.at+plainPrefix(p.text[p.at:])]
		switch p.at += len(plain); p.next() {
		case '"':
			if p.at++; len(p.unescaped) > 0 {
				plain = append(p.unescaped, plain...)
			}
			p.addString(plain)
			return true
		case '\\':
			if p.unescaped = append(p.unescaped, plain...); !p.escape() {
				return false
			}
		default:
			return p.reject(`control character (\u0000-\u001F) found while parsing a string`, eofInString)
		}
	}
}

func (p *parser) escape() bool {
	const loneSurrogate = "lone leading surrogate in hex escape"
	p.at++
	if i := strings.IndexByte(escapeLetters, p.next()); i >= 0 {
		p.at++
		p.unescaped = append(p.unescaped, escapedChars[i])
		return true
	}
	if p.next() != 'u' {
		return p.reject("invalid escape", eofInString)
	}
	p.at++
	r, ok := p.hex()
	if ok && utf16.IsSurrogate(r) {
		if r >= 0xdc00 {
			return p.fail(loneSurrogate)
		}
		for _, c := range []byte(`\u`) {
			if p.next() != c {
				return p.reject("unexpected end of hex escape", eofInString)
			}
			p.at++
		}
		var low rune
		low, ok = p.hex()
		r = utf16.DecodeRune(r, low)
		ok = ok && (r != utf8.RuneError || p.fail(loneSurrogate))
	}
	p.unescaped = utf8.AppendRune(p.unescaped, r)
	return ok
}

func (p *parser) hex() (r rune, ok bool) {
	if p.at += 4; p.at > len(p.text) {
		p.at = len(p.text)
		return 0, p.fail(eofInString)
	}
	n, err := strconv.ParseUint(string(p.text[p.at-4:p.at]), 16, 16)
	return rune(n), err == nil || p.fail("invalid escape")
}

func isDigit(c byte) bool { return c-'0' <= 9 }

// digitString accumulates decimal digits.
type digitString struct {
	value    uint64
	overflow bool
}

// digits consumes one or more digits.
func (p *parser) digits(d *digitString) bool {
	start := p.at
	for ; isDigit(p.next()); p.at++ {
		digit := uint64(p.text[p.at] - '0')
		if d.value >= math.MaxUint64/10 && (d.value > math.MaxUint64/10 || digit > math.MaxUint64%10) {
			d.overflow = true
		}
		d.value = 10*d.value + digit
	}
	return p.at > start || p.reject("invalid number", eofInValue)
}

func (p *parser) number() bool {
	start, negative := p.at, p.next() == '-'
	if negative {
		p.at++
	}
	var d digitString
	if p.next() == '0' {
		if p.at++; isDigit(p.next()) {
			return p.reject("invalid number", "")
		}
	} else if !p.digits(&d) {
		return false
	}
	switch c := p.next(); {
	case c == '.' || c|0x20 == 'e' || d.overflow || negative && (d.value == 0 || d.value > 1<<63):
		return p.float(start, d)
	case negative:
		p.data = appendInt(p.data, -int64(d.value))
	default:
		p.data = appendUint(p.data, d.value)
	}
	return true
}

// float consumes the rest of a number whose whole part is d.
func (p *parser) float(start int, d digitString) bool {
	exponent := 0
	if p.next() == '.' {
		p.at++
		first := p.at
		if !p.digits(&d) {
			return false
		}
		exponent = first - p.at
	}
	if p.next()|0x20 == 'e' {
		p.at++
		sign, e := 1, digitString{}
		if c := p.next(); c == '-' || c == '+' {
			if p.at++; c == '-' {
				sign = -1
			}
		}
		if !p.digits(&e) {
			return false
		}
		d.overflow = d.overflow || e.overflow || e.value > math.MaxInt16
		exponent += sign * int(e.value&math.MaxInt16)
	}
	if short, ok := newDecimal(d.value, exponent, p.text[start] == '-'); ok && !d.overflow {
		p.data = short.appendPacked(p.data)
		return true
	}
	f, err := strconv.ParseFloat(string(p.text[start:p.at]), 64)
	p.data = appendBinaryFloat(p.data, f)
	return (err == nil || p.fail("number out of range")) && p.spend(floatSteps(f, d))
}

// floatSteps returns the price of parsing f. strconv may need arbitrary precision for a tiny or long number.
func floatSteps(f float64, d digitString) int {
	const tiny = 1e-300
	switch {
	case math.Abs(f) < tiny:
		return 1000
	case d.overflow:
		return 50
	}
	return 12
}

// roundingSteps is the price of shortening a number to a Precision.
const roundingSteps = 30

// roundLast rounds the number at p.data[start:] to p.precision.
func (p *parser) roundLast(start int) bool {
	f := p.precision.round(Value{data: p.data[start:]}.Float())
	if !isFinite(f) {
		return p.fail("value out of range for " + p.precision.name)
	}
	p.data = appendFloat(p.data[:start], p.precision.shorten(f))
	return p.spend(roundingSteps)
}
