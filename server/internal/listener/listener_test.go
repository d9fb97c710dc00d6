package listener

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/raftkv/raftkv/resp/request"
	"github.com/raftkv/raftkv/tests/support/memnet"
)

var limits = request.Limits{MaxBulk: 32 << 20, MaxCommand: 32 << 20}

// recorder is a Client that reads from memory and records what the handler gives it.
type recorder struct {
	in        *request.Reader
	limits    request.Limits
	parks     bool // return ErrIdle after each pipeline
	pipelines [][][][]byte
	stack     int // the greatest depth, in calls, at which Next or Run was called
	waits     int
	err       error // of Next
	closed    chan struct{}
}

func (r *recorder) Next() (frames []request.Frame, err error) {
	r.measureStack()
	frames, r.err = r.in.Next(r.limits)
	return frames, r.err
}

func (r *recorder) Run(pipeline []request.Frame) error {
	r.measureStack()
	r.in.Abandon()
	var commands [][][]byte
	for _, f := range pipeline {
		commands = append(commands, f.Args)
	}
	if r.pipelines = append(r.pipelines, commands); r.parks {
		return ErrIdle
	}
	return nil
}

func (r *recorder) Write(b []byte) (int, error) { return len(b), nil }

func (r *recorder) Wait()  { r.waits++ }
func (r *recorder) Close() { close(r.closed) }

func (r *recorder) measureStack() { r.stack = max(r.stack, runtime.Callers(0, make([]uintptr, 100))) }

// serve passes src through the guard and redcon, until the client is closed.
func serve(src io.Reader, lim request.Limits, parks bool) *recorder {
	r := &recorder{in: request.NewReader(src), limits: lim, parks: parks, closed: make(chan struct{})}
	nc, _ := net.Pipe()
	_ = Serve(memnet.Single(nc), func(net.Conn, io.Writer) Client { return r })
	<-r.closed
	return r
}

func command(args ...string) string {
	s := fmt.Sprintf("*%d\r\n", len(args))
	for _, a := range args {
		s += fmt.Sprintf("$%d\r\n%s\r\n", len(a), a)
	}
	return s
}

// redconTraps are inputs that crash redcon's parser, make it spin, or that it reads differently from Redis.
var redconTraps = []struct {
	name, in, want string
	err            error
}{
	{"overflowing length", "*1\r\n$9223372036854775807\r\nx\r\n", "[]", request.ErrBulkLength},
	{"negative length", "*1\r\n$-2\r\n", "[]", request.ErrBulkLength},
	{"huge count", "*4611686018427387904\r\n", "[]", request.ErrMultibulkLength},
	{"largest count", "*9223372036854775807\r\n", "[]", request.ErrMultibulkLength},
	{"no arguments", "*0\r\n*-1\r\nPING\r\n", `[["PING"]]`, io.EOF},
	{"inline escapes and tabs", "ECHO\t\"\\x41\"\r\n", `[["ECHO" "A"]]`, io.EOF},
	{"inline command that starts with $", "$3 abc\r\n", `[["$3" "abc"]]`, io.EOF},
	{"valid commands before a malformed one", "PING\r\n*1\r\n$4\r\nPING\r\n*1\r\n$x\r\n", `[["PING"] ["PING"]]`, request.ErrBulkLength},
	{"the placeholder itself", string(placeholder), `[[""]]`, io.EOF},
}

func TestRedconTraps(t *testing.T) {
	for _, tt := range redconTraps {
		r := serve(strings.NewReader(tt.in), limits, false)
		if got := fmt.Sprintf("%q", slices.Concat(r.pipelines...)); got != tt.want || !errors.Is(r.err, tt.err) {
			t.Errorf("%s: got %s, %v; want %s, %v", tt.name, got, r.err, tt.want, tt.err)
		}
	}
}

// Without the guard, redcon's reader would recurse for each byte.
func TestSlowInputTakesNoStack(t *testing.T) {
	in := command("SET", "k", strings.Repeat("v", 100_000)) + command("SET", "k", strings.Repeat("v", MaxCopied/2))
	r := serve(iotest.OneByteReader(strings.NewReader(in)), limits, false)
	if len(r.pipelines) != 2 || r.stack > 20 {
		t.Errorf("got %d pipelines at a depth of %d calls, want 2 at no more than 20", len(r.pipelines), r.stack)
	}
}

// Without the guard, redcon's reader would allocate five times the command's size.
func TestLargeCommandIsNotCopied(t *testing.T) {
	const size = 16 << 20
	in := strings.NewReader(command("SET", "k", strings.Repeat("v", size)))
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	r := serve(in, limits, false)
	runtime.ReadMemStats(&after)
	if got := len(r.pipelines[0][0][2]); got != size {
		t.Errorf("got a value of %d bytes, want %d", got, size)
	}
	if got := after.TotalAlloc - before.TotalAlloc; got > size*3/2 {
		t.Errorf("allocated %d bytes for a command of %d", got, size)
	}
}

