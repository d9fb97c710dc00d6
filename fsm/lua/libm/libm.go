// Package libm has the functions of real numbers that Redis's scripts use, with the same results on
// every machine. Go's own ones may differ in the last digit: some are written in assembly, and the
// compiler may fuse an addition with a multiplication. Here everything is calculated with twice the
// digits and rounded at the end. So the results are also nearly always those of a good C library.
package libm

import "math"

// Number is a number with twice the digits: the sum of Hi and Lo, which is smaller than the last
// digit of Hi.
type Number struct{ Hi, Lo float64 }

// What is no number is negative in most functions of C, and positive in a few. Machines differ in it,
// so it is made of bits.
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

// quickSum is sum for an a that is not smaller than b.
func quickSum(a, b float64) Number {
	s := a + b
	return Number{s, b - (s - a)}
}

// product returns exactly a * b.
func product(a, b float64) Number {
	p := float64(a * b)
	return Number{p, math.FMA(a, b, -p)} // the same on every processor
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

func (a Number) over(b Number) Number {
	q := a.Hi / b.Hi
	r := a.minus(b.times(Number{q, 0}))
	return quickSum(q, r.Hi/b.Hi)
}

// half returns a / 2^n.
func (a Number) half(n int) Number {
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

// series returns the sum of c[0] + c[1]*z + c[2]*z^2 and so on. The first terms have twice the digits.
// The others matter so little that a float64 is enough for them.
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

// coefficients returns n of them, each made out of the one before.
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
