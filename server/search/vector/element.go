package vector

import (
	"encoding/binary"
	"math"

	"github.com/raftkv/raftkv/fsm/search/schema"
)

// The widths of the fractions of the 16-bit formats. The exponent takes the rest, except for the sign.
const (
	float16Fraction  = 10
	bfloat16Fraction = 7
)

// Accepts reports whether AppendElement may receive v. An integer type needs an integer in its range.
func (c Config) Accepts(v float64) bool {
	switch c.Type {
	case schema.Int8:
		return v == math.Trunc(v) && math.MinInt8 <= v && v <= math.MaxInt8
	case schema.Uint8:
		return v == math.Trunc(v) && 0 <= v && v <= math.MaxUint8
	}
	return true
}

// AppendElement appends the element that is nearest to v. A float out of range becomes infinite.
func (c Config) AppendElement(dst []byte, v float64) []byte {
	switch c.Type {
	case schema.Float32:
		return binary.LittleEndian.AppendUint32(dst, math.Float32bits(float32(v)))
	case schema.Float64:
		return binary.LittleEndian.AppendUint64(dst, math.Float64bits(v))
	case schema.Int8, schema.Uint8:
		return append(dst, byte(int(v)))
	case schema.Float16:
		return binary.LittleEndian.AppendUint16(dst, narrow(v, float16Fraction))
	default:
		return binary.LittleEndian.AppendUint16(dst, narrow(v, bfloat16Fraction))
	}
}

// narrow rounds v to a 16-bit format, with ties to even.
func narrow(v float64, fraction int) uint16 {
	sign := uint16(math.Float64bits(v)>>48) & 0x8000
	infinity := 0x7fff >> fraction << fraction
	switch {
	case math.IsNaN(v):
		return 0x7fff
	case math.IsInf(v, 0):
		return sign | uint16(infinity)
	}
	minExponent := 2 - 1<<(14-fraction)
	exponent := max(math.Ilogb(v), minExponent)
	// The significand's leading bit carries into the exponent, which also covers subnormal numbers.
	significand := int(math.RoundToEven(math.Ldexp(math.Abs(v), fraction-exponent)))
	return sign | uint16(min((exponent-minExponent)<<fraction+significand, infinity))
}

func fromFloat16(h uint16) float64 {
	bits := uint32(h&0x8000)<<16 | uint32(h&0x7fff)<<13
	if h&0x7c00 == 0x7c00 {
		return float64(math.Float32frombits(bits | 0x7f800000))
	}
	return float64(math.Float32frombits(bits)) * 0x1p112 // the difference between the exponents' biases
}