// Each of a client's pipelines reaches Run whole, although redcon parses 4 KiB at a time.
func TestPipelineRunsAsOneBatch(t *testing.T) {
	in := strings.Repeat(command("SET", "key", strings.Repeat("v", 100)), 20_000)
	var want []int
	for direct := request.NewReader(strings.NewReader(in)); ; {
		frames, err := direct.Next(limits)
		if err != nil {
			break
		}
		want = append(want, len(frames))
	}
	var got []int
	for _, p := range serve(strings.NewReader(in), limits, false).pipelines {
		got = append(got, len(p))
	}
	if !slices.Equal(got, want) || slices.Max(got) < 1000 {
		t.Errorf("got pipelines of %v commands, want %v", got, want)
	}
}

// The listener is closed as soon as it has yielded the connection, so this also checks that parked clients outlive it.
func TestParkedClientReturns(t *testing.T) {
	r := serve(iotest.OneByteReader(strings.NewReader("a\nb\nc\n")), limits, true)
	if got, want := fmt.Sprintf("%s after %d waits", r.pipelines, r.waits), "[[[a]] [[b]] [[c]]] after 3 waits"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

// chunked returns its input in reads of random sizes.
type chunked struct {
	rest []byte
	rng  *rand.Rand
}

func (c *chunked) Read(b []byte) (int, error) {
	if len(c.rest) == 0 {
		return 0, io.EOF
	}
	n := copy(b, c.rest[:min(len(c.rest), 1+c.rng.IntN(1<<c.rng.IntN(16)))])
	c.rest = c.rest[n:]
	return n, nil
}

// checkAgainstGuard checks that the handler receives exactly the commands that request.Reader finds in the input, with
// clipped arguments, and that the connection ends with the Reader's error.
func checkAgainstGuard(t *testing.T, in []byte, seed uint64) {
	lim := request.Limits{MaxBulk: 1 << 20, MaxCommand: 3 * MaxCopied}
	source := func() io.Reader { return &chunked{in, rand.New(rand.NewPCG(seed, 0))} }
	var want [][][]byte
	var wantErr error
	for direct := request.NewReader(source()); wantErr == nil; direct.Abandon() {
		var frames []request.Frame
		frames, wantErr = direct.Next(lim)
		for _, f := range frames {
			args, _ := request.Split(f.Raw) // nil for a discarded command
			want = append(want, args)
		}
	}
	r := serve(source(), lim, seed%2 == 1)
	got := slices.Concat(r.pipelines...)
	if len(got) != len(want) || r.err != wantErr {
		t.Fatalf("seed %d: got %d commands and %v, want %d and %v", seed, len(got), r.err, len(want), wantErr)
	}
	for i, args := range got {
		if !slices.EqualFunc(args, want[i], bytes.Equal) {
			t.Fatalf("seed %d, command %d: got %q, want %q", seed, i, args, want[i])
		}
		if cap(args) != len(args) || slices.ContainsFunc(args, func(a []byte) bool { return cap(a) != len(a) }) {
			t.Fatalf("seed %d, command %d: %q has spare capacity", seed, i, args)
		}
	}
}

// Commands that are copied, parsed in place and discarded are mixed, and their values look like framing.
func TestRandomPipelines(t *testing.T) {
	for seed := range uint64(200) {
		rng := rand.New(rand.NewPCG(seed, 1))
		var in []byte
		for range rng.IntN(100) {
			args := make([]string, 1+rng.IntN(1<<rng.IntN(5)))
			for i := range args {
				n := rng.IntN(1 << rng.IntN(14))
				args[i] = strings.Repeat("\r\n*1\r\n$1\r\n", n/10+1)[:n]
			}
			in = append(in, command(args...)...)
		}
		checkAgainstGuard(t, in, seed)
	}
}

// FuzzGuardAndRedcon repeats its input, so that short inputs also cross the ends of redcon's buffers.
func FuzzGuardAndRedcon(f *testing.F) {
	for _, tt := range redconTraps {
		f.Add([]byte(tt.in), uint8(1), uint64(0))
	}
	f.Add([]byte("SET a 'b'\r\n"+command("", "\n", "$1\r\n")), uint8(255), uint64(1))
	f.Add([]byte(command("SET", "k", strings.Repeat("v", MaxCopied))+"PING\r\n"), uint8(3), uint64(2))
	f.Fuzz(func(t *testing.T, in []byte, repeat uint8, seed uint64) {
		checkAgainstGuard(t, bytes.Repeat(in, min(int(repeat), 1+(64<<10)/(len(in)+1))), seed)
	})
}
