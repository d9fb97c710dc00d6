package resp

import (
	"math"
	"testing"
)

func TestWriter(t *testing.T) {
	tests := []struct {
		name         string
		write        func(*Writer)
		resp2, resp3 string
	}{
		{"simple", func(w *Writer) { w.OK() }, "+OK\r\n", "+OK\r\n"},
		{"error", func(w *Writer) { w.Error("ERR a\r\nb") }, "-ERR a  b\r\n", "-ERR a  b\r\n"},
		{"error's end", func(w *Writer) { w.Error("ERR option \r\n\n") }, "-ERR option \r\n", "-ERR option \r\n"},
		{"int", func(w *Writer) { w.Int(-5) }, ":-5\r\n", ":-5\r\n"},
		{"true", func(w *Writer) { w.Bool(true) }, ":1\r\n", "#t\r\n"},
		{"false", func(w *Writer) { w.Bool(false) }, ":0\r\n", "#f\r\n"},
		{"bulk", func(w *Writer) { w.Bulk([]byte("a\r\n")) }, "$3\r\na\r\n\r\n", "$3\r\na\r\n\r\n"},
		{"bulk string", func(w *Writer) { w.BulkString("") }, "$0\r\n\r\n", "$0\r\n\r\n"},
		{"bulk int", func(w *Writer) { w.BulkInt(math.MinInt64) }, "$20\r\n-9223372036854775808\r\n", "$20\r\n-9223372036854775808\r\n"},
		{"verbatim", func(w *Writer) { w.Verbatim("txt", "hi") }, "$2\r\nhi\r\n", "=6\r\ntxt:hi\r\n"},
		{"double", func(w *Writer) { w.Double(3.1) }, "$3\r\n3.1\r\n", ",3.1\r\n"},
		{"long double", func(w *Writer) { w.LongDoubles(true); w.Double(3.1) }, "$18\r\n3.1000000000000001\r\n", ",3.1000000000000001\r\n"},
		{"null", func(w *Writer) { w.Null() }, "$-1\r\n", "_\r\n"},
		{"null array", func(w *Writer) { w.NullArray() }, "*-1\r\n", "_\r\n"},
		{"array", func(w *Writer) { w.Array(3) }, "*3\r\n", "*3\r\n"},
		{"map", func(w *Writer) { w.Map(3) }, "*6\r\n", "%3\r\n"},
		{"set", func(w *Writer) { w.Set(3) }, "*3\r\n", "~3\r\n"},
		{"push", func(w *Writer) { w.Push(3) }, "*3\r\n", ">3\r\n"},
		{"truncated", func(w *Writer) { w.OK(); m := w.Mark(); w.Int(1); w.Truncate(m) }, "+OK\r\n", "+OK\r\n"},
		{"raw", func(w *Writer) { w.Raw([]byte(":1\r\n")) }, ":1\r\n", ":1\r\n"},
	}
	for _, tt := range tests {
		for proto, want := range map[int]string{2: tt.resp2, 3: tt.resp3} {
			w := NewWriter(proto, nil)
			tt.write(w)
			if got := string(w.Bytes()); got != want {
				t.Errorf("%s in RESP%d: got %q, want %q", tt.name, proto, got, want)
			}
		}
		var none *Writer
		tt.write(none) // must do nothing
		if none.Bytes() != nil {
			t.Errorf("%s: a nil Writer kept something", tt.name)
		}
	}
}

func TestBulkOfScratch(t *testing.T) {
	const want = "+OK\r\n$26\r\nabcdefghijklmnopqrstuvwxyz\r\n"
	for capacity := range 80 {
		w := NewWriter(2, make([]byte, 0, capacity))
		w.OK()
		w.Bulk(append(w.Scratch(), "abcdefghijklmnopqrstuvwxyz"...))
		if got := string(w.Bytes()); got != want {
			t.Errorf("capacity %d: got %q, want %q", capacity, got, want)
		}
	}
}
