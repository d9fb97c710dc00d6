package script

import (
	"errors"
	"fmt"
	"strings"
	"syscall"
	"time"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/tests/support/respclient"
)

// ioTimeout limits connecting, writing, and waiting for a reply that is not part of a script.
const ioTimeout = 30 * time.Second

// Conn is a client connection that remembers its RESP version.
type Conn struct {
	raw   *respclient.Conn
	proto int
}

// Dial opens a connection, initially in RESP2.
func Dial(network, addr string) (*Conn, error) {
	c, err := respclient.Dial(network, addr, ioTimeout)
	if err != nil {
		return nil, err
	}
	return &Conn{raw: c, proto: 2}, nil
}

// Close closes the connection.
func (c *Conn) Close() { c.raw.Close() }

// Do sends a command using RESP version proto and returns the reply.
func (c *Conn) Do(proto int, args []string) (resp.Value, error) {
	if err := c.setProto(proto); err != nil {
		return resp.Value{}, err
	}
	return c.do(args)
}

// setProto switches the RESP version.
func (c *Conn) setProto(proto int) error {
	if proto == c.proto {
		return nil
	}
	v, err := c.do([]string{"HELLO", fmt.Sprint(proto)})
	if err == nil {
		err = v.Err()
	}
	if err == nil {
		c.proto = proto
	}
	return err
}

func (c *Conn) do(args []string) (resp.Value, error) { return c.raw.Do(respclient.Encode(args...)) }

// write pipelines commands without waiting for replies.
func (c *Conn) write(commands ...[]string) error {
	var b strings.Builder
	for _, args := range commands {
		b.WriteString(respclient.Encode(args...))
	}
	return c.raw.Send(b.String())
}

// arrived reports, without blocking, whether data or EOF is pending.
func (c *Conn) arrived() bool {
	if c.raw.Buffered() > 0 {
		return true
	}
	raw, err := c.raw.Conn.(syscall.Conn).SyscallConn()
	if err != nil {
		return true
	}
	here := true
	err = raw.Control(func(fd uintptr) {
		_, _, err := syscall.Recvfrom(int(fd), make([]byte, 1), syscall.MSG_PEEK|syscall.MSG_DONTWAIT)
		here = !errors.Is(err, syscall.EAGAIN)
	})
	return here || err != nil
}
