package vector

import (
	"encoding/binary"
	"math"

	"github.com/raftkv/raftkv/fsm/libm"
	"github.com/raftkv/raftkv/fsm/search/schema"
)

const (
	nan16        = 0x7fff  // in both 16-bit formats
	float16Scale = 0x1p112 // makes up for the different exponent biases of float16 and float32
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
		return binary.LittleEndian.AppendUint16(dst, toFloat16(v))
	default:
		return binary.LittleEndian.AppendUint16(dst, toBFloat16(v))
	}
}

func toFloat16(v float64) uint16 {
	if math.IsNaN(v) {
		return nan16
	}
	bits := math.Float32bits(float32(libm.RoundToFormat(v, 10, 15) / float16Scale))
	return uint16(bits>>16&0x8000 | bits>>13&0x7fff)
}

func toBFloat16(v float64) uint16 {
	if math.IsNaN(v) {
		return nan16
	}
	return uint16(math.Float32bits(float32(libm.RoundToFormat(v, 7, 127))) >> 16)
}

func fromFloat16(h uint16) float64 {
	bits := uint32(h&0x8000)<<16 | uint32(h&0x7fff)<<13
	if h&0x7c00 == 0x7c00 {
		return float64(math.Float32frombits(bits | 0x7f800000))
	}
	return float64(math.Float32frombits(bits)) * float16Scale
}
