//go:build linux

package workload

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
)

// frame is a whole message from a node.
type frame struct {
	reply any // a text, a number, a list, nil, or an error
	push  bool
}

// errorReply is an error reply from a node.
type errorReply string

func (e errorReply) Error() string { return string(e) }

// RedisError implements redis.Error.
func (e errorReply) RedisError() {}

// wire is a raw connection that can receive pushes. Unlike go-redis, it preserves the order of
// replies and messages.
type wire struct {
	conn   net.Conn
	frames chan frame // closed when the connection closes
}

// openWire connects to p's node in the given mode and reads frames until close is called.
func openWire(ctx context.Context, p Place, mode Mode) (*wire, error) {
	conn, err := p.dial(ctx, p.home(mode))
	if err != nil {
		return nil, err
	}
	w := &wire{conn: conn, frames: make(chan frame, 1000)}
	go func() {
		defer close(w.frames)
		in := bufio.NewReader(conn)
		for {
			f, err := readFrame(in)
			if err != nil {
				return
			}
			w.frames <- f
		}
	}()
	if p.Password != "" {
		if reply, _ := w.roundTrip(ctx, "AUTH", cmp.Or(p.User, "default"), p.Password); reply != "OK" {
			w.close()
			return nil, fmt.Errorf("AUTH: got %v", reply)
		}
	}
	return w, nil
}

// close ends the connection and drops what has not been read.
func (w *wire) close() {
	w.conn.Close()
	for range w.frames {
	}
}

func (w *wire) send(args ...string) error {
	var b strings.Builder
	fmt.Fprintf(&b, "*%d\r\n", len(args))
	for _, arg := range args {
		fmt.Fprintf(&b, "$%d\r\n%s\r\n", len(arg), arg)
	}
	_, err := w.conn.Write([]byte(b.String()))
	return err
}

// readFrame reads a message in RESP2 or RESP3.
func readFrame(in *bufio.Reader) (frame, error) {
	line, err := in.ReadString('\n')
	if err != nil {
		return frame{}, err
	}
	if line = strings.TrimSuffix(line, "\r\n"); line == "" {
		return frame{}, errors.New("an empty line")
	}
	kind, text := line[0], line[1:]
	switch kind {
	case '+', '#', ',', '(':
		return frame{reply: text}, nil
	case '-':
		return frame{reply: errorReply(text)}, nil
	case '_':
		return frame{}, nil
	}
	n, err := strconv.Atoi(text)
	if err != nil || n < 0 && kind != ':' { // a negative length is nil
		return frame{}, err
	}
	switch kind {
	case ':':
		return frame{reply: int64(n)}, nil
	case '$':
		body := make([]byte, n+2)
		_, err := io.ReadFull(in, body)
		return frame{reply: string(body[:n])}, err
	case '%':
		n *= 2
	case '*', '~', '>':
	default:
		return frame{}, fmt.Errorf("unknown kind of message %q", line)
	}
	list := make([]any, n)
	for i := range list {
		part, err := readFrame(in)
		if err != nil {
			return frame{}, err
		}
		list[i] = part.reply
	}
	return frame{reply: list, push: kind == '>'}, nil
}
