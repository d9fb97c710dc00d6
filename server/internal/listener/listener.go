// Package listener serves a RESP port with redcon. redcon accepts each connection, parses its commands, passes them to
// the handler and writes the replies. The package does not know what a command means, and a Client does not know redcon.
//
//	socket -> Client.Next -> guard.Read -> redcon's parser -> handle -> Client.Run -> redcon's writer -> Client.Write
//
// Two things surround redcon:
//
//   - A guard stands between the socket and redcon's parser, which malformed input can crash. It passes on only the
//     complete, valid commands that Client.Next returns.
//   - A client that is idle or blocked is parked: redcon sees the connection end and frees its 12 KiB of buffers. When
//     the client has work again, redcon accepts the connection once more. A parked client runs no command.
package listener

import (
	"errors"
	"io"
	"net"
	"sync"

	"github.com/tidwall/redcon"

	"github.com/raftkv/raftkv/resp/request"
)

// ErrIdle is returned by a Client that has nothing to do for now, and asks to be parked.
var ErrIdle = errors.New("client is idle")

// A Client is the application's side of one connection. One goroutine at a time calls its methods. An error from Next
// or Run ends the connection, unless it is ErrIdle. No method may panic.
type Client interface {
	// Next waits for a pipeline of at least one command. The frames have no Args yet.
	Next() ([]request.Frame, error)
	// Run executes the pipeline that Next returned, now with Args.
	Run(pipeline []request.Frame) error
	// Write receives the replies from redcon's writer. It sends them to the socket, or queues them.
	io.Writer
	// Wait is called after ErrIdle, and returns when Next has something to do.
	Wait()
	// Close is the last call. It must close the socket.
	Close()
}

// An AdmitFunc returns the Client for a new connection, which must write its replies to the given writer. To reject the
// connection, it closes nc and returns nil. It runs in redcon's accept loop, so it must not wait for the client.
type AdmitFunc func(nc net.Conn, replies io.Writer) Client

// Serve serves the connections of ln until ln.Accept fails, and returns that error. The clients that are connected by
// then are served until they end.
func Serve(ln net.Listener, admit AdmitFunc) error {
	p := &port{addr: ln.Addr(), admit: admit, ready: make(chan *guard)}
	go func() { _ = redcon.Serve(p, handle, p.attach, p.detach) }() // returns nil once ready is closed
	for {
		nc, err := ln.Accept()
		if err != nil {
			go p.drain()
			return err
		}
		p.clients.Add(1)
		p.ready <- &guard{Conn: nc}
	}
}

// A port is the net.Listener that redcon accepts from. It yields new connections, and parked ones that have work again.
type port struct {
	addr    net.Addr
	admit   AdmitFunc
	ready   chan *guard
	clients sync.WaitGroup // the connections that have not ended, whether parked or not
}

func (p *port) Accept() (net.Conn, error) {
	if g, ok := <-p.ready; ok {
		return g, nil
	}
	return nil, net.ErrClosed
}

func (p *port) Addr() net.Addr { return p.addr }

// Close does nothing. redcon calls it only after drain.
func (p *port) Close() error { return nil }

// drain stops redcon after the last client has ended. Until then, parked clients need its accept loop.
func (p *port) drain() {
	p.clients.Wait()
	close(p.ready)
}

// attach is redcon's accept callback.
func (p *port) attach(c redcon.Conn) bool {
	g := c.NetConn().(*guard)
	if g.client == nil {
		g.replies.socket = g
		if g.client = p.admit(g.Conn, &g.replies); g.client == nil {
			p.clients.Done()
			return false
		}
	}
	g.replies.own = redcon.BaseWriter(c)
	return true
}

// detach is redcon's closed callback. It must not wait, because redcon holds a lock that all connections share.
//
// A parked client waits on a new goroutine, whose stack is a quarter of one that has run a command.
func (p *port) detach(c redcon.Conn, cause error) {
	g := c.NetConn().(*guard)
	g.replies.own, g.err = nil, nil
	go func() {
		if errors.Is(cause, ErrIdle) {
			g.client.Wait()
			p.ready <- g
			return
		}
		g.client.Close()
		p.clients.Done()
	}()
}

// handle is redcon's handler. redcon parses at most 4 KiB at a time, so handle collects commands until it has the whole
// pipeline, which the client then runs as one batch.
func handle(c redcon.Conn, first redcon.Command) {
	g := c.NetConn().(*guard)
	g.collect(first)
	for _, cmd := range c.ReadPipeline() {
		g.collect(cmd)
	}
	if g.parsed == len(g.pipeline) {
		pipeline := g.pipeline
		g.pipeline, g.passed, g.parsed = nil, 0, 0
		g.err = g.client.Run(pipeline)
	}
}
