package bigcopy

import (
	"bytes"
	"math/rand/v2"
	"strings"
	"testing"
)

func TestMatchesBuiltins(t *testing.T) {
	data := make([]byte, 8*Chunk)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data)
	sizes := []int{0, 1, Chunk - 1, Chunk, Chunk + 1, 3*Chunk + 5}
	for _, have := range sizes {
		if text := string(data[:have]); Repeat("abc", have) != strings.Repeat("abc", have) || Repeat(text, 3) != text+text+text {
			t.Errorf("Repeat with %d", have)
		}
		for _, more := range sizes {
			head, tail, want := data[:have:have], data[have:have+more], data[:have+more]
			if !bytes.Equal(Append(head, tail), want) || !bytes.Equal(Append(head, string(tail)), want) {
				t.Errorf("Append of %d bytes to %d", more, have)
			}
			if !bytes.Equal(Clone(want), want) || String(want) != string(want) {
				t.Errorf("Clone or String of %d bytes", len(want))
			}
			for _, other := range [][]byte{tail, want, append(Clone(want), 0), Append(Clone(head), "x")} {
				if Compare(want, other) != bytes.Compare(want, other) || Equal(want, other) != bytes.Equal(want, other) {
					t.Errorf("Compare or Equal of %d bytes and %d", len(want), len(other))
				}
			}
			dst := make([]byte, have, have+1)
			if n := Copy(dst, tail); n != min(have, more) || !bytes.Equal(dst[:n], tail[:n]) || dst[:have+1][have] != 0 {
				t.Errorf("Copy of %d bytes into %d returned %d, or copied other bytes", more, have, n)
			}
		}
	}
}

func TestBuffer(t *testing.T) {
	for _, n := range []int{0, 1, 100, Chunk, 3*Chunk + 1} {
		want := bytes.Repeat([]byte{'x'}, n)
		b, other := Buffer(n), Buffer(n)
		if len(b) != 0 || cap(b) != n {
			t.Fatalf("Buffer(%d) has length %d and capacity %d", n, len(b), cap(b))
		}
		b = append(b, want...)
		clear(other[:n])
		if !bytes.Equal(b, want) {
			t.Errorf("two buffers of %d bytes overlap", n)
		}
	}
}
