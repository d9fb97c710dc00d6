package forward

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/tests/support/respclient"
)

// ioTimeout is how long a reply or an expected message may take.
const ioTimeout = time.Minute

// conn is a connection that separates messages from replies.
type conn struct {
	*respclient.Conn
	id    int64
	inbox []resp.Value // messages that have not been compared yet
	// lastInvalidation suppresses repeats: RaftKV resends an invalidation that may have overtaken a
	// reply.
	lastInvalidation string
}

func dial(network, addr string) (*conn, error) {
	c, err := respclient.Dial(network, addr, ioTimeout)
	if err != nil {
		return nil, err
	}
	return &conn{Conn: c}, nil
}

// do sends a command and returns its reply.
func (c *conn) do(line string) (resp.Value, error) {
	if err := c.send(line); err != nil {
		return resp.Value{}, err
	}
	return c.reply()
}

// send pipelines inline commands.
func (c *conn) send(lines ...string) error { return c.Send(strings.Join(lines, "\r\n") + "\r\n") }

// reply returns the next value that is not a message.
func (c *conn) reply() (resp.Value, error) {
	for {
		if v, isReply, err := c.read(); err != nil || isReply {
			return v, err
		}
	}
}

// awaitMessages reads until the inbox has at least n messages.
func (c *conn) awaitMessages(n int) error {
	for len(c.inbox) < n {
		v, isReply, err := c.read()
		if err != nil {
			return err
		}
		if isReply {
			return fmt.Errorf("unexpected reply %s", format(v))
		}
	}
	return nil
}

// skipThrough discards MONITOR lines up to and including the first that ends in suffix.
func (c *conn) skipThrough(suffix string) error {
	for {
		if err := c.awaitMessages(1); err != nil {
			return fmt.Errorf("no MONITOR line with %s: %w", suffix, err)
		}
		line := c.inbox[0].Text()
		if c.inbox = c.inbox[1:]; strings.HasSuffix(line, suffix) {
			return nil
		}
	}
}

// awaitClose reads until the server closes the connection.
func (c *conn) awaitClose() error {
	v, err := c.reply()
	if err == nil {
		return fmt.Errorf("got %s instead of a disconnect", format(v))
	}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return errors.New("the connection is still open")
	}
	return nil
}

// read returns the next value, and adds it to the inbox if it is a message.
func (c *conn) read() (v resp.Value, isReply bool, err error) {
	if v, err = c.Receive(); err != nil || !isMessage(v) {
		return v, true, err
	}
	if isMonitorLine(v) && strings.HasSuffix(v.Text(), `"PING"`) { // settle pings only Redis
		return v, false, nil
	}
	if isInvalidation(v) {
		text := format(v)
		if text == c.lastInvalidation || v.Elems[len(v.Elems)-1].IsNull() { // a change of leader may flush caches
			return v, false, nil
		}
		c.lastInvalidation = text
	}
	c.inbox = append(c.inbox, v)
	return v, false, nil
}

// isMessage relies on generated values never being one of the message types.
func isMessage(v resp.Value) bool {
	if len(v.Elems) == 0 {
		return isMonitorLine(v)
	}
	switch v.Elems[0].Text() {
	case "message", "pmessage", "smessage", "invalidate", "tracking-redir-broken":
		return true
	}
	return false
}

func isMonitorLine(v resp.Value) bool {
	return v.Kind == resp.KindSimple && strings.Contains(v.Text(), `] "`)
}

func isInvalidation(v resp.Value) bool {
	return len(v.Elems) > 1 && (v.Elems[0].Text() == "invalidate" || v.Elems[1].Text() == "__redis__:invalidate")
}
