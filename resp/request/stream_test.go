package request

import (
	"io"
	"strconv"
	"strings"
	"testing"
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
