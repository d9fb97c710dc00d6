package commands

import (
	"bytes"
	"math/big"
	"strings"

	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
)

// longDouble is the number type of INCRBYFLOAT and HINCRBYFLOAT: the x87 extended double
// with 64 bits of mantissa, which is C's long double on the machines where Redis mostly
// runs. It is computed in software, so that all replicas agree, whatever their processors
// are. The zero value is 0.
type longDouble struct {
	f   *big.Float // nil for 0, and if inf is set
	inf bool
}

const (
	ldPrecision = 64
	// ldMaxExp is the upper limit: finite numbers are below 2 to this power.
	ldMaxExp = 16384
	// ldMinExp is the lower limit: half the smallest positive number, which still rounds
	// to zero, is 2 to the power ldMinExp-1.
	ldMinExp = -16445
	// maxLongDouble is the length of the longest text that Redis reads as such a number.
	maxLongDouble = 5*1024 - 1
)

// longDoubleArg is parseLongDouble, and pays for it.
func longDoubleArg(v *keyspace.View, text []byte) (longDouble, error) {
	if len(text) > maxLongDouble {
		return longDouble{}, resp.ErrNotFloat
	}
	v.Spend(parseLongDoubleSteps(text))
	return parseLongDouble(string(text))
}

// parseLongDoubleSteps is the price of parseLongDouble, which computes with all digits of the
// number, including those that its exponent stands for.
func parseLongDoubleSteps(text []byte) int {
	digits := min(len(text), maxLongDouble)
	text = text[:digits]
	mark, perDigit := "eE", 2
	if bytes.ContainsAny(text, "xX") {
		mark, perDigit = "pP", 15
	}
	if i := bytes.LastIndexAny(text, mark); i >= 0 {
		const maxComputed = 60_000 // greater exponents are rejected at once
		if exp, _ := scanExponent(string(text[i+1:])); max(exp, -exp) <= maxComputed {
			digits += max(exp, -exp) / perDigit
		}
	}
	return 40 + len(text) + digits/2 + digits*digits/20_000
}

// formatSteps is the price of append.
func (a longDouble) formatSteps() int {
	if a.f == nil {
		return 0
	}
	bits := max(a.f.MantExp(nil), 0)
	return 60 + bits/2
}

// parseLongDouble reads a number as C's strtold does, but without spaces around it. It
// may be decimal or hexadecimal, inf or infinity. The result is the nearest number; if
// two are equally near, the even one. It refuses nan, and numbers that round to zero or
// infinity. Source: redis/src/util.c:string2ld.
func parseLongDouble(s string) (longDouble, error) {
	if len(s) > maxLongDouble {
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
	// This is far out of range, and the power is too large to compute.
	if exp > 17000 || exp < -38000 {
		return longDouble{}, resp.ErrNotFloat
	}
	f := scale(mantissa, expBase, exp)
	if negative {
		f.Neg(f)
	}
	if e := f.MantExp(nil); e > ldMaxExp || tooSmall(f) {
		return longDouble{}, resp.ErrNotFloat
	}
	return longDouble{f: f}, nil
}

// scanNumber splits a number without a sign into its digits, without the point and
// leading zeros, and the exponent for these digits as an integer.
func scanNumber(s string, base int, expMark byte) (digits string, exp int, ok bool) {
	perDigit := 1 // steps of the exponent; a hexadecimal digit is four bits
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

// scanExponent reads the digits of an exponent. Above a million the exact value does not
// matter.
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

// tooSmall says whether a number that is not 0 rounds to 0.
func tooSmall(f *big.Float) bool {
	var m big.Float
	e := f.MantExp(&m) // 0.5 <= |m| < 1
	half := m.Abs(&m).Cmp(big.NewFloat(0.5)) == 0
	return e < ldMinExp || e == ldMinExp && half
}

// plus returns the sum. It refuses a result that is not finite.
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

// append writes the number as Redis stores it: with 17 decimals, without zeros at the
// end, without an exponent, and never "-0". Source: redis/src/util.c:ld2string,
// LD_STR_HUMAN.
func (a longDouble) append(dst []byte) []byte {
	if a.f == nil || a.f.MantExp(nil) < -64 { // Text would compute thousands of decimals to find 17 zeros
		return append(dst, '0')
	}
	text := strings.TrimRight(a.f.Text('f', 17), "0")
	text = strings.TrimSuffix(text, ".")
	if text == "-0" {
		text = "0"
	}
	return append(dst, text...)
}
