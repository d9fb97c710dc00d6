package httpapi

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// A connection above the limit waits for a free slot.
func TestConnectionLimit(t *testing.T) {
	inner, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ln := limit(inner, 1)
	accepted := make(chan net.Conn)
	go func() {
		defer close(accepted)
		for {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			accepted <- c
		}
	}()
	var clients []net.Conn
	for range 2 {
		c, err := net.Dial("tcp", inner.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		clients = append(clients, c)
	}
	first := <-accepted
	select {
	case <-accepted:
		t.Fatal("a second connection was accepted beside the first")
	default:
	}
	first.Close()
	first.Close() // the second Close must not free another slot
	second := <-accepted
	io.WriteString(clients[1], "x")
	if n, _ := second.Read(make([]byte, 1)); n != 1 {
		t.Error("the second connection does not work")
	}
	ln.Close() // with the slot still taken
	for range accepted {
		t.Error("accepted after Close")
	}
}

// or returns n, or other if n is 0.
func or(n, other int) int {
	if n == 0 {
		return other
	}
	return n
}

// If all connections are active, a new connection displaces the first to become idle.
func TestWaitsForIdleConnection(t *testing.T) {
	inner, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ln := limit(inner, 1)
	defer ln.Close()
	dial := func() net.Conn {
		c, err := net.Dial("tcp", inner.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
		return c
	}
	dial()
	first, err := ln.Accept()
	if err != nil {
		t.Fatal(err)
	}
	onConnState(first, http.StateNew)
	onConnState(first, http.StateActive)
	dial()
	accepted := make(chan error, 1)
	go func() {
		_, err := ln.Accept()
		accepted <- err
	}()
	for waits := false; !waits; time.Sleep(time.Millisecond) {
		ln := ln.(*limitListener)
		ln.mu.Lock()
		waits = ln.wanted
		ln.mu.Unlock()
	}
	onConnState(first, http.StateIdle)
	select {
	case err := <-accepted:
		if err != nil {
			t.Error(err)
		}
	case <-time.After(time.Minute):
		t.Error("the new connection still waits")
	}
}

// Idle connections, new or reused, do not lock others out. Active connections are not closed.
func TestIdleConnectionsAreDisplaced(t *testing.T) {
	url := start(t, &node{connections: 3})
	host := strings.TrimPrefix(url, "http://")
	dial := func() net.Conn {
		c, err := net.Dial("tcp", host)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
		_ = c.SetDeadline(time.Now().Add(time.Minute))
		return c
	}
	answer := func(c net.Conn) int {
		t.Helper()
		res, err := http.ReadResponse(bufio.NewReader(c), nil)
		if err != nil {
			t.Fatal(err)
		}
		_, _ = io.Copy(io.Discard, res.Body)
		return res.StatusCode
	}
	busy := dial()
	io.WriteString(busy, "PUT /key/k HTTP/1.1\r\nHost: x\r\nContent-Length: 2\r\nExpect: 100-continue\r\n\r\n")
	if code := answer(busy); code != 100 {
		t.Fatalf("status %d, want 100", code)
	}
	for range 50 { // a mix of new and reused connections
		c := dial()
		io.WriteString(c, "GET /healthz HTTP/1.1\r\nHost: x\r\n\r\n")
		if code := answer(c); code != 200 {
			t.Fatalf("status %d, want 200", code)
		}
		dial()
	}
	io.WriteString(busy, "ab")
	if code := answer(busy); code != 200 && code != 204 {
		t.Errorf("active connection: status %d", code)
	}
}

// Oversized headers or URLs are rejected.
func TestHeadersAreBounded(t *testing.T) {
	url := start(t, &node{})
	long := strings.Repeat("x", maxHeaderBytes+8192)
	for name, request := range map[string]string{
		"address": "GET /key/" + long + " HTTP/1.1\r\nHost: x\r\n\r\n",
		"header":  "GET /healthz HTTP/1.1\r\nHost: x\r\nX: " + long + "\r\n\r\n",
		"many":    "GET /healthz HTTP/1.1\r\nHost: x\r\n" + strings.Repeat("A: b\r\n", maxHeaderBytes/4) + "\r\n",
	} {
		if res := rawRequest(t, url, request); res.StatusCode != 431 {
			t.Errorf("%s: status %d, want 431", name, res.StatusCode)
		}
	}
	expect(t, "GET", url+"/key/"+strings.Repeat("k", maxHeaderBytes-1024), "", 404, `…`)
}

// Request bodies share one memory budget, which is released when a request ends.
func TestBodiesShareMemory(t *testing.T) {
	n := &node{bodies: 100_000}
	url := start(t, n)
	half := strings.Repeat("x", 60_000)
	reading, more := io.Pipe()
	first := make(chan int)
	go func() {
		r, _ := http.NewRequest("PUT", url+"/key/k", reading)
		r.Header.Set("Content-Type", octetStream)
		res, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Error(err)
			first <- 0
			return
		}
		res.Body.Close()
		first <- res.StatusCode
	}()
	if _, err := io.WriteString(more, half); err != nil {
		t.Fatal(err)
	}
	// Wait until the first body is counted, or the second could take its memory.
	for deadline := time.Now().Add(time.Minute); n.server.bodies.Used() < 50_000; time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("%d bytes are counted", n.server.bodies.Used())
		}
	}
	if res, text := call(t, "PUT", url+"/key/l", half+half+half, "Content-Type: "+octetStream); res.StatusCode != 503 || res.Header.Get("Retry-After") == "" {
		t.Errorf("a body above the whole budget: status %d, %s", res.StatusCode, text)
	}
	var finished atomic.Bool
	time.AfterFunc(100*time.Millisecond, func() {
		finished.Store(true)
		more.Close()
	})
	if res, text := call(t, "PUT", url+"/key/l", half, "Content-Type: "+octetStream); res.StatusCode >= 300 || !finished.Load() {
		t.Errorf("the second: status %d, %s; it waited for the first: %t", res.StatusCode, text, finished.Load())
	}
	if code := <-first; code != 200 && code != 204 {
		t.Errorf("the first: status %d", code)
	}
	for range 5 {
		res, text := call(t, "PUT", url+"/key/l", half, "Content-Type: "+octetStream)
		if res.StatusCode != 200 && res.StatusCode != 204 {
			t.Fatalf("status %d, %s", res.StatusCode, text)
		}
	}
}
