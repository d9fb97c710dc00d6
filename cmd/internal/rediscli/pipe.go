package rediscli

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/raftkv/raftkv/resp"
)

// pipeInput implements --pipe: it sends the standard input as it is, and counts the replies up to
// that of a final ECHO.
func (c *client) pipeInput() error {
	if err := c.connect(); err != nil {
		return err
	}
	conn, marker := c.conn, rand.Text()
	sent := make(chan error, 1)
	extendDeadline := func() {
		if c.pipeTimeout > 0 {
			_ = conn.SetReadDeadline(time.Now().Add(c.pipeTimeout)) // the next read reports a closed connection
		}
	}
	go func() {
		_, err := io.Copy(conn, struct{ io.Reader }{c.Stdin}) // without WriteTo, only an input error is a PathError
		if err == nil {
			fmt.Fprintln(c.Stdout, "All data transferred. Waiting for the last reply...")
		}
		sent <- err
		extendDeadline()
		if err == nil {
			// The empty line ends an unterminated inline command. The reader reports a failure.
			_, _ = fmt.Fprintf(conn, "\r\n*2\r\n$4\r\nECHO\r\n$%d\r\n%s\r\n", len(marker), marker)
		} else if _, isInput := errors.AsType[*os.PathError](err); isInput {
			conn.Close()
		}
	}()
	var replies, failures int
	for {
		reply, err := c.receive()
		if errors.Is(err, os.ErrDeadlineExceeded) {
			fmt.Fprintf(c.Stderr, "No replies for %d seconds: exiting.\n", c.pipeTimeout/time.Second)
			failures++
			break
		}
		if len(sent) > 0 {
			extendDeadline()
		}
		if err != nil {
			return pipeError(sent, err)
		}
		if string(reply.Str) == marker {
			fmt.Fprintln(c.Stdout, "Last reply received from server.")
			break
		}
		if replies++; reply.Kind == resp.KindError {
			fmt.Fprintf(c.Stderr, "%s\n", reply.Str)
			failures++
		}
	}
	fmt.Fprintf(c.Stdout, "errors: %d, replies: %d\n", failures, replies)
	if failures > 0 {
		return errReported
	}
	return nil
}

// pipeError returns the sender's error if there is one, and otherwise the reader's.
func pipeError(sent <-chan error, readErr error) error {
	if len(sent) > 0 {
		if err := <-sent; err != nil {
			return err
		}
	}
	return readErr
}
