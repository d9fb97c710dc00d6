package memnet

import (
	"bytes"
	"errors"
	"io"
	"net"
	"os"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

func wantErr(t *testing.T, what string, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Fatalf("%s: got %v, want %v", what, got, want)
	}
}

// connect returns both ends of a connection.
func connect(t *testing.T) (client, server *conn) {
	t.Helper()
	var n Network
	ln, err := n.Listen("tcp", "127.0.0.1:0")
	wantErr(t, "listen", err, nil)
	c, err := n.Dial(t.Context(), "tcp", ln.Addr().String())
	wantErr(t, "dial", err, nil)
	s, err := ln.Accept()
	wantErr(t, "accept", err, nil)
	return c.(*conn), s.(*conn)
}

func TestListener(t *testing.T) {
	var n Network
	addr := n.FreeAddr()
	_, err := n.Dial(t.Context(), "tcp", addr)
	wantErr(t, "dial before listen", err, syscall.ECONNREFUSED)
	ln, err := n.Listen("tcp", addr)
	wantErr(t, "listen", err, nil)
	_, err = n.Listen("tcp", addr)
	wantErr(t, "second listen", err, syscall.EADDRINUSE)
	c, err := n.Dial(t.Context(), "tcp", addr)
	wantErr(t, "dial", err, nil)
	if got := c.RemoteAddr().String(); got != addr {
		t.Errorf("remote address: got %s, want %s", got, addr)
	}

	ln.Close()
	_, err = c.Read(make([]byte, 1))
	wantErr(t, "read from a connection that was never accepted", err, io.EOF)
	_, err = ln.Accept()
	wantErr(t, "accept after close", err, net.ErrClosed)
	_, err = n.Dial(t.Context(), "tcp", addr)
	wantErr(t, "dial after close", err, syscall.ECONNREFUSED)
	_, err = n.Listen("tcp", addr)
	wantErr(t, "listen after close", err, nil)
}

func TestCloseDeliversPendingBytes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, server := connect(t)
		if !server.Idle() {
			t.Error("a new connection is not idle")
		}
		want := bytes.Repeat([]byte("abc"), bufferSize)
		go func() {
			client.Write(want)
			client.Close()
		}()
		if got, err := io.ReadAll(server); err != nil || !bytes.Equal(got, want) {
			t.Errorf("read %d bytes, %v; want the %d that were written", len(got), err, len(want))
		}
		if server.Idle() {
			t.Error("a connection that the peer closed is idle")
		}
		_, err := server.Write([]byte("x"))
		wantErr(t, "write after the peer's close", err, syscall.EPIPE)
		_, err = client.Read(make([]byte, 1))
		wantErr(t, "read after close", err, net.ErrClosed)
	})
}

func TestDeadlines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, _ := connect(t)
		start := time.Now()
		client.SetDeadline(start.Add(time.Hour))
		time.AfterFunc(time.Second, func() { client.SetReadDeadline(time.Unix(1, 0)) })
		_, err := client.Read(make([]byte, 1))
		wantErr(t, "read", err, os.ErrDeadlineExceeded)
		if got := time.Since(start); got != time.Second {
			t.Errorf("a new deadline interrupted the read after %s, want 1s", got)
		}
		n, err := client.Write(make([]byte, bufferSize+1))
		wantErr(t, "write", err, os.ErrDeadlineExceeded)
		if got := time.Since(start); n != bufferSize || got != time.Hour {
			t.Errorf("wrote %d bytes in %s, want %d in 1h", n, got, bufferSize)
		}
	})
}

func TestMovedDeadline(t *testing.T) {
	for _, moved := range []time.Duration{2 * time.Second, time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			client, _ := connect(t)
			start := time.Now()
			client.SetDeadline(start.Add(time.Minute))
			time.AfterFunc(time.Second, func() { client.SetDeadline(start.Add(moved)) })
			_, err := client.Read(make([]byte, 1))
			wantErr(t, "read", err, os.ErrDeadlineExceeded)
			if got := time.Since(start); got != moved {
				t.Errorf("the read ended after %s, want %s", got, moved)
			}
		})
	}
}
