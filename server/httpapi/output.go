package httpapi

import (
	"net"
	"net/http"
	"time"

	"github.com/raftkv/raftkv/server/conn"
)

// A queueingListener gives each connection an output queue.
type queueingListener struct {
	net.Listener
	buffers *conn.BufferMemory
}

func (ln queueingListener) Accept() (net.Conn, error) {
	nc, err := ln.Listener.Accept()
	if err != nil {
		return nil, err
	}
	ln.buffers.AwaitAccept()
	return conn.NewHTTPConn(nc, ln.buffers), nil
}

// queueOutput lets r's handler queue its response. The caller must call drain once the handler has freed its memory.
func queueOutput(r *http.Request) (drain func()) {
	limited, ok := r.Context().Value(connKey{}).(*limitedConn)
	if !ok {
		return func() {}
	}
	c := limited.Conn.(*conn.HTTPConn)
	c.BeginResponse()
	return func() {
		if c.EndResponse() {
			// Clear the read deadline while draining: if it expired, net/http would cancel the connection's later
			// requests.
			_ = c.SetReadDeadline(time.Time{})
			_ = c.Drain() // after an error, net/http's next write fails too
			_ = c.SetReadDeadline(time.Now().Add(readTimeout))
		}
	}
}

// displaceIfStalled lets a new connection take the place of c while c's client does not read its response.
func displaceIfStalled(c *limitedConn) {
	c.Conn.(*conn.HTTPConn).OnStall = func(stalled bool) {
		if stalled {
			c.state(http.StateIdle)
		} else {
			c.state(http.StateActive)
		}
	}
}
