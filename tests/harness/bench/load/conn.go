// Package load generates load and measures the result. It provides closed loops over raw sockets, a
// fixed-rate open loop, a redis-benchmark wrapper, etcd clients, and probes that detect
// outages. It does not start servers.
package load

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"strconv"
	"time"
)

// ReplyError is an error reply from the server.
type ReplyError string

func (e ReplyError) Error() string { return "the server answered: " + string(e) }

// Conn is a minimal RESP connection that sends commands and discards replies.
type Conn struct {
	conn net.Conn
	in   *bufio.Reader
	out  []byte
}

// Dial connects to a server.
func Dial(ctx context.Context, addr string) (*Conn, error) {
	var d net.Dialer
	conn, err := d.DialContext(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	return &Conn{conn: conn, in: bufio.NewReaderSize(conn, 64<<10)}, nil
}

// Close closes the connection.
func (c *Conn) Close() error { return c.conn.Close() }

// Deadline sets the deadline for all later I/O. The zero time clears it.
func (c *Conn) Deadline(at time.Time) error { return c.conn.SetDeadline(at) }

// Queue adds a command for Flush to send.
func (c *Conn) Queue(args ...[]byte) {
	c.out = append(c.out, '*')
	c.out = strconv.AppendInt(c.out, int64(len(args)), 10)
	for _, arg := range args {
		c.out = append(c.out, "\r\n$"...)
		c.out = strconv.AppendInt(c.out, int64(len(arg)), 10)
		c.out = append(c.out, "\r\n"...)
		c.out = append(c.out, arg...)
	}
	c.out = append(c.out, "\r\n"...)
}

// Flush sends what was queued.
func (c *Conn) Flush() error {
	_, err := c.conn.Write(c.out)
	c.out = c.out[:0]
	return err
}

// Skip reads one reply or message. An error reply is returned as a ReplyError.
func (c *Conn) Skip() error {
	line, err := c.in.ReadSlice('\n')
	if err != nil {
		return err
	}
	if len(line) < 3 {
		return fmt.Errorf("a reply that is none: %q", line)
	}
	switch rest := line[1 : len(line)-2]; line[0] {
	case '+', ':', '_':
		return nil
	case '-':
		return ReplyError(rest)
	case '$':
		n, err := strconv.Atoi(string(rest))
		if err != nil || n < 0 { // null
			return err
		}
		_, err = c.in.Discard(n + 2)
		return err
	case '*', '>', '%':
		n, err := strconv.Atoi(string(rest))
		if line[0] == '%' {
			n *= 2
		}
		for ; n > 0 && err == nil; n-- {
			err = c.Skip()
		}
		return err
	}
	return fmt.Errorf("unexpected reply: %q", line)
}

// Do sends one command and waits for its reply.
func (c *Conn) Do(args ...[]byte) error {
	c.Queue(args...)
	if err := c.Flush(); err != nil {
		return err
	}
	return c.Skip()
}
