package geo

import "math"

// Go's trigonometric functions can differ in the last bit between architectures, because the
// compiler may emit fused multiply-adds. Stored distances would then diverge between replicas. The
// functions in this file use double-double arithmetic and round once at the end, so they are
// deterministic and almost always agree with a good C library.

// double is a double-double number hi+lo, where lo is less than one ulp of hi.
type double struct{ hi, lo float64 }

// quickSum returns a+b exactly. It requires |a| >= |b|.
func quickSum(a, b float64) double {
	s := a + b
	return double{s, b - (s - a)}
}

// exactSum returns exactly a + b.
func exactSum(a, b float64) double {
	s := a + b
	t := s - a
	return double{s, (a - (s - t)) + (b - t)}
}

// exactProduct returns exactly a * b.
func exactProduct(a, b float64) double {
	p := float64(a * b)
	return double{p, math.FMA(a, b, -p)} // an explicit FMA is deterministic
}

func (a double) plus(b double) double {
	s := exactSum(a.hi, b.hi)
	return quickSum(s.hi, s.lo+(a.lo+b.lo))
}

func (a double) times(b double) double {
	p := exactProduct(a.hi, b.hi)
	return quickSum(p.hi, p.lo+(float64(a.hi*b.lo)+float64(a.lo*b.hi)))
}

func (a double) negative() double { return double{-a.hi, -a.lo} }

func (a double) div(b double) double {
	q := a.hi / b.hi
	r := a.plus(b.times(double{q, 0}).negative())
	return quickSum(q, r.hi/b.hi)
}

var halfPi = double{math.Pi / 2, 6.123233995736766e-17}

// Taylor coefficients of sin(x)/x and cos(x), in powers of x². Only the leading terms need
// double-double precision.
var (
	sineHead = [...]double{
		{1, 0}, {-1.0 / 6, -9.25185853854297e-18}, {1.0 / 120, 1.1564823173178714e-19}, {-1.0 / 5040, -1.7209558293420705e-22}, {1.0 / 362880, -1.858393274046472e-22},
	}
	sineTail = [...]float64{
		-1.0 / 39916800, 1.0 / 6227020800, -1.0 / 1307674368000, 1.0 / 355687428096000, -1.0 / 121645100408832000, 1.0 / 51090942171709440000, -1.0 / 25852016738884976640000,
	}
	cosineHead = [...]double{
		{1, 0}, {-0.5, 0}, {1.0 / 24, 2.3129646346357427e-18}, {-1.0 / 720, 5.300543954373577e-20}, {1.0 / 40320, 2.1511947866775882e-23},
	}
	cosineTail = [...]float64{
		-1.0 / 3628800, 1.0 / 479001600, -1.0 / 87178291200, 1.0 / 20922789888000, -1.0 / 6402373705728000, 1.0 / 2432902008176640000, -1.0 / 1124000727777607680000,
	}
)

// series evaluates a polynomial at z.
func series(head []double, tail []float64, z double) double {
	sum := 0.0
	for i := len(tail) - 1; i >= 0; i-- {
		sum = float64(sum*z.hi) + tail[i]
	}
	d := double{sum, 0}
	for i := len(head) - 1; i >= 0; i-- {
		d = d.times(z).plus(head[i])
	}
	return d
}

// reduce returns r and quarters such that x = r + quarters*π/2 and |r| <= π/4.
func reduce(x float64) (r double, quarters int) {
	k := math.Round(x / halfPi.hi)
	r = double{x, 0}
	if k != 0 {
		r = r.plus(halfPi.times(double{k, 0}).negative())
	}
	return r, int(k)
}

// sinQuadrant returns sin(r + quarters*π/2).
func sinQuadrant(r double, quarters int) (sine double) {
	z := r.times(r)
	if quarters&1 == 0 {
		sine = r.times(series(sineHead[:], sineTail[:], z))
	} else {
		sine = series(cosineHead[:], cosineTail[:], z)
	}
	if quarters&2 != 0 {
		return sine.negative()
	}
	return sine
}

// reduceLarge reduces a large angle modulo 2π. It loses precision, which no caller needs for such
// angles.
func reduceLarge(x float64) float64 {
	if math.Abs(x) > 4*math.Pi {
		return math.Mod(x, 2*math.Pi)
	}
	return x
}

func sin(x float64) float64 {
	if math.IsNaN(x) || math.IsInf(x, 0) {
		return math.NaN()
	}
	if x == 0 {
		return x
	}
	r, quarters := reduce(reduceLarge(x))
	return sinQuadrant(r, quarters).hi
}

func cos(x float64) float64 {
	if math.IsNaN(x) || math.IsInf(x, 0) {
		return math.NaN()
	}
	r, quarters := reduce(reduceLarge(x))
	return sinQuadrant(r, quarters+1).hi
}

// asin returns the arcsine of x in [0, 1], or NaN if x > 1.
func asin(x float64) float64 {
	switch {
	case x > 1 || math.IsNaN(x):
		return math.NaN()
	case x < 1e-8: // x³/6 is below one ulp
		return x
	}
	y := asinGuess(x)
	for range 2 { // each Newton iteration doubles the precision
		r, quarters := reduce(y)
		s, c := sinQuadrant(r, quarters), sinQuadrant(r, quarters+1)
		y = double{y, 0}.plus(double{x, 0}.plus(s.negative()).div(c)).hi
	}
	return y
}

// asinGuess is accurate to about eight digits (Abramowitz and Stegun, 4.4.46).
func asinGuess(x float64) float64 {
	if x < 1e-3 {
		return x + float64(float64(x*x)*x)/6
	}
	sum := 0.0
	for _, c := range [...]float64{-0.0012624911, 0.0066700901, -0.0170881256, 0.0308918810, -0.0501743046, 0.0889789874, -0.2145988016, 1.5707963050} {
		sum = float64(sum*x) + c
	}
	return halfPi.hi - float64(math.Sqrt(1-x)*sum)
}
