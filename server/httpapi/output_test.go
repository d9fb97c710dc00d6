package httpapi

import (
	"bufio"
	"io"
	"log/slog"
	"net"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftkv/raftkv/server/conn"
)

// fullPipe is a connection whose socket buffer is always full: only a write that waits gets through.
type fullPipe struct{ net.Conn }

func (fullPipe) TryWrite([]byte) (int, bool) { return 0, false }

func (c fullPipe) Write(b []byte) (int, error) {
	if len(b) == 0 {
		return 0, nil
	}
	return c.Conn.Write(b)
}

type pipeListener chan net.Conn

func (ln pipeListener) Accept() (net.Conn, error) {
	if c, ok := <-ln; ok {
		return c, nil
	}
	return nil, net.ErrClosed
}

func (ln pipeListener) Close() error { close(ln); return nil }
func (pipeListener) Addr() net.Addr  { return &net.TCPAddr{} }

const largeResponse = 4 << 20

// largeServer allows one connection, and answers every request with largeResponse bytes. It must be used inside a
// synctest bubble.
type largeServer struct {
	t        *testing.T
	ln       pipeListener
	buffers  conn.BufferMemory
	finished chan error // the error of each request's context at the end of its handler
}

func newLargeServer(t *testing.T) *largeServer {
	l := &largeServer{t: t, ln: make(pipeListener), finished: make(chan error, 2)}
	s := New(Options{MaxConnections: 1, Buffers: &l.buffers, Logger: slog.New(slog.DiscardHandler)})
	s.handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		writeBody(w, http.StatusOK, octetStream, make([]byte, largeResponse))
		l.finished <- r.Context().Err()
	})
	go func() { _ = s.Serve(l.ln) }()
	t.Cleanup(func() { s.http.Close() })
	return l
}

func (l *largeServer) dial() net.Conn {
	client, server := net.Pipe()
	l.ln <- fullPipe{server}
	l.t.Cleanup(func() { client.Close() })
	return client
}

// request returns once the handler has finished.
func (l *largeServer) request(c net.Conn) {
	l.t.Helper()
	if _, err := io.WriteString(c, "GET / HTTP/1.1\r\nHost: x\r\n\r\n"); err != nil {
		l.t.Fatal(err)
	}
	if err := <-l.finished; err != nil {
		l.t.Errorf("the request's context has ended: %v", err)
	}
}

func readResponse(c net.Conn) (int64, error) {
	res, err := http.ReadResponse(bufio.NewReader(c), nil)
	if err != nil {
		return 0, err
	}
	return io.Copy(io.Discard, res.Body)
}

// A handler does not wait for its client, which may read the response at any time and then send the next request.
func TestSlowReaderKeepsItsConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLargeServer(t)
		c := l.dial()
		for range 2 {
			l.request(c)
			if used := l.buffers.Used(); used < largeResponse-8<<10 {
				t.Errorf("%d bytes are charged for a response of %d", used, largeResponse)
			}
			time.Sleep(time.Hour)
			if n, err := readResponse(c); n != largeResponse || err != nil {
				t.Fatalf("got %d bytes, %v; want %d", n, err, largeResponse)
			}
		}
	})
}

// Clients that do not read cannot lock others out.
func TestStalledReaderIsDisplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLargeServer(t)
		stalled := l.dial()
		l.request(stalled)
		next := l.dial()
		l.request(next)
		if _, err := readResponse(stalled); err == nil {
			t.Error("the stalled client got its response")
		}
		if n, err := readResponse(next); n != largeResponse || err != nil {
			t.Errorf("the next client got %d bytes, %v; want %d", n, err, largeResponse)
		}
	})
}
