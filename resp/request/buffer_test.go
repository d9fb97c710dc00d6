package request

import (
	"bytes"
	"fmt"
	"io"
	"runtime"
	"strings"
	"testing"
)

var largeLimits = Limits{MaxBulk: 512 << 20, MaxCommand: 512 << 20}

func setCommand(value string, options ...string) string {
	command := fmt.Sprintf("*%d\r\n", 3+len(options))
	for _, arg := range append([]string{"SET", "key", value}, options...) {
		command += fmt.Sprintf("$%d\r\n%s\r\n", len(arg), arg)
	}
	return command
}

// Reading a large command allocates little more than the command, and a client that keeps sending
// large commands reuses the buffer.
func TestLargeCommandAllocation(t *testing.T) {
	for _, tt := range []struct {
		name     string
		command  string
		times    int
		maxRatio float64 // of bytes allocated to bytes read
	}{
		{"one", setCommand(strings.Repeat("x", 20<<20)), 1, 1.5},
		{"with options", setCommand(strings.Repeat("x", 20<<20), "EX", "10"), 1, 1.5},
		{"repeated", setCommand(strings.Repeat("x", 1<<20)), 100, 0.9}, // the race detector drops a quarter of pooled buffers
	} {
		t.Run(tt.name, func(t *testing.T) {
			src := &lazySource{}
			r := NewReader(src)
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			for range tt.times {
				src.parts = []string{tt.command}
				if frames, err := r.Next(largeLimits); err != nil || len(frames) != 1 || string(frames[0].Raw) != tt.command {
					t.Fatalf("%d frames, %v", len(frames), err)
				}
			}
			runtime.ReadMemStats(&after)
			if got := float64(after.TotalAlloc-before.TotalAlloc) / float64(tt.times*len(tt.command)); got > tt.maxRatio {
				t.Errorf("allocated %.2f times the input, want at most %.2f", got, tt.maxRatio)
			}
		})
	}
}

// However much a command declares, the buffer stays proportional to the bytes received.
func TestBufferIsProportionalToInput(t *testing.T) {
	for received := 5000; received < 20<<20; received = received * 3 / 2 {
		r := NewReader(io.MultiReader(strings.NewReader("*1\r\n$500000000\r\n"), bytes.NewReader(make([]byte, received))))
		if _, err := r.Next(largeLimits); err != io.EOF {
			t.Fatal(err)
		}
		if got, want := cap(r.buf), 2*maxGrowth*received; got > want {
			t.Errorf("a buffer of %d bytes after %d, want at most %d", got, received, want)
		}
	}
}

// A large buffer is not pooled while frames may refer to it.
func TestRetainedLargeFrameIsNotReused(t *testing.T) {
	first, second := setCommand(strings.Repeat("a", 1<<20)), setCommand(strings.Repeat("b", 1<<20))
	r := NewReader(&lazySource{parts: []string{first, second}})
	frames, err := r.Next(largeLimits)
	if err != nil {
		t.Fatal(err)
	}
	kept := frames[0].Raw
	r.Abandon()
	_, _ = r.Next(largeLimits)
	if _, err := NewReader(strings.NewReader(second)).Next(largeLimits); err != nil {
		t.Fatal(err)
	}
	if string(kept) != first {
		t.Error("the frame was overwritten")
	}
}
