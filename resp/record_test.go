package resp

import "testing"

func TestRecordingGivesBothProtocols(t *testing.T) {
	write := func(w *Writer) {
		w.Map(1)
		w.Set(0)
		w.Null()
		w.NullArray()
		w.Bool(true)
		w.Double(1.5)
		w.BigNumber("12")
		w.Verbatim("txt", "a\r\nb")
		w.BulkString("3*1\r\n")
		w.OnlyInProto(2).Array(4)
		w.OnlyInProto(3).Map(2)
		w.Error("ERR no")
		w.OK()
		w.Int(-2)
	}
	var r Writer
	r.Record(1000, false)
	write(&r)
	const stored = "%1\r\n~0\r\n_\r\n*-1\r\n#t\r\n,1.5\r\n(12\r\n=8\r\ntxt:a\r\nb\r\n$5\r\n3*1\r\n\r\n2*4\r\n3%2\r\n-ERR no\r\n+OK\r\n:-2\r\n"
	if string(r.Bytes()) != stored || r.TooLong() {
		t.Errorf("the recording is %q", r.Bytes())
	}
	for proto := 2; proto <= 3; proto++ {
		got, want := NewWriter(proto, nil), NewWriter(proto, nil)
		got.Replay(r.Bytes())
		if write(want); string(got.Bytes()) != string(want.Bytes()) {
			t.Errorf("RESP%d: got %q, want %q", proto, got.Bytes(), want.Bytes())
		}
	}
}

// Unless whole is set, a recording stops growing at its limit, for every reply type.
func TestRecordingStopsAtItsLimit(t *testing.T) {
	for name, write := range map[string]func(*Writer){
		"simple":     func(w *Writer) { w.Simple("text") },
		"error":      func(w *Writer) { w.Error("ERR text") },
		"verbatim":   func(w *Writer) { w.Verbatim("txt", "text") },
		"big number": func(w *Writer) { w.BigNumber("1") },
		"bool":       func(w *Writer) { w.Bool(true) },
		"null":       (*Writer).Null,
	} {
		var cut, whole Writer
		cut.Record(100, false)
		whole.Record(100, true)
		for range 1000 {
			write(&cut)
			if write(&whole); cut.TooLong() != whole.TooLong() {
				t.Fatalf("%s: only one of them is too long", name)
			}
		}
		if len(cut.Bytes()) > 120 || len(whole.Bytes()) < 3000 {
			t.Errorf("%s: %d bytes, and %d of the whole", name, len(cut.Bytes()), len(whole.Bytes()))
		}
	}
}
