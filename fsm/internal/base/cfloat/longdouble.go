package cfloat

import (
	"bytes"
	"math/big"
	"strings"

	"github.com/raftkv/raftkv/resp"
)

// LongDouble is the number type of INCRBYFLOAT and HINCRBYFLOAT: the x87 extended double with a
// 64-bit mantissa, which is C's long double on x86. It is emulated in software so that replicas
// agree on any CPU. The zero value is 0.
type LongDouble struct {
	F   *big.Float // nil for zero and infinity
	Inf bool
}

const (
	// Precision is the number of bits in the mantissa.
	Precision = 64
	// MaxExp marks the overflow threshold: finite numbers are below 2^MaxExp.
	MaxExp = 16384
	// minExp marks the underflow threshold: 2^(minExp-1) is half the smallest positive number
	// and rounds to zero.
	minExp = -16445
	// MaxLongDoubleLen is the maximum length of a string that Redis accepts as a long double.
	MaxLongDoubleLen = 5*1024 - 1
)

// ParseLongDoubleSteps returns the cost of ParseLongDouble, which expands every digit, including
// the digits implied by the exponent.
func ParseLongDoubleSteps(text []byte) int {
	digits := min(len(text), MaxLongDoubleLen)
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

// FormatSteps returns the cost of formatting a with the append method.
func (a LongDouble) FormatSteps() int {
	if a.F == nil {
		return 0
	}
	bits := max(a.F.MantExp(nil), 0)
	return 60 + bits/2
}

// ParseLongDouble parses a decimal or hexadecimal number, inf or infinity like C's strtold,
// rounding to nearest even. It rejects surrounding spaces, NaN, overflow and underflow to zero.
// Source: redis/src/util.c:string2ld.
func ParseLongDouble(s string) (LongDouble, error) {
	if len(s) > MaxLongDoubleLen {
		return LongDouble{}, resp.ErrNotFloat
	}
	text := s
	negative := strings.HasPrefix(text, "-")
	if negative || strings.HasPrefix(text, "+") {
		text = text[1:]
	}
	if lower := strings.ToLower(text); lower == "inf" || lower == "infinity" {
		return LongDouble{Inf: true}, nil
	}
	base, expBase, expMark := 10, int64(10), byte('e')
	if len(text) > 2 && text[0] == '0' && text[1]|0x20 == 'x' {
		text, base, expBase, expMark = text[2:], 16, 2, 'p'
	}
	digits, exp, ok := scanNumber(text, base, expMark)
	if !ok {
		return LongDouble{}, resp.ErrNotFloat
	}
	if digits == "" {
		return LongDouble{}, nil
	}
	mantissa, _ := new(big.Int).SetString(digits, base)
	// Far out of range, and too expensive to compute.
	if exp > 17000 || exp < -38000 {
		return LongDouble{}, resp.ErrNotFloat
	}
	f := scale(mantissa, expBase, exp)
	if negative {
		f.Neg(f)
	}
	if e := f.MantExp(nil); e > MaxExp || underflows(f) {
		return LongDouble{}, resp.ErrNotFloat
	}
	return LongDouble{F: f}, nil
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
	f := new(big.Float).SetPrec(Precision)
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
	return e < minExp || e == minExp && half
}

// Plus returns a+b, or an error if the sum is not finite.
func (a LongDouble) Plus(b LongDouble) (LongDouble, error) {
	if a.Inf || b.Inf {
		return LongDouble{}, resp.ErrNaNOrInf
	}
	if a.F == nil || b.F == nil {
		if a.F == nil {
			return b, nil
		}
		return a, nil
	}
	sum := new(big.Float).SetPrec(Precision).Add(a.F, b.F)
	if sum.MantExp(nil) > MaxExp {
		return LongDouble{}, resp.ErrNaNOrInf
	}
	return LongDouble{F: sum}, nil
}

// Append formats a as Redis stores it: up to 17 decimals, no trailing zeros, no exponent and never
// "-0". Source: redis/src/util.c:ld2string, LD_STR_HUMAN.
func (a LongDouble) Append(dst []byte) []byte {
	if a.F == nil || a.F.MantExp(nil) < -64 { // Text would compute thousands of digits just to print zeros
		return append(dst, '0')
	}
	text := strings.TrimRight(a.F.Text('f', 17), "0")
	text = strings.TrimSuffix(text, ".")
	if text == "-0" {
		text = "0"
	}
	return append(dst, text...)
}
