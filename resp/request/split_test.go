package request

import (
	"bytes"
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/iotest"
)

// describeFrames describes every command in src, and the error that ends it.
func describeFrames(src io.Reader, lim Limits) string {
	var got strings.Builder
	for r := NewReader(src); ; {
		frames, err := r.Next(lim)
		if err != nil {
			return got.String() + err.Error()
		}
		for _, f := range frames {
			fmt.Fprintf(&got, "%q %d %v\n", f.Raw, f.Argc, f.TooLarge)
		}
	}
}

// Input that arrives at once takes the single-pass parser, and input that arrives byte by byte takes
// the incremental one.
func TestBothParsersAgree(t *testing.T) {
	const valid = "*3\r\n$3\r\nSET\r\n$0\r\n\r\n$12\r\nvalue\r\n$1\r\nx\r\n*2\r\n$3\r\nGET\r\n$10\r\n0123456789\r\n"
	const alphabet = "*$0129-+ \r\n"
	rng := rand.New(rand.NewPCG(1, 2))
	for range 5000 {
		in := []byte(valid)
		for range rng.IntN(3) {
			in[rng.IntN(len(in))] = alphabet[rng.IntN(len(alphabet))]
		}
		lim := Limits{MaxBulk: 9 + rng.Int64N(9), MaxCommand: 28 + rng.Int64N(20), MaxQuery: rng.Int64N(2) * (28 + rng.Int64N(20))}
		whole, single := describeFrames(bytes.NewReader(in), lim), describeFrames(iotest.OneByteReader(bytes.NewReader(in)), lim)
		if whole != single {
			t.Fatalf("%q with %+v:\nat once: %s\nbyte by byte: %s", in, lim, whole, single)
		}
	}
}

func TestSplit(t *testing.T) {
	for _, tt := range []struct{ raw, want string }{
		{"*2\r\n$3\r\nGET\r\n$0\r\n\r\n", `["GET" ""] true`},
		{"*1\r\n$0\r\n\r\n", `[""] true`},
		{"", "[] false"},
		{"*0\r\n", "[] false"},
		{"PING\r\n", "[] false"},
		{"*2\r\n$4\r\nPING\r\n", "[] false"},
		{"*1\r\n$4\r\nPING\r\n*", "[] false"},
		{"*9223372036854775807\r\n", "[] false"},
		{"*1\r\n$9223372036854775807\r\nabc", "[] false"},
	} {
		args, ok := Split([]byte(tt.raw))
		if got := fmt.Sprintf("%q %v", args, ok); got != tt.want {
			t.Errorf("Split(%q) = %s, want %s", tt.raw, got, tt.want)
		}
	}
}
