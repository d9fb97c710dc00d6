package decimal

import (
	"math"
	"math/big"
	"math/bits"
	"strconv"
)

// AppendDouble appends f as Redis 7.2 formats a double in replies: integers up to 2^62 without a
// decimal point, other numbers in the shortest form that round-trips, and inf, -inf or nan. Redis
// uses Grisu2, so about one number in a thousand gets an extra digit. Source:
// redis/src/util.c:d2string, double2ll.
func AppendDouble(b []byte, f float64) []byte {
	const maxInt = 1 << 62
	switch {
	case math.IsInf(f, 1):
		return append(b, "inf"...)
	case math.IsInf(f, -1):
		return append(b, "-inf"...)
	case math.IsNaN(f):
		return append(b, "nan"...)
	case f == 0 && math.Signbit(f):
		return append(b, "-0"...)
	case -maxInt <= f && f <= maxInt && f == math.Trunc(f):
		return strconv.AppendInt(b, int64(f), 10)
	}
	return AppendShortest(b, f)
}

// AppendShortest is like AppendDouble, but large integers may get an exponent. Redis uses this form
// for doubles other than scores in replies. Source: redis/deps/fpconv/fpconv_dtoa.c.
func AppendShortest(b []byte, f float64) []byte {
	if f == 0 || math.IsInf(f, 0) || math.IsNaN(f) {
		return AppendDouble(b, f)
	}
	if f < 0 {
		b, f = append(b, '-'), -f
	}
	var digits [20]byte
	n, exp := shortest(&digits, f)
	return appendDigits(b, digits[:n], exp)
}

// AppendLongDouble appends f as Redis before 7.2 formats a double in replies: C's "%.17g", or inf,
// -inf or nan.
func AppendLongDouble(b []byte, f float64) []byte {
	if math.IsInf(f, 0) || math.IsNaN(f) {
		return AppendDouble(b, f)
	}
	return strconv.AppendFloat(b, f, 'g', 17, 64)
}

// appendDigits appends digits × 10^exp, in plain notation unless that needs many zeros.
func appendDigits(b, digits []byte, exp int) []byte {
	scientific := exp + len(digits) - 1 // exponent in scientific notation
	switch {
	case exp >= 0 && scientific < len(digits)+7:
		b = append(b, digits...)
		return appendZeros(b, exp)
	case exp < 0 && (exp > -7 || -4 < scientific && scientific < 4):
		point := len(digits) + exp
		if point <= 0 {
			b = appendZeros(append(b, "0."...), -point)
			return append(b, digits...)
		}
		b = append(append(b, digits[:point]...), '.')
		return append(b, digits[point:]...)
	}
	b = append(b, digits[0])
	if len(digits) > 1 {
		b = append(append(b, '.'), digits[1:]...)
	}
	b = append(b, 'e')
	if scientific >= 0 {
		b = append(b, '+')
	}
	return strconv.AppendInt(b, int64(scientific), 10)
}

func appendZeros(b []byte, n int) []byte {
	for range n {
		b = append(b, '0')
	}
	return b
}

// diyFloat is the number frac × 2^exp, the "diy_fp" of the Grisu paper.
type diyFloat struct {
	frac uint64
	exp  int
}

// times returns the product, rounded to 64 bits.
func (a diyFloat) times(b diyFloat) diyFloat {
	hi, lo := bits.Mul64(a.frac, b.frac)
	return diyFloat{hi + lo>>63, a.exp + b.exp + 64}
}

