package wire

import (
	"bufio"
	"crypto/tls"
	"errors"
	"fmt"
	"iter"
	"net"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/tests/internal/proc"
)

// conn is a client's connection. One goroutine may send while another receives.
type conn struct {
	*socket
	tls            *tls.Conn // nil without TLS
	in             *resp.Reader
	out            *bufio.Writer
	sent, received int // commands and replies
}

// dial connects to addr. The connection adds its progress to run.
func dial(addr string, config *tls.Config, run *atomic.Int64) (*conn, error) {
	tcp, err := net.DialTimeout("tcp", addr, proc.Timeout)
	if err != nil {
		return nil, err
	}
	c := &conn{socket: &socket{Conn: tcp, run: run}}
	var stream net.Conn = c.socket
	if config != nil {
		c.tls = tls.Client(c.socket, config)
		if err := c.tls.Handshake(); err != nil {
			tcp.Close()
			return nil, err
		}
		stream = c.tls
	}
	c.in, c.out = resp.NewReader(stream), bufio.NewWriterSize(stream, 32<<10)
	return c, nil
}

// do sends a command and returns its reply. An error reply is a refusal.
func (c *conn) do(words ...string) (reply, error) {
	r := command(reply{}, words...)
	if err := errors.Join(r.encode(c.out), c.out.Flush()); err != nil {
		return reply{}, fmt.Errorf("sending %v: %w", r, err)
	}
	got, err := c.in.Read()
	if err != nil {
		return got, fmt.Errorf("awaiting the reply to %v: %w", r, err)
	}
	if got.Err() != nil {
		return got, failf(refusal, "%v: %s", r, describe(got))
	}
	return got, nil
}

// send sends the steps, and flushes them.
func (c *conn) send(steps iter.Seq[step]) error {
	for s := range steps {
		for _, r := range s {
			c.sent++
			if err := r.encode(c.out); err != nil {
				return fmt.Errorf("sending command %d, %v: %w", c.sent, r, err)
			}
		}
	}
	if err := c.out.Flush(); err != nil {
		return fmt.Errorf("sending command %d: %w", c.sent, err)
	}
	return nil
}

// receive checks the replies to the steps.
func (c *conn) receive(steps iter.Seq[step]) error {
	for s := range steps {
		for _, r := range s {
			c.received++
			got, err := c.in.Read()
			if err != nil {
				return fmt.Errorf("awaiting reply %d, to %v: %w", c.received, r, err)
			}
			if err := r.check(got); err != nil {
				return fmt.Errorf("reply %d, to %w", c.received, err)
			}
		}
	}
	return nil
}

// exchange sends all steps before it reads their replies.
func (c *conn) exchange(steps ...step) error {
	if err := c.send(slices.Values(steps)); err != nil {
		return err
	}
	return c.receive(slices.Values(steps))
}

// duplex runs send and receive concurrently, and returns the first error. That error closes the
// connection and the channel failed, so that the other function returns too.
func (c *conn) duplex(send, receive func(failed <-chan struct{}) error) (first error) {
	var once sync.Once
	var wg sync.WaitGroup
	failed := make(chan struct{})
	for _, f := range []func(<-chan struct{}) error{send, receive} {
		wg.Go(func() {
			if err := f(failed); err != nil {
				once.Do(func() {
					first = err
					close(failed)
					c.Close()
				})
			}
		})
	}
	wg.Wait()
	return first
}

// multiplex sends each step in a write of its own, and keeps up to callers steps in flight.
func (c *conn) multiplex(steps iter.Seq[step], callers int) error {
	inFlight := make(chan step, callers-1) // the receiver holds one more
	return c.duplex(func(failed <-chan struct{}) error {
		defer close(inFlight)
		for s := range steps {
			select {
			case inFlight <- s:
			case <-failed:
				return nil
			}
			if err := c.send(slices.Values([]step{s})); err != nil {
				return err
			}
		}
		return nil
	}, func(<-chan struct{}) error {
		for s := range inFlight {
			if err := c.receive(slices.Values([]step{s})); err != nil {
				return err
			}
		}
		return nil
	})
}

// closeWrite half-closes the connection.
func (c *conn) closeWrite() error {
	if c.tls != nil {
		if err := c.tls.CloseWrite(); err != nil {
			return err
		}
	}
	return c.Conn.(*net.TCPConn).CloseWrite()
}
