package timeseries

import (
	"bytes"
	"math"
	"strconv"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/resp"
)

// parseValue parses the value of a sample: a number as in JSON, or NaN.
func parseValue(arg []byte) (float64, error) {
	if isJSONNumber(arg) {
		if f, err := strconv.ParseFloat(string(arg), 64); err == nil {
			return f, nil
		}
	} else if word := trimSign(arg); len(word) == len("NAN") && command.Is(word, "NAN") {
		return math.NaN(), nil
	}
	return 0, errValue
}

func isJSONNumber(text []byte) bool {
	text = bytes.TrimPrefix(text, []byte("-"))
	rest, n := trimDigits(text)
	if n == 0 || n > 1 && text[0] == '0' {
		return false
	}
	if len(rest) > 0 && rest[0] == '.' {
		rest, n = trimDigits(rest[1:])
	}
	if n > 0 && len(rest) > 0 && rest[0]|0x20 == 'e' {
		rest, n = trimDigits(trimSign(rest[1:]))
	}
	return n > 0 && len(rest) == 0
}

func trimSign(text []byte) []byte {
	if len(text) > 0 && (text[0] == '+' || text[0] == '-') {
		return text[1:]
	}
	return text
}

func trimDigits(text []byte) (rest []byte, n int) {
	for n < len(text) && '0' <= text[n] && text[n] <= '9' {
		n++
	}
	return text[n:], n
}

// writeSample writes a time with the values of one or more samples.
func writeSample(w *resp.Writer, row []sample) {
	w.Array(1 + len(row))
	w.Int(row[0].Time)
	for _, x := range row {
		writeValue(w, x.Value)
	}
}

func writeValue(w *resp.Writer, f float64) {
	w.OnlyInProto(3).Double(f)
	if old := w.OnlyInProto(2); old != nil {
		var buf [32]byte
		old.Simple(string(appendValue(buf[:0], f)))
	}
}

// appendValue formats a value as the module does in RESP2: with the fewest digits, and with an exponent such as E-1 if the value
// is below 1. From 2^52 on, it has an exponent unless its last digit is significant.
func appendValue(b []byte, f float64) []byte {
	const allIntegers = 1 << 52
	switch size := math.Abs(f); {
	case math.IsNaN(f):
		return append(b, "NaN"...)
	case math.IsInf(f, 1):
		return append(b, "Infinity"...)
	case math.IsInf(f, -1):
		return append(b, "-Infinity"...)
	case size >= 1 && size < allIntegers && f == math.Trunc(f):
		return strconv.AppendInt(b, int64(f), 10)
	case size >= 1 && size < allIntegers || f == 0:
		return strconv.AppendFloat(b, f, 'f', -1, 64)
	}
	start := len(b)
	b = strconv.AppendFloat(b, f, 'E', -1, 64)
	end := bytes.LastIndexByte(b, 'E')
	exponent, _ := strconv.Atoi(string(b[end+1:]))
	if point := bytes.IndexByte(b[start:], '.'); point > 0 && exponent == end-start-point-1 {
		return strconv.AppendFloat(b[:start], f, 'f', -1, 64)
	}
	return strconv.AppendInt(b[:end+1], int64(exponent), 10)
}
