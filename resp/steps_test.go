package resp

import (
	"bytes"
	"testing"
)

// Whatever the sizes, the result is append's.
func TestAppendInSteps(t *testing.T) {
	sizes := []int{0, 1, largeStep - 1, largeStep, largeStep + 1, 3*largeStep + 5}
	for _, have := range sizes {
		for _, more := range sizes {
			dst, src := bytes.Repeat([]byte("a"), have), bytes.Repeat([]byte("b"), more)
			want := append(bytes.Clone(dst), src...)
			if got := AppendInSteps(dst, src); !bytes.Equal(got, want) {
				t.Errorf("%d bytes and %d: %d came out, or others", have, more, len(got))
			}
			if got := AppendInSteps(make([]byte, 0, have+more), want); !bytes.Equal(got, want) {
				t.Errorf("%d bytes into as much room: %d came out, or others", have+more, len(got))
			}
		}
	}
}
