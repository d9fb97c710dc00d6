package document

import (
	"bytes"
	"encoding/binary"
	"math"
	"strconv"

	"github.com/raftkv/raftkv/fsm/libm"
)

// decimal is the Float nearest to digits / 10^scale. It holds the shortest text of most float32 values, and thus
// the elements of an embedding, in five bytes without loss.
type decimal struct {
	digits   uint32
	scale    int
	negative bool
}

// maxScale is the exponent of the largest power of ten that a float64 holds exactly.
const maxScale = 22

var powersOfTen = [maxScale + 1]float64{
	1, 1e1, 1e2, 1e3, 1e4, 1e5, 1e6, 1e7, 1e8, 1e9, 1e10, 1e11, 1e12, 1e13, 1e14, 1e15, 1e16, 1e17, 1e18, 1e19, 1e20, 1e21, 1e22,
}

// newDecimal returns digits * 10^exponent. ok is false if that does not fit.
func newDecimal(digits uint64, exponent int, negative bool) (d decimal, ok bool) {
	for exponent < 0 && digits%10 == 0 && digits != 0 {
		digits, exponent = digits/10, exponent+1
	}
	return decimal{uint32(digits), -exponent, negative}, digits <= math.MaxUint32 && -maxScale <= exponent && exponent <= 0
}

func decimalOf(data []byte) decimal {
	return decimal{binary.LittleEndian.Uint32(data[1:]), int(data[0] & 0x1f), data[0] >= tagNegativeDecimal}
}

// float is correctly rounded, because both operands are exact.
func (d decimal) float() float64 {
	f := float64(d.digits) / powersOfTen[d.scale]
	if d.negative {
		return -f
	}
	return f
}

func (d decimal) appendPacked(b []byte) []byte {
	tag := byte(tagDecimal)
	if d.negative {
		tag = tagNegativeDecimal
	}
	return binary.LittleEndian.AppendUint32(append(b, tag+byte(d.scale)), d.digits)
}

// appendFloat appends the smallest packed form of f.
func appendFloat(b []byte, f float64) []byte {
	if !isFloat32(f) {
		digits, exponent := shortestDigits(f)
		if d, ok := newDecimal(digits, exponent, f < 0); ok {
			return d.appendPacked(b)
		}
	}
	return appendBinaryFloat(b, f)
}

func appendBinaryFloat(b []byte, f float64) []byte {
	if isFloat32(f) {
		return binary.LittleEndian.AppendUint32(append(b, tagFloat32), math.Float32bits(float32(f)))
	}
	return binary.LittleEndian.AppendUint64(append(b, tagFloat64), math.Float64bits(f))
}

func isFloat32(f float64) bool { return math.Abs(f) <= math.MaxFloat32 && float64(float32(f)) == f }

func isFinite(f float64) bool { return math.Abs(f) <= math.MaxFloat64 }

// shortestDigits returns the fewest digits for which digits * 10^exponent rounds to the magnitude of f.
func shortestDigits(f float64) (digits uint64, exponent int) {
	var buf [32]byte
	text := strconv.AppendFloat(buf[:0], math.Abs(f), 'e', -1, 64)
	e := bytes.IndexByte(text, 'e')
	for _, c := range text[e+2:] {
		exponent = 10*exponent + int(c-'0')
	}
	if text[e+1] == '-' {
		exponent = -exponent
	}
	digits = uint64(text[0] - '0')
	for i := 2; i < e; i++ {
		digits, exponent = 10*digits+uint64(text[i]-'0'), exponent-1
	}
	return digits, exponent
}

// appendFloatText formats a packed Float as Redis does: the shortest text that parses to the same number and has a
// point or an exponent.
func appendFloatText(b []byte, v Value) []byte {
	if v.data[0] >= tagDecimal {
		d := decimalOf(v.data)
		if d.negative {
			b = append(b, '-')
		}
		return appendDigits(b, uint64(d.digits), -d.scale)
	}
	f := v.Float()
	if math.Signbit(f) {
		b = append(b, '-')
	}
	digits, exponent := shortestDigits(f)
	return appendDigits(b, digits, exponent)
}

func appendDigits(b []byte, digits uint64, exponent int) []byte {
	const zeros, maxWhole, maxLeadingZeros = "0000000000000000", 16, 4
	if digits == 0 {
		return append(b, "0.0"...)
	}
	var buf [20]byte
	text := strconv.AppendUint(buf[:0], digits, 10)
	switch whole := len(text) + exponent; {
	case whole > maxWhole || whole < -maxLeadingZeros:
		if b = append(b, text[0]); len(text) > 1 {
			b = append(append(b, '.'), text[1:]...)
		}
		return strconv.AppendInt(append(b, 'e'), int64(whole-1), 10)
	case exponent >= 0:
		return append(append(append(b, text...), zeros[:exponent]...), ".0"...)
	case whole > 0:
		return append(append(append(b, text[:whole]...), '.'), text[whole:]...)
	default:
		return append(append(append(b, "0."...), zeros[:-whole]...), text...)
	}
}

// Precision is a binary floating-point format. The zero Precision is none.
type Precision struct {
	name         string
	fractionBits int
	maxExponent  int
}

// The precisions.
var (
	Float16  = Precision{"F16", 10, 15}
	BFloat16 = Precision{"BF16", 7, 127}
	Float32  = Precision{"F32", 23, 127}
	Float64  = Precision{"F64", 52, 1023}
)

// round returns the number of the format that is nearest to f, or an infinity.
func (p Precision) round(f float64) float64 {
	return libm.RoundToFormat(f, p.fractionBits, p.maxExponent)
}

// shorten returns the number with the fewest digits that rounds to f, which is a number of the format.
func (p Precision) shorten(f float64) float64 {
	const maxHalfDigits = 5
	switch {
	case p == Float32:
		f, _ = strconv.ParseFloat(strconv.FormatFloat(f, 'e', -1, 32), 64)
	case p != Float64 && f != math.Trunc(f):
		for decimals := range maxHalfDigits {
			if short, _ := strconv.ParseFloat(strconv.FormatFloat(f, 'e', decimals, 64), 64); p.round(short) == f {
				return short
			}
		}
	}
	return f
}
