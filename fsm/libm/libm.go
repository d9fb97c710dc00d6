// Package libm implements the math functions of scripts, JSON, sketches and search with identical results on every
// architecture. Go's versions can differ in the last bit, because some are written in assembly and
// the compiler may emit fused multiply-adds. This package uses double-double arithmetic and rounds
// once at the end, so it also almost always agrees with a good C library.
package libm

import "math"

// Number is a double-double number Hi+Lo, where Lo is less than one ulp of Hi.
type Number struct{ Hi, Lo float64 }

// The NaN results of C's math library: most functions return a negative NaN, and a few a positive
// NaN. The sign of a computed NaN varies by CPU, so the bits are spelled out.
var (
	negativeNaN = math.Float64frombits(0xfff8 << 48)
	positiveNaN = math.Float64frombits(0x7ff8 << 48)
)

// sum returns exactly a + b.
func sum(a, b float64) Number {
	s := a + b
	t := s - a
	return Number{s, (a - (s - t)) + (b - t)}
}

// quickSum is like sum but requires |a| >= |b|.
func quickSum(a, b float64) Number {
	s := a + b
	return Number{s, b - (s - a)}
}

// product returns exactly a * b.
func product(a, b float64) Number {
	p := float64(a * b)
	return Number{p, math.FMA(a, b, -p)} // an explicit FMA is deterministic
}

func (a Number) plus(b Number) Number {
	s := sum(a.Hi, b.Hi)
	return quickSum(s.Hi, s.Lo+(a.Lo+b.Lo))
}

func (a Number) minus(b Number) Number { return a.plus(Number{-b.Hi, -b.Lo}) }

func (a Number) times(b Number) Number {
	p := product(a.Hi, b.Hi)
	return quickSum(p.Hi, p.Lo+(float64(a.Hi*b.Lo)+float64(a.Lo*b.Hi)))
}

func (a Number) div(b Number) Number {
	q := a.Hi / b.Hi
	r := a.minus(b.times(Number{q, 0}))
	return quickSum(q, r.Hi/b.Hi)
}

// scaleDown returns a / 2^n.
func (a Number) scaleDown(n int) Number {
	by := math.Float64frombits(uint64(1023-n) << 52)
	return Number{float64(a.Hi * by), float64(a.Lo * by)}
}

func (a Number) sqrt() Number {
	if a.Hi <= 0 {
		return Number{}
	}
	s := math.Sqrt(a.Hi)
	return quickSum(s, a.minus(product(s, s)).Hi/(2*s))
}

// series evaluates c[0] + c[1]*z + c[2]*z^2 + ... Only the leading terms need double-double
// precision.
func series(c []Number, z Number) Number {
	const first = 4
	tail := 0.0
	for i := len(c) - 1; i >= first; i-- {
		tail = float64(tail*z.Hi) + c[i].Hi
	}
	d := Number{tail, 0}
	for i := first - 1; i >= 0; i-- {
		d = d.times(z).plus(c[i])
	}
	return d
}

// coefficients returns n series coefficients, each derived from the previous one.
func coefficients(n int, next func(i float64, last Number) Number) []Number {
	c := []Number{{1, 0}}
	for i := 1; i < n; i++ {
		c = append(c, next(float64(i), c[i-1]))
	}
	return c
}

// Sqrt returns the square root of x.
func Sqrt(x float64) float64 {
	if x < 0 {
		return negativeNaN
	}
	return math.Sqrt(x)
}

// Mod returns the remainder of x / y with the sign of x.
func Mod(x, y float64) float64 {
	switch m := math.Mod(x, y); {
	case m == m:
		return m
	case x != x:
		return x
	case y != y:
		return y
	}
	return negativeNaN
}
