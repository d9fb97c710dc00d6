package libm

import "math"

var (
	one     = Number{1, 0}
	ln2     = Number{0.6931471805599453, 2.3190468138462996e-17}
	invLn10 = Number{0.4342944819032518, 1.098319650216765e-17}

	// Coefficients of x^i/i! and x^2i/(2i+1).
	expSeries = coefficients(11, func(i float64, last Number) Number { return last.div(Number{i, 0}) })
	logSeries = coefficients(16, func(i float64, _ Number) Number { return one.div(Number{2*i + 1, 0}) })
)

// exp returns n and k such that e^x = n * 2^k. x must be finite and not much above 1000.
func exp(x Number) (n Number, k int) {
	quotient := math.Round(x.Hi / ln2.Hi)
	r := x.minus(ln2.times(Number{quotient, 0})).scaleDown(4)
	n = series(expSeries, r)
	for range 4 {
		n = n.times(n)
	}
	return n, int(quotient)
}

// log returns the natural logarithm of a positive finite number.
func log(x float64) Number {
	m, k := math.Frexp(x)
	if m < math.Sqrt2/2 {
		m, k = 2*m, k-1
	}
	s := Number{m - 1, 0}.div(sum(m, 1))
	l := s.times(series(logSeries, s.times(s)))
	return l.scaleDown(-1).plus(ln2.times(Number{float64(k), 0}))
}

// expOf returns e^x for any finite x.
func expOf(x Number) float64 {
	switch {
	case x.Hi > 710:
		return math.Inf(1)
	case x.Hi < -746:
		return 0
	}
	n, k := exp(x)
	return math.Ldexp(n.Hi, k)
}

// Exp returns e^x.
func Exp(x float64) float64 {
	if x != x {
		return x
	}
	return expOf(Number{x, 0})
}

// Log returns the natural logarithm of x.
func Log(x float64) float64 { return logOf(x, one) }

// Log10 returns the decimal logarithm of x.
func Log10(x float64) float64 { return logOf(x, invLn10) }

func logOf(x float64, by Number) float64 {
	switch {
	case x < 0:
		return positiveNaN
	case x == 0:
		return math.Inf(-1)
	case x != x || x > math.MaxFloat64:
		return x
	}
	return log(x).times(by).Hi
}

// Pow returns x^y.
func Pow(x, y float64) float64 {
	switch {
	case y == 2:
		return x * x
	case y == 0 || x == 1:
		return 1
	case y != y:
		return y
	}
	p := x // kept if x is NaN
	if x == x {
		p = powOf(math.Abs(x), y)
	}
	if !math.Signbit(x) {
		return p
	}
	switch rest := math.Abs(math.Mod(y, 2)); {
	case rest == 1:
		return -p
	case rest > 0 && x < 0 && !math.IsInf(x, 0):
		return negativeNaN
	}
	return p
}

// powOf is like Pow but requires a non-negative x.
func powOf(x, y float64) float64 {
	if x == 1 || y == 1 {
		return x
	}
	if x == 0 || math.IsInf(x, 0) || math.Abs(y) > 1e20 {
		if (x > 1) == (y > 0) {
			return math.Inf(1)
		}
		return 0
	}
	return expOf(log(x).times(Number{y, 0}))
}

// Sinh returns the hyperbolic sine of x.
func Sinh(x float64) float64 {
	a := math.Abs(x)
	switch {
	case a-a != 0: // infinite or NaN
		return x
	case a < 1e-6: // the next term is below one ulp
		return x + float64(x*x)*x/6
	case a > 709: // e^x overflows before e^x/2 does
		return math.Copysign(expOf(Number{a, 0}.minus(ln2)), x)
	}
	return math.Copysign(hyperbolic(a, -1).Hi, x)
}

// Cosh returns the hyperbolic cosine of x.
func Cosh(x float64) float64 {
	a := math.Abs(x)
	switch {
	case a-a != 0:
		return a
	case a > 709:
		return expOf(Number{a, 0}.minus(ln2))
	}
	return hyperbolic(a, 1).Hi
}

// Tanh returns the hyperbolic tangent of x.
func Tanh(x float64) float64 {
	a := math.Abs(x)
	switch {
	case x == 0:
		return x
	case a < 1e-6:
		return x - float64(x*x)*x/3
	case a > 22:
		return math.Copysign(1, x)
	case a != a:
		return x
	}
	return math.Copysign(hyperbolic(a, -1).div(hyperbolic(a, 1)).Hi, x)
}

// hyperbolic returns (e^x + sign*e^-x) / 2.
func hyperbolic(x, sign float64) Number {
	n, k := exp(Number{x, 0})
	n = n.scaleDown(-k)
	inverse := one.div(n)
	return n.plus(Number{float64(sign * inverse.Hi), float64(sign * inverse.Lo)}).scaleDown(1)
}
