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

// lateSource has nothing at first, whenever it is asked.
type lateSource struct {
	parts []string
	most  int // how much was, while it waited
	plain int // reads by Read
}

func (s *lateSource) Read(b []byte) (int, error) {
	s.plain++
	return s.take(b)
}

func (s *lateSource) take(b []byte) (int, error) {
	if len(s.parts) == 0 {
		return 0, io.EOF
	}
	n := copy(b, s.parts[0])
	if s.parts[0] = s.parts[0][n:]; s.parts[0] == "" {
		s.parts = s.parts[1:]
	}
	return n, nil
}

func (s *lateSource) ReadLate(m Memory) (int, bool, error) {
	m.Lend()
	m.Return()
	s.most = max(s.most, cap((*Reader)(m.(*lender)).buf))
	n, err := s.take(m.Lend())
	return n, true, err
}

// TestLateReaderNeedsNoBuffer: between commands a connection has no buffer, and it gets the
// same commands as with one.
func TestLateReaderNeedsNoBuffer(t *testing.T) {
	long := "*2\r\n$4\r\nECHO\r\n$100000\r\n" + strings.Repeat("x", 100_000) + "\r\n"
	src := &lateSource{parts: []string{"*1\r\n$4\r\nPING\r\n", "*1\r\n$4\r\nPI", "NG\r\n*1\r\n$4\r\nPING\r\n", long, "PING\r\n", long + "*1\r\n"}}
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
	if src.most > 0 {
		t.Errorf("it kept %d bytes while it waited", src.most)
	}
}

// TestFillKeepsFrames: Fill needs no buffer once the frames are given up, and
// keeps them otherwise.
func TestFillKeepsFrames(t *testing.T) {
	for _, release := range []bool{false, true} {
		src := &lateSource{parts: []string{"*1\r\n$4\r\nPING\r\n", "*1\r\n$4\r\nQUIT\r\n"}}
		r := NewReader(src)
		frames, err := r.Next(wide)
		if err != nil {
			t.Fatal(err)
		}
		if release {
			r.Release()
		}
		if err := r.Fill(); err != nil {
			t.Fatal(err)
		}
		if got := string(frames[0].Raw); !release && got != "*1\r\n$4\r\nPING\r\n" {
			t.Errorf("the frame became %q", got)
		}
		if (src.plain == 0) != release {
			t.Errorf("released %v: %d reads into a buffer", release, src.plain)
		}
		if frames, err = r.Next(wide); err != nil || string(frames[0].Raw) != "*1\r\n$4\r\nQUIT\r\n" {
			t.Errorf("then came %v, %v", frames, err)
		}
	}
}

// TestReleasedBufferIsFreed: a client that blocks for days holds on to nothing of its last input.
func TestReleasedBufferIsFreed(t *testing.T) {
	r := NewReader(&lateSource{parts: []string{"*1\r\n$4\r\nPING\r\n"}})
	frames, err := r.Next(wide)
	if err != nil {
		t.Fatal(err)
	}
	buffer := weak.Make(&frames[0].Raw[0])
	r.Release()
	for range 3 { // a pool keeps it through one collection
		runtime.GC()
	}
	if buffer.Value() != nil {
		t.Error("the buffer is still in use")
	}
	runtime.KeepAlive(r)
}

// A client that sends commands of one size gets a buffer that takes each in one read.
func TestLentBufferFitsTheLastCommand(t *testing.T) {
	for _, size := range []int{10, firstBuffer, 3 * firstBuffer, steadyBuffer - 100} {
		command := fmt.Sprintf("*1\r\n$%d\r\n%s\r\n", size, strings.Repeat("x", size))
		src := &lateSource{parts: slices.Repeat([]string{command}, 10)}
		r := NewReader(src)
		for i := range 10 {
			if frames, err := r.Next(wide); err != nil || len(frames) != 1 || string(frames[0].Raw) != command {
				t.Fatalf("%d bytes: %d frames, %v", size, len(frames), err)
			}
			if i == 0 {
				src.plain = 0
			}
		}
		if src.plain > 0 || cap(r.buf) > max(firstBuffer, 2*len(command)) {
			t.Errorf("%d bytes: %d further reads, and a buffer of %d", size, src.plain, cap(r.buf))
		}
	}
}
