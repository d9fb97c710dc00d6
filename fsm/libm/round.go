package libm

import "math"

// RoundToFormat returns the nearest number of a binary floating-point format, with ties to even. The format has the
// given number of fraction bits, its largest exponent is maxExponent, and it has subnormal numbers. A result beyond its
// range is an infinity.
func RoundToFormat(f float64, fractionBits, maxExponent int) float64 {
	_, exponent := math.Frexp(f)
	unit := max(exponent-1, 1-maxExponent) - fractionBits
	if f = math.Ldexp(math.RoundToEven(math.Ldexp(f, -unit)), unit); math.Abs(f) >= math.Ldexp(2, maxExponent) {
		return math.Copysign(math.Inf(1), f)
	}
	return f
}
