package bits

import "math"

// Field is an integer type of any width.
type Field struct {
	Signed bool
	Width  int // 1 to 64 bits; at most 63 if unsigned
}

// Window is the maximum number of bytes that a field can span.
const Window = 9

// Get reads the field at bit offset at.
func (f Field) Get(b []byte, at int) int64 {
	var v uint64
	for rest := f.Width; rest > 0; {
		n := min(8-at%8, rest) // field bits in this byte
		part := b[at/8] >> (8 - at%8 - n) & (1<<n - 1)
		v = v<<n | uint64(part)
		at, rest = at+n, rest-n
	}
	return f.wrap(v)
}

// Put writes the field at bit offset at.
func (f Field) Put(b []byte, at int, value int64) {
	for rest := f.Width; rest > 0; {
		n := min(8-at%8, rest)
		shift := 8 - at%8 - n
		mask := byte(1<<n-1) << shift
		part := byte(uint64(value)>>(rest-n)) << shift
		b[at/8] = b[at/8]&^mask | part&mask
		at, rest = at+n, rest-n
	}
}

// wrap truncates v to the field's width, sign-extending if the field is signed.
func (f Field) wrap(v uint64) int64 {
	unused := 64 - f.Width
	if f.Signed {
		return int64(v<<unused) >> unused
	}
	return int64(v << unused >> unused)
}

// Overflow selects how to handle a value that does not fit its field.
type Overflow byte

// The OVERFLOW modes of BITFIELD.
const (
	Wrap Overflow = iota
	Saturate
	Fail
)

// Fit converts value to the field's range. ok is false if it overflows and mode is Fail. As in
// Redis, a negative value counts as too large for an unsigned field.
func (f Field) Fit(value int64, mode Overflow) (fit int64, ok bool) {
	lo, hi := f.bounds()
	switch {
	case value >= lo && value <= hi:
		return value, true
	case value < lo && f.Signed:
		return f.overflow(uint64(value), lo, mode)
	}
	return f.overflow(uint64(value), hi, mode)
}

// FarBelow reports whether value is so far below a signed field's range that Redis's overflow check
// wraps around and treats it as too large.
func (f Field) FarBelow(value int64) bool {
	lo, hi := f.bounds()
	return f.Signed && value < lo && value < hi-math.MaxInt64
}

// Add returns value+increment, handling overflow like Fit.
func (f Field) Add(value, increment int64, mode Overflow) (sum int64, ok bool) {
	lo, hi := f.bounds()
	wrapped := uint64(value) + uint64(increment)
	switch {
	case increment > 0 && value > hi-increment:
		return f.overflow(wrapped, hi, mode)
	case increment < 0 && value < math.MinInt64-increment, increment < 0 && value+increment < lo:
		return f.overflow(wrapped, lo, mode)
	}
	return value + increment, true
}

func (f Field) bounds() (lo, hi int64) {
	if f.Signed {
		return -1 << (f.Width - 1), 1<<(f.Width-1) - 1
	}
	return 0, 1<<f.Width - 1
}

func (f Field) overflow(wrapped uint64, bound int64, mode Overflow) (int64, bool) {
	switch mode {
	case Wrap:
		return f.wrap(wrapped), true
	case Saturate:
		return bound, true
	}
	return 0, false
}
