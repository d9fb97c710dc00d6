package server

import (
	"bytes"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/resp/request"
	"github.com/tidwall/redcon"
)

// redcon's parser, as an independent one, accepts every frame of a request.Reader and splits it the
// same way.
func FuzzParserAgreesWithRedcon(f *testing.F) {
	for _, seed := range []string{"*1\r\n$4\r\nPING\r\n", "SET a 'b'\r\nGET \"\\x00\"\r\n", "*2\r\n$0\r\n\r\n$1\r\n\n\r\n", "$3\r\nabc\r\n"} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, in []byte) {
		r := request.NewReader(strings.NewReader(string(in)))
		for {
			frames, err := r.Next(request.Limits{MaxBulk: 1 << 20, MaxCommand: 1 << 20})
			if err != nil {
				return
			}
			for _, frame := range frames {
				if c, err := redcon.Parse(frame.Raw); err != nil || !slices.EqualFunc(c.Args, frame.Args, bytes.Equal) {
					t.Fatalf("%q: redcon got %q, %v; the Reader got %q", frame.Raw, c.Args, err, frame.Args)
				}
			}
		}
	})
}

// repeatReader returns the same bytes on every read.
type repeatReader []byte

func (r repeatReader) Read(b []byte) (int, error) { return copy(b, r), nil }

// sink makes benchmark allocations escape to the heap.
var sink [2]any

// BenchmarkRedcon measures why connections leave redcon: its buffers per connection, and its work
// per command compared with parsing in place.
func BenchmarkRedcon(b *testing.B) {
	const depth = 16
	input := repeatReader(strings.Repeat("*2\r\n$3\r\nGET\r\n$16\r\nkey:000000000001\r\n", depth))
	b.Run("buffers", func(b *testing.B) {
		b.ReportAllocs()
		for b.Loop() {
			sink = [2]any{redcon.NewReader(input), redcon.NewWriter(io.Discard)}
		}
	})
	b.Run("redcon", func(b *testing.B) {
		b.ReportAllocs()
		r := redcon.NewReader(input)
		for n := 0; n < b.N; {
			cmds, _ := r.ReadCommands()
			n += len(cmds)
		}
	})
	b.Run("request", func(b *testing.B) {
		b.ReportAllocs()
		r := request.NewReader(input)
		for n := 0; n < b.N; {
			frames, _ := r.Next(request.Limits{MaxBulk: 1 << 20, MaxCommand: 1 << 20})
			n += len(frames)
		}
	})
}
