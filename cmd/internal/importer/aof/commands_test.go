package aof

import (
	"bufio"
	"errors"
	"io"
	"runtime"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/raftkv/raftkv/tests/support/respclient"
)

// wire encodes lines of space-separated words as RESP commands.
func wire(lines ...string) (s string) {
	for _, line := range lines {
		s += respclient.Encode(strings.Fields(line)...)
	}
	return s
}

func TestCommands(t *testing.T) {
	parts := []string{wire("PING"), "\n\n\r\n" + wire("SET k "+strings.Repeat("v", 100_000)), "*3\r\n$1\r\na\r\n$0\r\n\r\n$2\r\n\r\n\r\n"}
	in := bufio.NewReaderSize(iotest.OneByteReader(strings.NewReader(strings.Join(parts, "")+"\n")), 16)
	c := NewCommandReader(in)
	for _, part := range parts {
		args, n, err := c.Next()
		if err != nil || n != len(part) || respclient.Encode(args...) != strings.TrimLeft(part, "\r\n") || in.Buffered() != 0 {
			t.Fatalf("got %.20q in %d bytes, %v; want %.40q", args, n, err, part)
		}
	}
	if _, n, err := c.Next(); err != io.EOF || n != 1 {
		t.Errorf("at the end: %d bytes, %v", n, err)
	}
}

func TestMalformedCommands(t *testing.T) {
	for _, text := range []string{
		"PING\r\n", "#TS:1\r\n", "*0\r\n", "*-1\r\n", "*\n", "*1\n", "*x\r\n", "*1\r\n:1\r\n", "*1\r\n$-1\r\n", "*1\r\n$1\r\nab\r\n",
		"*67108865\r\n", "*1\r\n$536870913\r\n", "*" + strings.Repeat("1", 5000),
	} {
		if _, _, err := NewCommandReader(bufio.NewReader(strings.NewReader(text))).Next(); !errors.Is(err, ErrSyntax) {
			t.Errorf("%.40q: %v", text, err)
		}
	}
}

// Neither a long stream nor a bogus length causes large allocations.
func TestCommandsMemory(t *testing.T) {
	c := NewCommandReader(bufio.NewReader(strings.NewReader(strings.Repeat(wire("SET key value"), 50_000) + "*67108864\r\n$536870912\r\nab")))
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	var err error
	for err == nil {
		_, _, err = c.Next()
	}
	runtime.ReadMemStats(&after)
	if got := after.TotalAlloc - before.TotalAlloc; got > 32<<10 || err != io.ErrUnexpectedEOF {
		t.Errorf("%d bytes allocated, %v", got, err)
	}
}

// Every parsed command matches the bytes consumed for it.
func FuzzCommands(f *testing.F) {
	f.Add(wire("SET k v", "PING") + "\n*1\r\n$0\r\n\r\n")
	f.Fuzz(func(t *testing.T, text string) {
		c := NewCommandReader(bufio.NewReaderSize(strings.NewReader(text), 16))
		for {
			args, n, err := c.Next()
			if err != nil {
				return
			}
			if respclient.Encode(args...) != strings.TrimLeft(text[:n], "\r\n") {
				t.Fatalf("%q was read as %q", text[:n], args)
			}
			text = text[n:]
		}
	})
}
