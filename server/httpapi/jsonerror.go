package httpapi

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"strings"
	"sync/atomic"

	"github.com/raftkv/raftkv/server/conn"
	"github.com/raftkv/raftkv/server/observe/events"
)

// jsonErrorConn converts net/http's own error responses to JSON. net/http answers a malformed
// request in plain text, without calling a handler.
type jsonErrorConn struct {
	net.Conn
	// inHandler disables rewriting while a handler is responding, because a stored value could look
	// like such an error.
	inHandler atomic.Bool
	logins    connLogins
}

type connKey struct{}

// withConn is the http.Server's ConnContext hook.
func withConn(ctx context.Context, c net.Conn) context.Context {
	displaceIfStalled(c.(*limitedConn))
	if limited, ok := c.(*limitedConn); ok {
		ctx = conn.WithHTTPConn(ctx, limited.Conn.(*conn.HTTPConn))
	}
	return context.WithValue(events.WithAddress(ctx, c.RemoteAddr().String()), connKey{}, c)
}

// enterHandler marks the request's connection as being in a handler.
func enterHandler(r *http.Request) {
	if c, ok := r.Context().Value(connKey{}).(interface{ setInHandler(bool) }); ok {
		c.setInHandler(true)
	}
}

// onConnState is the http.Server's ConnState hook. Once a connection is idle, its handler has
// finished and it may be closed to admit a new connection.
func onConnState(c net.Conn, state http.ConnState) {
	if c, ok := c.(interface{ state(http.ConnState) }); ok {
		c.state(state)
	}
	if c, ok := c.(interface{ setInHandler(bool) }); ok && state == http.StateIdle {
		c.setInHandler(false)
	}
}

func (a *jsonErrorConn) setInHandler(on bool) { a.inHandler.Store(on) }

// plainHeaders are the headers of net/http's own errors. See (*conn).serve in net/http/server.go.
const plainHeaders = "\r\nContent-Type: text/plain; charset=utf-8\r\nConnection: close\r\n\r\n"

func (a *jsonErrorConn) Write(b []byte) (int, error) {
	if a.inHandler.Load() || !bytes.HasPrefix(b, []byte("HTTP/1.1 ")) {
		return a.Conn.Write(b)
	}
	line, _, plain := bytes.Cut(b, []byte(plainHeaders))
	if !plain {
		return a.Conn.Write(b)
	}
	if _, err := a.Conn.Write(jsonErrorResponse(strings.TrimPrefix(string(line), "HTTP/1.1 "))); err != nil {
		return 0, err
	}
	return len(b), nil
}

// jsonErrorResponse returns the full response for a status such as "400 Bad Request: missing Host
// header".
func jsonErrorResponse(status string) []byte {
	status, detail, _ := strings.Cut(status, ": ")
	text := "the request is not valid HTTP"
	switch {
	case detail != "":
		text += ": " + detail
	case strings.HasPrefix(status, "431 "):
		text = "the URL and the headers are too long"
	case strings.HasPrefix(status, "400 "):
		text += "; in a URL, write a percent sign as %25 and a space as %20"
	}
	body, _ := json.Marshal(errorJSON{text}) // cannot fail
	return fmt.Appendf(nil, "HTTP/1.1 %s\r\nContent-Type: application/json\r\nContent-Length: %d\r\nConnection: close\r\n\r\n%s\n", status, len(body)+1, body)
}

// CloseWrite lets net/http half-close the connection, so that an error reaches the client before
// unread input causes a reset.
func (a *jsonErrorConn) CloseWrite() error {
	if c, ok := a.Conn.(interface{ CloseWrite() error }); ok {
		return c.CloseWrite()
	}
	return nil
}
