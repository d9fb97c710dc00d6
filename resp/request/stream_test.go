package request

import (
	"io"
	"strconv"
	"strings"
	"testing"
	"time"
)

// A client that keeps sending gets pipelines of up to maxPipelineBytes, and holds no buffer once it
// pauses.
func TestStreamFillsPipelines(t *testing.T) {
	const commands = 20_000
	for _, size := range []int{499, 500} { // with 500, each read ends exactly at the end of a command
		value := strings.Repeat("x", size)
		command := "*1\r\n$" + strconv.Itoa(len(value)) + "\r\n" + value + "\r\n"
		input := strings.Repeat(command, commands)
		lazy := &lazySource{parts: []string{input}}
		for _, src := range []io.Reader{lazy, strings.NewReader(input)} {
			r := NewReader(src)
			got, pipelines := 0, 0
			for {
				frames, err := r.Next(wide)
				if err != nil {
					break
				}
				for _, f := range frames {
					if string(f.Raw) != command {
						t.Fatalf("%T: command %d is corrupt", src, got)
					}
					got++
				}
				if pipelines++; cap(r.buf) > maxRetainedBuffer {
					t.Fatalf("%T: a buffer of %d bytes", src, cap(r.buf))
				}
			}
			if got != commands || pipelines > 20 {
				t.Errorf("%T, %d bytes: got %d commands in %d pipelines, want %d in at most 20", src, len(command), got, pipelines, commands)
			}
		}
		if lazy.maxHeld > 0 {
			t.Errorf("%d bytes: held %d bytes while waiting", len(command), lazy.maxHeld)
		}
	}
}

// MaxPipeline enlarges a stream's pipelines only with memory that large commands do not need, and never
// makes a command fail.
func TestMaxPipeline(t *testing.T) {
	const commands, maxPipeline = 10_000, 8 << 20
	command := setCommand(strings.Repeat("x", 4000))
	input := strings.Repeat(command, commands)
	for _, tt := range []struct {
		budget int64
		want   int // size of the largest pipeline
	}{{1 << 30, 8 << 20}, {16 << 20, 4 << 20}, {1 << 20, 1 << 20}} {
		budget := NewLargeCommandMemory(tt.budget, time.Now)
		r, lim := NewReader(&lazySource{parts: []string{input}}), largeLimits
		r.SetReservation(budget.NewReservation(nil))
		lim.MaxPipeline = maxPipeline
		got, largest := 0, 0
		for frames, err := r.Next(lim); err == nil; frames, err = r.Next(lim) {
			for _, f := range frames {
				if got++; string(f.Raw) != command {
					t.Fatalf("budget %d: command %d is corrupt or refused", tt.budget, got)
				}
			}
			largest = max(largest, len(frames)*len(command))
		}
		if got != commands || largest > tt.want || largest < tt.want-2*len(command) {
			t.Errorf("budget %d: got %d commands in pipelines of up to %d bytes, want %d and %d", tt.budget, got, largest, commands, tt.want)
		}
		if used := budget.Used(); used != 0 {
			t.Errorf("budget %d: %d bytes remain reserved", tt.budget, used)
		}
	}
}
