package keyspace

import (
	"bytes"
	"testing"
)

// A Text equals the concatenation of its chunks, and a LongString behaves like any other string.
func TestTextChunks(t *testing.T) {
	for _, size := range []int{0, 1, InlineMax, InlineMax + 1, chunkSize, chunkSize + 1, 3*chunkSize - 1} {
		want := make([]byte, size)
		for i := range want {
			want[i] = byte(i * 7)
		}
		long := NewLongString(size)
		for rest := want; len(rest) > 0; {
			n := min(len(rest), 50_000)
			long.Append(rest[:n])
			rest = rest[n:]
		}
		tx := New(stringsOnly, [16]byte{1}).Txn(0, 1, 1)
		tx.SetString([]byte("k"), []byte("old"), 1000)
		tx.SetLong([]byte("k"), long)
		text, ok, err := tx.String([]byte("k"))
		if !ok || err != nil {
			t.Fatal(ok, err)
		}
		for _, from := range []int{0, size / 3, size} {
			var got []byte
			for at := from; ; {
				piece := text.Chunk(at)
				if len(piece) == 0 {
					break
				}
				got = append(got, piece...)
				at += len(piece)
			}
			if !bytes.Equal(got, want[from:]) {
				t.Errorf("the chunks of %d bytes from %d on are %d others", size, from, len(got))
			}
		}
		if e, _ := tx.Get([]byte("k")); e.ExpireAt() != 0 || e.Value() == nil != (size <= InlineMax) {
			t.Errorf("%d bytes: it expires at %d, and lies in its entry: %v", size, e.ExpireAt(), e.Value() == nil)
		}
	}
}
