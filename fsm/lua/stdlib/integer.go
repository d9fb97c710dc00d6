package stdlib

import "math"

// These functions truncate floats as C does on x86-64. Go leaves out-of-range conversions to the
// CPU, which could make replicas diverge.

// toInt64 truncates n to an int64. It returns math.MinInt64 if n is out of range.
func toInt64(n float64) int64 {
	if n >= -1<<63 && n < 1<<63 {
		return int64(n)
	}
	return math.MinInt64
}

// toInt32 truncates n to an int32. It returns math.MinInt32 if n is out of range.
func toInt32(n float64) int32 {
	if n > -1<<31-1 && n < 1<<31 {
		return int32(n)
	}
	return math.MinInt32
}

// toUint64 truncates n to a uint64. Like C compilers, it handles values of 1<<63 and above
// separately.
func toUint64(n float64) uint64 {
	if n >= 1<<63 {
		return uint64(toInt64(n-1<<63)) ^ 1<<63
	}
	return uint64(toInt64(n))
}
