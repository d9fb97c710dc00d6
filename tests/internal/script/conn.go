package script

import (
	"bufio"
	"errors"
	"fmt"
	"net"
	"syscall"
	"time"

	"github.com/raftkv/raftkv/resp"
)

// Conn is a client connection.
type Conn struct {
	net   net.Conn
	in    *resp.Reader
	proto int
}

// Dial opens a connection, initially in RESP2.
func Dial(network, addr string) (*Conn, error) {
	c, err := net.DialTimeout(network, addr, 30*time.Second)
	if err != nil {
		return nil, err
	}
	return &Conn{net: c, in: resp.NewReader(bufio.NewReader(c)), proto: 2}, nil
}

// Close closes the connection.
func (c *Conn) Close() { c.net.Close() }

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

func (c *Conn) do(args []string) (resp.Value, error) {
	if err := c.write(args); err != nil {
		return resp.Value{}, err
	}
	return c.in.Read()
}

// write pipelines commands without waiting for replies.
func (c *Conn) write(commands ...[]string) error {
	w := resp.NewWriter(2, nil)
	for _, args := range commands {
		w.Array(len(args))
		for _, a := range args {
			w.BulkString(a)
		}
	}
	if err := c.net.SetDeadline(time.Now().Add(30 * time.Second)); err != nil {
		return err
	}
	_, err := c.net.Write(w.Bytes())
	return err
}

// arrived reports, without blocking, whether data or EOF is pending.
func (c *Conn) arrived() bool {
	if c.in.Buffered() > 0 {
		return true
	}
	raw, err := c.net.(syscall.Conn).SyscallConn()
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
