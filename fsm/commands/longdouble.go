package commands

import (
	"bytes"
	"math/big"
	"strings"

	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
)

// longDouble is the number type of INCRBYFLOAT and HINCRBYFLOAT: the x87 extended double with a
// 64-bit mantissa, which is C's long double on x86. It is emulated in software so that replicas
// agree on any CPU. The zero value is 0.
type longDouble struct {
	f   *big.Float // nil for zero and infinity
	inf bool
}

const (
	ldPrecision = 64
	// ldMaxExp marks the overflow threshold: finite numbers are below 2^ldMaxExp.
	ldMaxExp = 16384
	// ldMinExp marks the underflow threshold: 2^(ldMinExp-1) is half the smallest positive number
	// and rounds to zero.
	ldMinExp = -16445
	// maxLongDoubleLen is the maximum length of a string that Redis accepts as a long double.
	maxLongDoubleLen = 5*1024 - 1
)

// longDoubleArg is like parseLongDouble but charges v for the work.
func longDoubleArg(v *keyspace.View, text []byte) (longDouble, error) {
	if len(text) > maxLongDoubleLen {
		return longDouble{}, resp.ErrNotFloat
	}
	v.Spend(parseLongDoubleSteps(text))
	return parseLongDouble(string(text))
}

// parseLongDoubleSteps returns the cost of parseLongDouble, which expands every digit, including
// the digits implied by the exponent.
func parseLongDoubleSteps(text []byte) int {
	digits := min(len(text), maxLongDoubleLen)
	text = text[:digits]
	mark, perDigit := "eE", 2
	if bytes.ContainsAny(text, "xX") {
		mark, perDigit = "pP", 15
	}
	if i := bytes.LastIndexAny(text, mark); i >= 0 {
		const maxComputed = 60_000 // larger exponents are rejected up front
		if exp, _ := scanExponent(string(text[i+1:])); max(exp, -exp) <= maxComputed {
			digits += max(exp, -exp) / perDigit
		}
	}
	return 40 + len(text) + digits/2 + digits*digits/20_000
}

// formatSteps returns the cost of formatting a with the append method.
func (a longDouble) formatSteps() int {
	if a.f == nil {
		return 0
	}
	bits := max(a.f.MantExp(nil), 0)
	return 60 + bits/2
}

// parseLongDouble parses a decimal or hexadecimal number, inf or infinity like C's strtold,
// rounding to nearest even. It rejects surrounding spaces, NaN, overflow and underflow to zero.
// Source: redis/src/util.c:string2ld.
func parseLongDouble(s string) (longDouble, error) {
	if len(s) > maxLongDoubleLen {
		return longDouble{}, resp.ErrNotFloat
	}
	text := s
	negative := strings.HasPrefix(text, "-")
	if negative || strings.HasPrefix(text, "+") {
		text = text[1:]
	}
	if lower := strings.ToLower(text); lower == "inf" || lower == "infinity" {
		return longDouble{inf: true}, nil
	}
	base, expBase, expMark := 10, int64(10), byte('e')
	if len(text) > 2 && text[0] == '0' && text[1]|0x20 == 'x' {
		text, base, expBase, expMark = text[2:], 16, 2, 'p'
	}
	digits, exp, ok := scanNumber(text, base, expMark)
	if !ok {
		return longDouble{}, resp.ErrNotFloat
	}
	if digits == "" {
		return longDouble{}, nil
	}
	mantissa, _ := new(big.Int).SetString(digits, base)
	// Far out of range, and too expensive to compute.
	if exp > 17000 || exp < -38000 {
		return longDouble{}, resp.ErrNotFloat
	}
	f := scale(mantissa, expBase, exp)
	if negative {
		f.Neg(f)
	}
	if e := f.MantExp(nil); e > ldMaxExp || underflows(f) {
		return longDouble{}, resp.ErrNotFloat
	}
	return longDouble{f: f}, nil
}

// scanNumber splits an unsigned number into an integer mantissa without leading zeros and the
// matching exponent.
func scanNumber(s string, base int, expMark byte) (digits string, exp int, ok bool) {
	perDigit := 1 // exponent per digit; a hex digit is four bits
	if base == 16 {
		perDigit = 4
	}
	var b strings.Builder
	i, point, any := 0, false, false
	for ; i < len(s); i++ {
		c := s[i]
		switch {
		case c == '.' && !point:
			point = true
			continue
		case !isDigit(c, base):
		default:
			any = true
			if c != '0' || b.Len() > 0 {
				b.WriteByte(c)
			}
			if point {
				exp -= perDigit
			}
			continue
		}
		break
	}
	if !any {
		return "", 0, false
	}
	if i == len(s) {
		return b.String(), exp, true
	}
	if s[i]|0x20 != expMark {
		return "", 0, false
	}
	written, ok := scanExponent(s[i+1:])
	return b.String(), exp + written, ok
}

func isDigit(c byte, base int) bool {
	return '0' <= c && c <= '9' || base == 16 && 'a' <= c|0x20 && c|0x20 <= 'f'
}

// scanExponent parses an exponent, saturating at one million.
func scanExponent(s string) (n int, ok bool) {
	negative := strings.HasPrefix(s, "-")
	if negative || strings.HasPrefix(s, "+") {
		s = s[1:]
	}
	for i := range len(s) {
		if !isDigit(s[i], 10) {
			return 0, false
		}
		n = min(n*10+int(s[i]-'0'), 1_000_000)
	}
	if negative {
		n = -n
	}
	return n, len(s) > 0
}

// scale returns mantissa * base^exp, rounded once.
func scale(mantissa *big.Int, base int64, exp int) *big.Float {
	f := new(big.Float).SetPrec(ldPrecision)
	power := exp
	if power < 0 {
		power = -power
	}
	pow := new(big.Int).Exp(big.NewInt(base), big.NewInt(int64(power)), nil)
	if exp >= 0 {
		return f.SetInt(mantissa.Mul(mantissa, pow))
	}
	return f.Quo(new(big.Float).SetInt(mantissa), new(big.Float).SetInt(pow)) // both are exact
}

// underflows reports whether the nonzero number f rounds to 0.
func underflows(f *big.Float) bool {
	var m big.Float
	e := f.MantExp(&m) // 0.5 <= |m| < 1
	half := m.Abs(&m).Cmp(big.NewFloat(0.5)) == 0
	return e < ldMinExp || e == ldMinExp && half
}

// plus returns a+b, or an error if the sum is not finite.
func (a longDouble) plus(b longDouble) (longDouble, error) {
	if a.inf || b.inf {
		return longDouble{}, resp.ErrNaNOrInf
	}
	if a.f == nil || b.f == nil {
		if a.f == nil {
			return b, nil
		}
		return a, nil
	}
	sum := new(big.Float).SetPrec(ldPrecision).Add(a.f, b.f)
	if sum.MantExp(nil) > ldMaxExp {
		return longDouble{}, resp.ErrNaNOrInf
	}
	return longDouble{f: sum}, nil
}

// append formats a as Redis stores it: up to 17 decimals, no trailing zeros, no exponent and never
// "-0". Source: redis/src/util.c:ld2string, LD_STR_HUMAN.
func (a longDouble) append(dst []byte) []byte {
	if a.f == nil || a.f.MantExp(nil) < -64 { // Text would compute thousands of digits just to print zeros
		return append(dst, '0')
	}
	text := strings.TrimRight(a.f.Text('f', 17), "0")
	text = strings.TrimSuffix(text, ".")
	if text == "-0" {
		text = "0"
	}
	return append(dst, text...)
}
