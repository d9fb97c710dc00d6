package certs

import (
	"crypto/tls"
	"io"
	"net"
	"strings"
	"testing"
	"time"
)

// echo starts an echo server and returns its address.
func echo(t *testing.T, config *tls.Config, log *logBuffer) string {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	p := NewPort(ln.(*net.TCPListener), config, RESPRejections, log.logger())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for {
			c, err := p.Accept()
			if err != nil {
				return
			}
			go func() {
				defer c.Close()
				io.Copy(struct{ io.Writer }{c}, struct{ io.Reader }{c})
			}()
		}
	}()
	t.Cleanup(func() {
		p.Close()
		<-ended
	})
	return ln.Addr().String()
}

func dial(t *testing.T, addr string) net.Conn {
	t.Helper()
	c, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	c.SetDeadline(time.Now().Add(time.Minute))
	return c
}

func TestPortEcho(t *testing.T) {
	dir := newCertDir(t)
	s := open(t, filesOf(dir, "node1"), AuthNo, &logBuffer{})
	secret := tls.Client(dial(t, echo(t, s.Clients(), &logBuffer{})), trusting(t, dir))
	defer secret.Close()
	for name, c := range map[string]net.Conn{"TLS": secret, "plaintext": dial(t, echo(t, nil, &logBuffer{}))} {
		for _, text := range []string{"*1\r\n$4\r\nPING\r\n", strings.Repeat("x", 1<<18), "\x16\x03"} {
			go c.Write([]byte(text))
			got := make([]byte, len(text))
			if _, err := io.ReadFull(c, got); err != nil || string(got) != text {
				t.Fatalf("%s: %v, or other bytes came back", name, err)
			}
		}
	}
}

func TestPlaintextOnTLSPort(t *testing.T) {
	dir, log := newCertDir(t), &logBuffer{}
	s := open(t, filesOf(dir, "node1"), AuthNo, &logBuffer{})
	addr := echo(t, s.Clients(), log)
	for _, text := range []string{"*1\r\n$4\r\nPING\r\n", "PING\r\n" + strings.Repeat("x", 4096), "GET / HTTP/1.1\r\nHost: x\r\n\r\n"} {
		c := dial(t, addr)
		if _, err := c.Write([]byte(text)); err != nil {
			t.Fatal(err)
		}
		got, err := io.ReadAll(c)
		if err != nil || string(got) != RESPRejections.UseTLS {
			t.Errorf("%.20q: %q, %v; want %q", text, got, err, RESPRejections.UseTLS)
		}
	}
	if n := strings.Count(log.String(), "rejected plaintext client"); n != 1 {
		t.Errorf("%d lines about it, want 1 a minute:\n%s", n, log)
	}
}

func TestTLSOnPlaintextPort(t *testing.T) {
	log := &logBuffer{}
	c := dial(t, echo(t, nil, log))
	err := tls.Client(c, &tls.Config{InsecureSkipVerify: true}).Handshake()
	if err == nil || !strings.Contains(err.Error(), "does not look like a TLS handshake") {
		t.Errorf("the client's error is %v", err)
	}
	if !strings.Contains(log.String(), "rejected TLS client on a plaintext port") {
		t.Errorf("the log says nothing:\n%s", log)
	}
}