// shortest computes decimal digits and an exponent that round-trip to f, which must be positive and
// finite. It uses Grisu2 (Florian Loitsch, "Printing Floating-Point Numbers Quickly and Accurately
// with Integers", 2010) to match Redis; other algorithms sometimes pick different digits.
func shortest(digits *[20]byte, f float64) (n, exp int) {
	const fraction, bias = 52, 1075
	word := math.Float64bits(f)
	w := diyFloat{word & (1<<fraction - 1), int(word >> fraction)}
	if w.exp == 0 {
		w.exp = 1 // subnormal
	} else {
		w.frac |= 1 << fraction
	}
	w.exp -= bias

	// Every number between the midpoints to f's neighbors parses back as f.
	upper := diyFloat{w.frac<<1 + 1, w.exp - 1}
	down := 1
	if w.frac == 1<<fraction {
		down = 2 // the lower neighbor is half as far away
	}
	lower := diyFloat{w.frac<<down - 1, w.exp - down}
	shift := bits.LeadingZeros64(upper.frac)
	upper = diyFloat{upper.frac << shift, upper.exp - shift}
	lower.frac <<= lower.exp - upper.exp
	w.frac <<= w.exp - upper.exp

	ten, k := powerFor(upper.exp)
	w = diyFloat{w.frac, upper.exp}.times(ten)
	lower = diyFloat{lower.frac, upper.exp}.times(ten)
	upper = upper.times(ten)
	lower.frac++ // the products may be off by one
	upper.frac--
	n, exp = generateDigits(digits, upper, upper.frac-lower.frac, upper.frac-w.frac)
	return n, exp - k
}

// generateDigits emits digits of upper until the remainder is within delta. It then rounds the last
// digit toward the exact value, which is upper - below.
func generateDigits(digits *[20]byte, upper diyFloat, delta, below uint64) (n, exp int) {
	point := -upper.exp
	whole, rest := upper.frac>>point, upper.frac&(1<<point-1)
	unit := uint64(1_000_000_000)
	for exp = 9; exp >= 0; exp-- {
		if digit := whole / unit; digit > 0 || n > 0 {
			digits[n] = '0' + byte(digit)
			n++
		}
		whole %= unit
		if left := whole<<point + rest; left <= delta {
			roundLastDigit(&digits[n-1], roundState{left, delta, below, unit << point})
			return n, exp
		}
		unit /= 10
	}
	for ; ; exp-- {
		rest, delta, below = rest*10, delta*10, below*10
		if digit := rest >> point; digit > 0 || n > 0 {
			digits[n] = '0' + byte(digit)
			n++
		}
		rest &= 1<<point - 1
		if rest < delta {
			roundLastDigit(&digits[n-1], roundState{rest, delta, below, 1 << point})
			return n, exp
		}
	}
}

// roundState holds the inputs of roundLastDigit: the remainder cut off (left), its allowed maximum
// (delta), the remainder of the exact value (below), and the weight of the last digit (unit).
type roundState struct{ left, delta, below, unit uint64 }

func roundLastDigit(last *byte, a roundState) {
	for a.left < a.below && a.delta-a.left >= a.unit &&
		(a.left+a.unit < a.below || a.below-a.left > a.left+a.unit-a.below) {
		*last--
		a.left += a.unit
	}
}

// The cached powers of ten are 10^(firstPower + i*powerStep).
const (
	firstPower = -348
	powerStep  = 8
)

var powers = func() (all [87]diyFloat) {
	one := big.NewInt(1)
	for i := range all {
		k := firstPower + i*powerStep
		ten := new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(max(k, -k))), nil)
		exp := 0
		if k < 0 { // scale so that the quotient has slightly more than 64 bits
			exp = ten.BitLen() + 70
			ten.Div(new(big.Int).Lsh(one, uint(exp)), ten)
		}
		more := ten.BitLen() - 64
		if more > 0 {
			ten.Rsh(ten, uint(more-1)).Add(ten, one).Rsh(ten, 1) // round to nearest
		} else {
			ten.Lsh(ten, uint(-more))
		}
		all[i] = diyFloat{ten.Uint64(), more - exp}
	}
	return all
}()

// powerFor returns the cached power 10^k that scales a number with binary exponent exp into the
// exponent range [-60, -32].
func powerFor(exp int) (ten diyFloat, k int) {
	const log2 = 0.30102999566398114
	i := (int(-float64(exp+len(powers))*log2) - firstPower) / powerStep
	for {
		switch got := exp + powers[i].exp + 64; {
		case got < -60:
			i++
		case got > -32:
			i--
		default:
			return powers[i], firstPower + i*powerStep
		}
	}
}
