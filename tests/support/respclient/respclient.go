// Package respclient is the raw RESP client of the tests. Use it where go-redis would hide what a
// test is about: exact bytes, malformed requests, the order of replies and pushes, or a disconnect.
//
// The client sends what it is given and returns what arrives. It does not log in, retry, follow
// redirects or tell pushes from replies. An error reply is a value; a Go error means that the
// connection failed or that an expectation was not met.
package respclient

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"net"
	"strconv"
	"testing"
	"time"

	"github.com/raftkv/raftkv/resp"
)

// Conn is a client connection. One goroutine may write while another reads.
//
// Receive, ReceiveRaw and ReadLine read ahead into a buffer. The other methods empty that buffer
// first, and then take only the bytes that they return, so a test can play a slow reader.
type Conn struct {
	net.Conn
	// Timeout limits each call, except for Read and Write. Zero leaves the deadlines to the caller.
	Timeout time.Duration

	in *bufio.Reader // nil until needed, because some tests measure the heap with many clients
}

// New returns a client on an open connection.
func New(conn net.Conn, timeout time.Duration) *Conn { return &Conn{Conn: conn, Timeout: timeout} }

// Dial connects to a server. The timeout also limits connecting.
func Dial(network, addr string, timeout time.Duration) (*Conn, error) {
	conn, err := net.DialTimeout(network, addr, timeout)
	if err != nil {
		return nil, err
	}
	return New(conn, timeout), nil
}

// Open connects over TCP or fails the test. The connection is closed when the test ends.
func Open(tb testing.TB, addr string, timeout time.Duration) *Conn {
	tb.Helper()
	c, err := Dial("tcp", addr, timeout)
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { c.Close() })
	return c
}

// Encode returns a command as a RESP array of bulk strings.
func Encode[T string | []byte](args ...T) string {
	b := fmt.Appendf(nil, "*%d\r\n", len(args))
	for _, arg := range args {
		b = append(strconv.AppendInt(append(b, '$'), int64(len(arg)), 10), "\r\n"...)
		b = append(append(b, arg...), "\r\n"...)
	}
	return string(b)
}

// Send writes raw, which may hold encoded commands, inline commands or anything else.
func (c *Conn) Send(raw string) error {
	if c.Timeout > 0 {
		_ = c.SetWriteDeadline(time.Now().Add(c.Timeout)) // fails only if the write will
		defer c.SetWriteDeadline(time.Time{})
	}
	_, err := io.WriteString(c.Conn, raw)
	return err
}

// Do sends raw and returns the next value.
func (c *Conn) Do(raw string) (resp.Value, error) {
	if err := c.Send(raw); err != nil {
		return resp.Value{}, err
	}
	return c.Receive()
}

// Receive returns the next reply or push.
func (c *Conn) Receive() (resp.Value, error) { return resp.NewReader(c.buffer()).Read() }

// ReceiveRaw returns the bytes of the next reply or push.
func (c *Conn) ReceiveRaw() ([]byte, error) {
	var reply bytes.Buffer
	err := CopyValue(&reply, c.buffer())
	return reply.Bytes(), err
}

// ReadLine returns the next line, including its line break.
func (c *Conn) ReadLine() (string, error) { return c.buffer().ReadString('\n') }

// RoundTrip sends raw and expects exactly want.
func (c *Conn) RoundTrip(raw, want string) error {
	err := c.Send(raw)
	if err == nil {
		err = c.Expect(want)
	}
	if err != nil {
		return fmt.Errorf("%.40q: %w", raw, err)
	}
	return nil
}

// Expect reads len(want) bytes, and returns an error unless they equal want.
func (c *Conn) Expect(want string) error {
	c.startRead()
	got := make([]byte, len(want))
	if n, err := io.ReadFull(c, got); err != nil || string(got) != want {
		return fmt.Errorf("got  %.4000q (%v)\nwant %.4000q", got[:n], err, want)
	}
	return nil
}

// ReadUntil returns everything up to and including end.
func (c *Conn) ReadUntil(end string) (string, error) {
	c.startRead()
	var got []byte
	for b, suffix := make([]byte, 1), []byte(end); !bytes.HasSuffix(got, suffix); got = append(got, b[0]) {
		if _, err := io.ReadFull(c, b); err != nil {
			return string(got), fmt.Errorf("%w after %d bytes, the last are %q; want %q", err, len(got), got[max(0, len(got)-200):], end)
		}
	}
	return string(got), nil
}

// ReadAll returns everything up to the end of the connection. A reset is an error.
func (c *Conn) ReadAll() (string, error) {
	c.startRead()
	got, err := io.ReadAll(c)
	return string(got), err
}

// Read continues where the other methods stopped. The latest read deadline still applies.
func (c *Conn) Read(b []byte) (int, error) {
	if c.Buffered() > 0 {
		return c.in.Read(b)
	}
	return c.Conn.Read(b)
}

// Buffered returns the number of bytes that were read ahead.
func (c *Conn) Buffered() int {
	if c.in == nil {
		return 0
	}
	return c.in.Buffered()
}

func (c *Conn) startRead() {
	if c.Timeout > 0 {
		_ = c.SetReadDeadline(time.Now().Add(c.Timeout)) // fails only on a closed connection
	}
}

// buffer starts a read that may read ahead.
func (c *Conn) buffer() *bufio.Reader {
	c.startRead()
	if c.in == nil {
		c.in = bufio.NewReader(c.Conn)
	}
	return c.in
}

// CopyValue copies one value, with its elements, without decoding it.
func CopyValue(out *bytes.Buffer, in *bufio.Reader) error {
	line, err := in.ReadBytes('\n')
	if err != nil {
		return err
	}
	out.Write(line)
	if len(line) < 3 {
		return fmt.Errorf("reply %q", line)
	}
	n, _ := strconv.Atoi(string(line[1 : len(line)-2]))
	switch line[0] {
	case '$', '=':
		if n >= 0 {
			_, err = io.CopyN(out, in, int64(n)+2)
		}
	case '%':
		n *= 2
		fallthrough
	case '*', '~', '>':
		for i := 0; i < n && err == nil; i++ {
			err = CopyValue(out, in)
		}
	}
	return err
}
