package importstep

import (
	"bytes"
	"testing"
)

// Any input that Valid accepts must round-trip.
func FuzzWork(f *testing.F) {
	two := Append(Append(nil, Command{DB: 15, Args: [][]byte{[]byte("FLUSHDB")}}), Command{IfAbsent: true, Args: [][]byte{[]byte("SET"), {}, make([]byte, 300)}})
	for n := range len(two) + 1 {
		if whole := n == 0 || n == 10 || n == len(two); Valid(two[:n]) != whole {
			f.Errorf("the first %d bytes are valid: %v", n, !whole)
		}
	}
	f.Add(two)
	f.Fuzz(func(t *testing.T, b []byte) {
		if !Valid(b) {
			return
		}
		once := rewrite(b, 1)
		if !Valid(once) || len(once) > len(b) || !bytes.Equal(rewrite(once, 3), once) || bytes.Equal(b, two) && !bytes.Equal(once, b) {
			t.Errorf("%q became %q", b, once)
		}
	})
}

func rewrite(b []byte, atOnce int) (again []byte) {
	for r := NewReader(b); r.Next(atOnce); {
		for i, c := range r.Commands {
			again = Append(again, Command{DB: int(c.OwnDB), IfAbsent: r.IfAbsent[i], Args: c.Args})
		}
	}
	return again
}
