package libm

import (
	"math"
	"math/bits"
)

var (
	halfPi = Number{math.Pi / 2, 6.123233995736766e-17}

	// Coefficients of sin(x)/x, cos(x) and atan(x)/x, in powers of -x^2.
	sineSeries   = coefficients(12, func(i float64, last Number) Number { return last.div(Number{2 * i * (2*i + 1), 0}) })
	cosineSeries = coefficients(12, func(i float64, last Number) Number { return last.div(Number{2 * i * (2*i - 1), 0}) })
	atanSeries   = logSeries
)

// twoOverPi holds the fractional bits of 2/pi, preceded by a zero word.
var twoOverPi = [...]uint64{
	0, 0xa2f9836e4e441529, 0xfc2757d1f534ddc0, 0xdb6295993c439041, 0xfe5163abdebbc561, 0xb7246e3a424dd2e0, 0x06492eea09d1921c,
	0xfe1deb1cb129a73e, 0xe88235f52ebb4484, 0xe99c7026b45f7e41, 0x3991d639835339f4, 0x9c845f8bbdf9283b, 0x1ff897ffde05980f,
	0xef2f118b5a0a6d1f, 0x6d367ecf27cb09b7, 0x4f463f669e5fea2d, 0x7527bac7ebe5f17b, 0x3d0739f78a5292ea, 0x6bfb5fb11f8d5d08,
	0x56033046fc7b6bab, 0xf0cfbc209af4361d,
}

// reduce splits positive x into quarters*pi/2 plus a remainder of at most pi/4, using Payne-Hanek
// reduction.
func reduce(x float64) (left Number, quarters int) {
	if x < math.Pi/4 {
		return Number{x, 0}, 0
	}
	b := math.Float64bits(x)
	mantissa := b&(1<<52-1) | 1<<52
	from := int(b>>52) - 1023 - 52 - 2 + 64 // earlier bits contribute only whole turns
	var product [4]uint64
	var carry uint64
	for i := 3; i >= 0; i-- {
		at, shift := from/64+i, from%64
		word := twoOverPi[at] << shift
		if at+1 < len(twoOverPi) {
			word |= twoOverPi[at+1] >> (64 - shift)
		}
		high, low := bits.Mul64(mantissa, word)
		low, c := bits.Add64(low, carry, 0)
		product[i], carry = low, high+c
	}
	quarters = int(product[0] >> 62)
	// The bits after the two quadrant bits are a signed fraction of pi/2.
	high := int64(product[0]<<2 | product[1]>>62)
	if high < 0 {
		quarters++
	}
	fraction := fromInt(high).scaleDown(64)
	for i := 1; i < 3; i++ {
		rest := product[i]<<2 | product[i+1]>>62
		fraction = fraction.plus(fromInt(int64(rest >> 1)).scaleDown(64*i + 63))
	}
	return fraction.times(halfPi), quarters
}

// fromInt converts n without rounding.
func fromInt(n int64) Number { return sum(float64(float64(n>>32)*(1<<32)), float64(n&(1<<32-1))) }

// sine returns sin(r + quarters*pi/2).
func sine(r Number, quarters int) Number {
	z := r.times(r)
	z = Number{-z.Hi, -z.Lo}
	s := series(cosineSeries, z)
	if quarters&1 == 0 {
		s = r.times(series(sineSeries, z))
	}
	if quarters&2 != 0 {
		return Number{-s.Hi, -s.Lo}
	}
	return s
}

// nanResult returns the NaN that a trigonometric function yields for an infinite or NaN x.
func nanResult(x float64) float64 {
	if x != x {
		return x
	}
	return negativeNaN
}

// Sin returns the sine of x.
func Sin(x float64) float64 {
	if x-x != 0 { // infinite or NaN
		return nanResult(x)
	}
	r, quarters := reduce(math.Abs(x))
	return math.Copysign(1, x) * sine(r, quarters).Hi
}

// Cos returns the cosine of x.
func Cos(x float64) float64 {
	if x-x != 0 {
		return nanResult(x)
	}
	r, quarters := reduce(math.Abs(x))
	return sine(r, quarters+1).Hi
}

// Tan returns the tangent of x.
func Tan(x float64) float64 {
	if x-x != 0 {
		return nanResult(x)
	}
	if x == 0 {
		return x
	}
	r, quarters := reduce(math.Abs(x))
	return math.Copysign(1, x) * sine(r, quarters).div(sine(r, quarters+1)).Hi
}

// angle returns atan(y/x). Both must be non-negative, and at most one may be 0.
func angle(y, x Number) Number {
	if y.Hi > x.Hi {
		return halfPi.minus(angle(x, y))
	}
	t := y.div(x)
	for range 3 { // halve the angle
		t = t.div(one.plus(one.plus(t.times(t)).sqrt()))
	}
	z := t.times(t)
	return t.times(series(atanSeries, Number{-z.Hi, -z.Lo})).scaleDown(-3)
}

// Atan returns the arc tangent of x.
func Atan(x float64) float64 { return Atan2(x, 1) }

// Atan2 returns the angle of the point (x, y).
func Atan2(y, x float64) float64 {
	switch a, b := math.Abs(y), math.Abs(x); {
	case b != b:
		return x
	case a != a:
		return y
	case a == 0 || b == 0 || math.IsInf(a, 0) || math.IsInf(b, 0) || a/b > 1e300 || a/b < 1e-290:
		return atan2Special(y, x)
	case b > 1e290 || b < 1e-290: // rescaling does not change the angle
		_, k := math.Frexp(b)
		return Atan2(math.Ldexp(y, -k), math.Ldexp(x, -k))
	default:
		angle := angle(Number{a, 0}, Number{b, 0})
		if x < 0 {
			angle = halfPi.scaleDown(-1).minus(angle)
		}
		return math.Copysign(angle.Hi, y)
	}
}

// atan2Special handles infinite points and points very close to an axis.
func atan2Special(y, x float64) float64 {
	a, b := math.Abs(y), math.Abs(x)
	var angle float64
	switch {
	case math.IsInf(a, 0) && math.IsInf(b, 0):
		angle = math.Pi / 4
	case a > b:
		return math.Copysign(math.Pi/2, y)
	case b > 0 && !math.IsInf(b, 0) && !math.Signbit(x):
		return y / x
	}
	if math.Signbit(x) {
		angle = math.Pi - angle
	}
	return math.Copysign(angle, y)
}

// Asin returns the arc sine of x.
func Asin(x float64) float64 {
	a := math.Abs(x)
	if a != a {
		return x
	}
	if a > 1 {
		return positiveNaN
	}
	if a < 1e-290 {
		return x
	}
	return math.Copysign(angle(Number{a, 0}, leg(a)).Hi, x)
}

// Acos returns the arc cosine of x.
func Acos(x float64) float64 {
	a := math.Abs(x)
	if a != a {
		return x
	}
	if a > 1 {
		return positiveNaN
	}
	angle := angle(leg(a), Number{a, 0})
	if x < 0 {
		angle = halfPi.scaleDown(-1).minus(angle)
	}
	return angle.Hi
}

// leg returns sqrt(1 - x^2).
func leg(x float64) Number { return sum(1, -x).times(sum(1, x)).sqrt() }
