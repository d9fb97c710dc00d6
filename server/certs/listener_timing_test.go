//go:build timing

package certs

import (
	"crypto/tls"
	"net"
	"testing"
	"time"
)

// Close does not block on a client that is not reading.
func TestClosingDoesNotWait(t *testing.T) {
	dir := newCertDir(t)
	s := open(t, filesOf(dir, "node1"), AuthNo, &logBuffer{})
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	p := NewPort(ln.(*net.TCPListener), s.Clients(), RESPRejections, (&logBuffer{}).logger())
	defer p.Close()
	client := tls.Client(dial(t, ln.Addr().String()), trusting(t, dir))
	go client.Write([]byte("x"))
	c, err := p.Accept()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := c.Read(make([]byte, 1)); err != nil {
		t.Fatal(err)
	}
	stuck := make(chan error, 1)
	go func() {
		for {
			if _, err := c.Write(make([]byte, 1<<20)); err != nil {
				stuck <- err
				return
			}
		}
	}()
	select {
	case err := <-stuck:
		t.Fatalf("the client took everything: %v", err)
	case <-time.After(100 * time.Millisecond): // let the buffers fill; being early cannot fail the test
	}
	start := time.Now()
	c.Close()
	if took := time.Since(start); took > 2*time.Second {
		t.Errorf("closing took %s", took)
	}
	<-stuck
}
