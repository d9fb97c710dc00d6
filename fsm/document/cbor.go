package document

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math"
	"slices"
	"strconv"
	"unicode/utf8"

	"github.com/raftkv/raftkv/fsm/wire"
)

var errCBOR = errors.New("invalid CBOR document")

// The major types of CBOR (RFC 8949).
const (
	cborUnsigned = iota
	cborNegative
	cborBytes
	cborText
	cborArray
	cborMap
	cborTag
	cborSimple
)

// ParseCBOR decodes a document as Redis 8.8 saves it: CBOR with definite lengths, in which an array of numbers may be a
// little-endian typed array (RFC 8746). It does not retain data.
//
// If an array of 32-bit floats appears to hold rounded decimals, its elements are shortened to the numbers that Redis
// prints, such as 0.1 instead of 0.10000000149011612. pay is first called with the cost of that in steps, and reports
// whether to go on. If pay is nil, all elements keep their exact binary values.
func ParseCBOR(data []byte, pay func(steps int) bool) (Parsed, error) {
	d := cborDecoder{newBuilder(len(data), nil), wire.NewCursor(data), pay}
	if d.value(); d.in.End() != nil {
		return Parsed{}, errCBOR
	}
	return d.finish(), nil
}

type cborDecoder struct {
	builder
	in  wire.Cursor
	pay func(steps int) bool
}

// head reads the start of an item. size is the length of its argument in bytes.
func (d *cborDecoder) head() (major byte, argument uint64, size int) {
	const firstSized, lastSized = 24, 27
	b := d.in.Byte()
	major, info := b>>5, b&31
	if d.in.Require(info <= lastSized); info < firstSized {
		return major, uint64(info), 0
	}
	size = 1 << (info - firstSized)
	for _, c := range d.in.Take(uint64(size)) {
		argument = argument<<8 | uint64(c)
	}
	return major, argument, size
}

func (d *cborDecoder) value() {
	switch major, n, size := d.head(); {
	case d.in.Err() != nil:
	case major == cborUnsigned:
		d.data = appendUint(d.data, n)
	case major == cborNegative && n <= math.MaxInt64:
		d.data = appendInt(d.data, -1-int64(n))
	case major == cborText:
		d.text(n)
	case major == cborArray:
		d.container(tagArray, n, d.value)
	case major == cborMap:
		d.container(tagObject, n, d.member)
	case major == cborTag:
		d.typedArray(n)
	case major == cborSimple:
		d.simple(n, size)
	default:
		d.in.Fail(errCBOR)
	}
}

func (d *cborDecoder) text(n uint64) {
	text := d.in.Take(n)
	d.in.Require(utf8.Valid(text))
	d.addString(text)
}

func (d *cborDecoder) member() {
	major, n, _ := d.head()
	d.in.Require(major == cborText)
	d.text(n)
	d.value()
}

func (d *cborDecoder) container(tag byte, count uint64, entry func()) {
	m, ok := d.open()
	d.in.Require(ok)
	for i := uint64(0); i < count && d.in.Err() == nil; i++ {
		entry()
	}
	if d.in.Err() == nil {
		d.close(m, tag, int(count))
	}
}

func (d *cborDecoder) simple(n uint64, size int) {
	const simpleFalse, simpleTrue, simpleNull = 20, 21, 22
	switch {
	case size >= 2:
		d.float(floatFromBits(n, size))
	case n == simpleNull:
		d.data = append(d.data, tagNull)
	default:
		d.in.Require(n == simpleFalse || n == simpleTrue)
		d.data = appendBool(d.data, n == simpleTrue)
	}
}

// float adds f, or as in Redis null if it is not finite.
func (d *cborDecoder) float(f float64) {
	if isFinite(f) {
		d.data = appendFloat(d.data, f)
	} else {
		d.data = append(d.data, tagNull)
	}
}

// floatFromBits decodes an IEEE 754 number of 2, 4 or 8 bytes.
func floatFromBits(bits uint64, size int) float64 {
	switch size {
	case 8:
		return math.Float64frombits(bits)
	case 4:
		return float64(math.Float32frombits(uint32(bits)))
	}
	exponent, fraction, sign := int(bits>>10&31), int(bits&1023), math.Float64frombits(bits>>15<<63)
	switch {
	case exponent == 31:
		return math.NaN()
	case exponent > 0:
		fraction += 1024
	}
	return math.Copysign(math.Ldexp(float64(fraction), max(exponent, 1)-25), sign)
}

// The tags of typed arrays. Apart from typedBFloat16, the low two bits give the size of an element.
const (
	typedSigned   = 8 // a bit
	typedFloat    = 16
	typedBFloat16 = 0x10000
)

var typedArrayTags = []uint64{64, 69, 70, 71, 72, 77, 78, 79, 84, 85, 86, typedBFloat16}

func (d *cborDecoder) typedArray(tag uint64) {
	major, n, _ := d.head()
	raw, size := d.in.Take(n), 1<<(tag&3)
	if tag&(typedFloat|typedBFloat16) != 0 {
		size *= 2
	}
	d.in.Require(major == cborBytes && slices.Contains(typedArrayTags, tag) && len(raw)%size == 0)
	precision := d.precisionOf(tag, raw)
	d.container(tagArray, uint64(len(raw)/size), func() {
		var word [8]byte
		raw = raw[copy(word[:size], raw):]
		switch bits, unused := binary.LittleEndian.Uint64(word[:]), 64-8*size; {
		case tag == typedBFloat16:
			d.float(floatFromBits(bits<<16, 4))
		case tag&typedFloat != 0:
			d.element(floatFromBits(bits, size), precision)
		case tag&typedSigned != 0:
			d.data = appendInt(d.data, int64(bits<<unused)>>unused)
		default:
			d.data = appendUint(d.data, bits)
		}
	})
}

// precisionOf returns the precision to which the elements of a typed array are shortened. It charges the work to d.pay.
//
// Redis stores an array in narrower floats in two cases: when FPHA asks for it, and when no element changes as a
// result. The saved data does not say which case it was, and shortening in the second case would lose digits that the
// application wrote. So only arrays of 32-bit floats are shortened, where the loss is smallest, and only if some
// element has more than the 15 significant digits that a float64 preserves of a decimal number.
func (d *cborDecoder) precisionOf(tag uint64, raw []byte) Precision {
	const typedFloat32, size = 85, 4
	if d.pay == nil || tag != typedFloat32 || len(raw)%size != 0 {
		return Float64
	}
	if !d.pay(len(raw) / size * roundingSteps) {
		d.in.Require(false)
		return Float64
	}
	for element := range slices.Chunk(raw, size) {
		if hasManyDigits(floatFromBits(uint64(binary.LittleEndian.Uint32(element)), size)) {
			return Float32
		}
	}
	return Float64
}

// hasManyDigits reports whether the shortest text of f has more than 15 significant digits.
func hasManyDigits(f float64) bool {
	const maxDigits = 15
	var text [32]byte
	return bytes.IndexByte(strconv.AppendFloat(text[:0], math.Abs(f), 'e', -1, 64), 'e') > maxDigits+len(".")
}

func (d *cborDecoder) element(f float64, p Precision) {
	if isFinite(f) {
		f = p.shorten(f)
	}
	d.float(f)
}
