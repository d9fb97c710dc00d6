package request

import (
	"bytes"
	"fmt"
	"io"
	"runtime"
	"slices"
	"strings"
	"testing"
	"weak"
)

// lazySource simulates a socket on which every read has to wait first.
type lazySource struct {
	parts   []string
	maxHeld int // largest buffer held while waiting
	plain   int // calls of Read
}

func (s *lazySource) Read(b []byte) (int, error) {
	s.plain++
	return s.take(b)
}

func (s *lazySource) take(b []byte) (int, error) {
	if len(s.parts) == 0 {
		return 0, io.EOF
	}
	n := copy(b, s.parts[0])
	if s.parts[0] = s.parts[0][n:]; s.parts[0] == "" {
		s.parts = s.parts[1:]
	}
	return n, nil
}

func (s *lazySource) ReadLazy(m BufferSource) (int, bool, error) {
	m.Get()
	m.Put()
	s.maxHeld = max(s.maxHeld, cap((*Reader)(m.(*lazyBuffer)).buf))
	n, err := s.take(m.Get())
	return n, true, err
}

// With a LazyReader, an idle connection holds no buffer and yields the same commands.
func TestLazyReaderNeedsNoBuffer(t *testing.T) {
	long := "*2\r\n$4\r\nECHO\r\n$100000\r\n" + strings.Repeat("x", 100_000) + "\r\n"
	src := &lazySource{parts: []string{"*1\r\n$4\r\nPING\r\n", "*1\r\n$4\r\nPI", "NG\r\n*1\r\n$4\r\nPING\r\n", long, "PING\r\n", long + "*1\r\n"}}
	r := NewReader(src)
	var got []byte
	for {
		frames, err := r.Next(wide)
		if err != nil {
			if err != io.EOF {
				t.Error(err)
			}
			break
		}
		for _, f := range frames {
			got = append(got, f.Raw...)
		}
	}
	const ping = "*1\r\n$4\r\nPING\r\n"
	if want := ping + ping + ping + long + ping + long; !bytes.Equal(got, []byte(want)) {
		t.Errorf("got %d bytes, want %d", len(got), len(want))
	}
	if src.maxHeld > 0 {
		t.Errorf("it kept %d bytes while it waited", src.maxHeld)
	}
}

// A blocked client does not retain its last input.
func TestReleasedBufferIsFreed(t *testing.T) {
	r := NewReader(&lazySource{parts: []string{"*1\r\n$4\r\nPING\r\n"}})
	frames, err := r.Next(wide)
	if err != nil {
		t.Fatal(err)
	}
	buffer := weak.Make(&frames[0].Raw[0])
	r.Release()
	for range 3 { // a pool keeps the buffer through one collection
		runtime.GC()
	}
	if buffer.Value() != nil {
		t.Error("the buffer is still in use")
	}
	runtime.KeepAlive(r)
}

// A client that sends commands of a constant size gets a buffer that fits each in one read.
func TestLazyBufferFitsTheLastCommand(t *testing.T) {
	for _, size := range []int{10, minBufferSize, 3 * minBufferSize, busyBufferSize - 100} {
		command := fmt.Sprintf("*1\r\n$%d\r\n%s\r\n", size, strings.Repeat("x", size))
		src := &lazySource{parts: slices.Repeat([]string{command}, 10)}
		r := NewReader(src)
		for i := range 10 {
			if frames, err := r.Next(wide); err != nil || len(frames) != 1 || string(frames[0].Raw) != command {
				t.Fatalf("%d bytes: %d frames, %v", size, len(frames), err)
			}
			if i == 0 {
				src.plain = 0
			}
		}
		if src.plain > 0 || cap(r.buf) > max(minBufferSize, 2*len(command)) {
			t.Errorf("%d bytes: %d further reads, and a buffer of %d", size, src.plain, cap(r.buf))
		}
	}
}
